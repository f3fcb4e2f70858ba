//! Moves the messages of other services from intake queues to the queues of their jobs.
//!
//! Each source has a task, which continues while its queue is paused. It acknowledges a group of messages only when
//! the broker has confirmed all their jobs, and never returns a single message, which would change their order.

use std::{collections::BTreeSet, mem::take, sync::Arc, time::Duration};

use futures_util::future::{OptionFuture, join_all};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

use crate::{
    Backend, Envelope, Error, Malformed, Result,
    backend::{IntakeConsumer, IntakeTransport, Lock},
    error::format_error_chain,
    events::{Failure, MAX_BODY_BYTES, Message, unread},
    worker::{
        moving::{Moved, RETRY_PAUSE},
        settings::ConsumedSource,
        settle::hooks::report_malformed,
        shared::WorkerShared,
        subscription::{Resubscribe, Topic},
    },
};

/// Interval at which bindings are renewed. The broker removes them without notice when their exchange is deleted.
const REBIND_INTERVAL: Duration = Duration::from_secs(60);

/// Interval at which a worker asks for the lock of a source that another worker moves.
const LOCK_INTERVAL: Duration = Duration::from_secs(2);

/// Starts the tasks, which end at the shutdown.
pub(crate) fn spawn_movers(backend: &Arc<dyn Backend>, shared: &Arc<WorkerShared>) {
    let Some(transport) = backend.intake_transport() else { return };
    for (index, source) in shared.settings.sources.iter().enumerate() {
        // The shutdown waits for the holders of this guard.
        let guard = shared.states[source.queue].order_tasks.subscribe();
        let (backend, shared, transport) = (backend.clone(), shared.clone(), transport.clone());
        tokio::spawn(async move {
            let source = &shared.settings.sources[index];
            Mover { backend: &*backend, transport: &*transport, shared: &shared, source }.run().await;
            drop(guard);
        });
    }
}

#[derive(Clone, Copy)]
struct Mover<'a> {
    backend: &'a dyn Backend,
    transport: &'a dyn IntakeTransport,
    shared: &'a WorkerShared,
    source: &'a ConsumedSource,
}

/// A message, and its job with the delay. The error is the reason for which no envelope can hold the message.
type Item<'a> = (&'a Message, Result<(Envelope, Duration), String>);

impl Mover<'_> {
    async fn run(self) {
        let intake = &self.source.intake;
        let mut tries =
            Resubscribe::new(&self.shared.outages, Topic::Source, &intake.queue.name).part(&intake.name);
        let mut is_declared = false;
        while let Some(subscription) =
            self.until_shutdown(tries.next(|| self.subscribe(take(&mut is_declared)))).await
        {
            let Some((mut consumer, mut lock)) = subscription else {
                // The wait for the lock is outside `next`, because it would prolong an outage that is over.
                tries.end_subscription();
                is_declared = true;
                self.until_shutdown(sleep(LOCK_INTERVAL)).await;
                continue;
            };
            let moved = tokio::select! {
                biased;
                Some(()) = OptionFuture::from(lock.as_mut().map(|lock| &mut lock.lost)) => Ok(()),
                moved = self.move_all(&mut *consumer, &mut tries) => moved,
            };
            if let Err(error) = moved {
                tries.record_failure(&error);
            }
            consumer.close().await;
            drop(lock);
        }
    }

    async fn until_shutdown<T>(self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.shared.shutdown.cancelled() => None,
            output = future => Some(output),
        }
    }

    /// Returns `None` if another worker has the lock of the source.
    async fn subscribe(self, is_declared: bool) -> Result<Option<(Box<dyn IntakeConsumer>, Option<Lock>)>> {
        let (intake, mut lock) = (&self.source.intake, None);
        if !is_declared {
            self.transport.declare_intake(intake).await?;
        }
        if self.source.needs_lock {
            lock = self.backend.try_lock(&intake.queue.name, &format!("source {}", intake.name)).await?;
            if lock.is_none() {
                return Ok(None);
            }
        }
        Ok(Some((self.transport.consume_intake(intake).await?, lock)))
    }

    /// Moves messages until the shutdown. Fails if the subscription is lost.
    async fn move_all(self, consumer: &mut dyn IntakeConsumer, tries: &mut Resubscribe) -> Result<()> {
        let mut rebinds = interval_at(Instant::now() + REBIND_INTERVAL, REBIND_INTERVAL);
        rebinds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let messages = tokio::select! {
                biased;
                () = self.shared.shutdown.cancelled() => return Ok(()),
                _ = rebinds.tick(), if !self.source.intake.bindings.is_empty() => {
                    match self.until_shutdown(self.transport.declare_intake(&self.source.intake)).await {
                        Some(Err(error)) => tries.record_failure(&error),
                        _ => _ = tries.end_outage(),
                    }
                    continue;
                }
                messages = consumer.receive() => messages?,
            };
            let (mut items, mut pause, mut has_failed) = (Vec::new(), RETRY_PAUSE, false);
            items.extend(messages.iter().filter_map(|message| Some((message, self.read(message)?))));
            while !items.is_empty() {
                let Some(error) = self.publish(&mut items).await else { continue };
                tries.record_failure(&Error::backend(format!(
                    "cannot move a message from queue `{}`: {}",
                    self.source.intake.name,
                    format_error_chain(&error)
                )));
                has_failed = true;
                if self.until_shutdown(sleep(pause.next_pause())).await.is_none() || consumer.is_lost() {
                    return Ok(());
                }
            }
            consumer.ack().await;
            if has_failed {
                tries.end_outage();
            }
        }
    }

    /// Returns the second part of an [`Item`], or `None` for a message that the application drops.
    fn read(self, message: &Message) -> Option<Result<(Envelope, Duration), String>> {
        let (ConsumedSource { intake, reader, .. }, size) = (self.source, message.body().len());
        if size > MAX_BODY_BYTES {
            return Some(Err(format!("the body has {size} bytes; {MAX_BODY_BYTES} is the maximum")));
        }
        match reader.read(message, None, &*self.shared.settings) {
            Ok(job) => Some(Ok(job)),
            Err(Failure::Unwanted) => None,
            Err(_) => Some(Ok((unread::wrap(message, intake, reader), Duration::ZERO))),
        }
    }

    /// Publishes the items, and keeps those that need another try. Returns an error if that must wait.
    async fn publish(self, items: &mut Vec<Item<'_>>) -> Option<Error> {
        let is_prompt = |item: &Item<'_>| matches!(item.1, Ok((_, Duration::ZERO)));
        let (prompt, others): (Vec<_>, Vec<_>) = items.drain(..).partition(is_prompt);
        let (messages, jobs): (Vec<_>, Vec<_>) =
            prompt.into_iter().filter_map(|(message, job)| Some((message, job.ok()?.0))).unzip();
        let mut results = self.backend.publish_many(&jobs).await;
        results.extend(
            jobs.iter().skip(results.len()).map(|job| Err(Error::Unconfirmed { job_id: job.job_id })),
        );
        results.extend(join_all(others.iter().map(|item| self.publish_one(item))).await);
        let prompt =
            messages.into_iter().zip(jobs).map(|(message, job)| (message, Ok((job, Duration::ZERO))));
        let (mut failure, mut failed_keys) = (None, BTreeSet::new());
        for ((message, job), result) in prompt.chain(others).zip(results) {
            let key = || job.as_ref().ok().and_then(|(job, _)| job.order_key());
            match Moved::from(result) {
                // The job has overtaken a failed job of its key, so it runs again after that job.
                Moved::Confirmed
                    if failure.is_some() && key().is_some_and(|key| failed_keys.contains(&key)) =>
                {
                    items.push((message, job));
                }
                Moved::Confirmed => {}
                Moved::Refused(reason) if job.is_ok() => items.push((message, Err(reason))),
                Moved::Refused(reason) => {
                    failure = Some(Error::backend(reason));
                    items.push((message, job));
                }
                Moved::Failed(error) => {
                    failed_keys.extend(key());
                    failure = Some(error);
                    items.push((message, job));
                }
            }
        }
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
        let (queue, body) =
            (self.source.intake.queue.name.clone(), body.get(..64 * 1024).unwrap_or(body).to_vec());
        report_malformed(self.shared, self.source.queue, Malformed::new(queue, reason.clone(), body)).await;
        Ok(())
    }
}
