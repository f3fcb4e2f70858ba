//! Reads a group of messages, and publishes their jobs.

use std::{collections::HashSet, time::Duration};

use futures_util::future::join_all;
use tokio::sync::Semaphore;
use tracing::error;

use super::Mover;
use crate::{
    Envelope, Error, Malformed, Result,
    events::{Failure, MAX_BODY_BYTES, Message, is_compressed, unread},
    worker::{moving::Moved, settings::ConsumedSource, settle::hooks::announce_malformed},
};

/// Size of the jobs from which a mover reads no further message until they are confirmed.
const MAX_READ_BYTES: usize = 1 << 20;

/// Size of a group up to which it needs no turn.
const SMALL_GROUP_BYTES: usize = 256 << 10;

/// Number of larger groups that a worker reads and publishes at once.
const LARGE_GROUPS: usize = 3;

/// Maximum size of a body without compression. It is also RabbitMQ's default limit for the message of a job.
const MAX_PLAIN_BODY_BYTES: usize = 16 << 20;

/// A message, and its job with the delay. The error is the reason for which no envelope can hold the message.
pub(super) type Item<'a> = (&'a Message, Result<(Envelope, Duration), String>);

/// The permits with which a worker bounds the memory of the jobs that it reads and publishes.
pub(super) struct Turns {
    large_groups: Semaphore,
    /// The one turn of the groups with a body above [`MAX_BODY_BYTES`].
    large_bodies: Semaphore,
}

impl Turns {
    pub(super) fn new() -> Self {
        Turns { large_groups: Semaphore::new(LARGE_GROUPS), large_bodies: Semaphore::new(1) }
    }

    /// Returns the permits of a group, or `None` if its jobs take little memory.
    pub(super) fn of(&self, group: &[Message]) -> Option<&Semaphore> {
        let sizes = || group.iter().map(|message| message.body().len());
        if sizes().any(|size| size > MAX_BODY_BYTES) {
            return Some(&self.large_bodies);
        }
        let is_large = sizes().sum::<usize>() > SMALL_GROUP_BYTES || group.iter().any(is_compressed);
        is_large.then_some(&self.large_groups)
    }
}

impl Mover<'_> {
    /// Reads messages until their jobs reach [`MAX_READ_BYTES`]. Leaves out those that the application drops.
    pub(super) fn read_some<'m>(self, messages: &mut impl Iterator<Item = &'m Message>) -> Vec<Item<'m>> {
        let mut items = Vec::new();
        let mut bytes = 0;
        while bytes < MAX_READ_BYTES
            && let Some(message) = messages.next()
        {
            let Some(job) = self.read(message) else { continue };
            if let Ok((envelope, _)) = &job {
                bytes += envelope.estimated_size();
            }
            items.push((message, job));
        }
        items
    }

    /// Returns the second part of an [`Item`], or `None` for a message that the application drops.
    fn read(self, message: &Message) -> Option<Result<(Envelope, Duration), String>> {
        let ConsumedSource { intake, reader, .. } = self.source;
        let size = message.body().len();
        let limit = if is_compressed(message) { MAX_BODY_BYTES } else { MAX_PLAIN_BODY_BYTES };
        if size > limit {
            return Some(Err(format!("the body has {size} bytes; {limit} is the maximum")));
        }
        match self.source.read(message, None, &self.shared.settings) {
            Ok(job) => Some(Ok(job)),
            Err(Failure::Unwanted) => None,
            Err(_) => Some(Ok((unread::wrap(message, intake, reader), Duration::ZERO))),
        }
    }

    /// Publishes the first item of each order key and all other items, and removes the confirmed ones. The broker could
    /// otherwise refuse one job and take the next of its key. Returns an error that needs another try.
    pub(super) async fn publish_round(self, items: &mut Vec<Item<'_>>) -> Option<Error> {
        let mut keys = HashSet::new();
        let mut prompt = Vec::new();
        let mut jobs = Vec::new();
        let mut others = Vec::new();
        let mut rest = Vec::new();
        for (message, job) in items.drain(..) {
            match job {
                Ok((job, Duration::ZERO)) if job.order_key().is_none_or(|key| keys.insert(key)) => {
                    prompt.push(message);
                    jobs.push(job);
                }
                Ok((_, Duration::ZERO)) => rest.push((message, job)),
                _ => others.push((message, job)),
            }
        }
        let mut results = self.backend.publish_many(&jobs).await;
        for job in jobs.iter().skip(results.len()) {
            results.push(Err(Error::Unconfirmed { job_id: job.job_id }));
        }
        results.extend(join_all(others.iter().map(|item| self.publish_one(item))).await);
        let prompt = prompt.into_iter().zip(jobs).map(|(message, job)| (message, Ok((job, Duration::ZERO))));
        let mut failure = None;
        for ((message, job), result) in prompt.chain(others).zip(results) {
            let error = match Moved::from(result) {
                Moved::Confirmed => continue,
                Moved::Refused(reason) if job.is_ok() => {
                    items.push((message, Err(reason)));
                    continue;
                }
                Moved::Refused(reason) => Error::backend(reason),
                Moved::Failed(error) => error,
            };
            failure = Some(error);
            items.push((message, job));
        }
        items.append(&mut rest);
        failure
    }

    /// Publishes a delayed job, or a dead letter.
    async fn publish_one(self, (message, job): &Item<'_>) -> Result<()> {
        let reason = match job {
            Ok((job, delay)) => return self.backend.publish(job, Some(*delay)).await,
            Err(reason) => reason,
        };
        self.transport.dead_letter_message(&self.source.intake, message, reason).await?;
        let body = message.body();
        let queue = self.source.intake.queue.name.clone();
        // These reasons name only limits, and never quote the body.
        let source = &self.source.intake.name;
        error!(
            queue,
            source,
            bytes = body.len(),
            reason,
            "malformed message dead-lettered, because no job can hold it"
        );
        let body = body.get(..64 * 1024).unwrap_or(body).to_vec();
        announce_malformed(self.shared, self.source.queue, Malformed::new(queue, reason.clone(), body)).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_body_waits_for_another_one_and_for_no_smaller_group() {
        let turns = Turns::new();
        let try_turn = |size| turns.of(&[Message::new("", "", vec![0; size])]).map(Semaphore::try_acquire);
        let large = try_turn(MAX_BODY_BYTES + 1);
        assert!(matches!(large, Some(Ok(_))));
        assert!(matches!(try_turn(MAX_BODY_BYTES + 1), Some(Err(_))));
        assert!(matches!(try_turn(MAX_BODY_BYTES), Some(Ok(_))));
        assert!(try_turn(SMALL_GROUP_BYTES).is_none());
    }
}
