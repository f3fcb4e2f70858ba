//! Checks for the queues that are almost always missing: pause markers, the records of former shards, and the queues and
//! streams from before a rename.

use std::collections::HashSet;

use parking_lot::Mutex;
use queuey_core::{Error, Result, backend::shard_counts_name, operate::Operate};

use super::RabbitMqBackend;
use crate::{
    amqp::message::short_name,
    control::is_marked,
    error::{Refusal, describe},
    topology::pause_marker_name,
};

/// The queues that existed at their last check.
#[derive(Default)]
pub(super) struct FoundQueues(Mutex<HashSet<String>>);

impl RabbitMqBackend {
    /// Returns `false` if the record of `queue` is missing, or if the user may not access it.
    pub(super) async fn has_shard_record(&self, queue: &str) -> Result<bool> {
        let record = shard_counts_name(queue);
        let declaring = async {
            match self.level(&record).await {
                Ok(_) => Ok(true),
                Err(Error::NoQueue(_) | Error::AccessRefused { .. } | Error::InvalidQueue { .. }) => {
                    Ok(false)
                }
                Err(error) => Err(error),
            }
        };
        if self.is_own(queue) { self.exists(&record, declaring).await } else { declaring.await }
    }

    pub(super) async fn has_pause_marker(&self, queue: &str) -> Result<bool> {
        if !self.is_own(queue) {
            return is_marked(&self.0.services.connection, queue).await;
        }
        // During an alarm, the probe has blocked the publishing connection.
        let declaring = async { is_marked(self.0.consume_connection().await?, queue).await };
        self.exists(&pause_marker_name(queue), declaring).await
    }

    /// Asks with a probe, which needs no permission on the stream, and causes no error in the logs.
    pub(super) async fn stream_exists(&self, name: &str) -> Result<bool> {
        if short_name(name).is_err() {
            return Ok(false);
        }
        // Each probe would stay in a stream that exists.
        if self.0.found_queues.0.lock().contains(name) && self.queue_exists(name).await? {
            return Ok(true);
        }
        let exists = match self.0.services.connection.routes_to(name).await {
            Some(exists) => exists,
            None => self.queue_exists(name).await?,
        };
        let mut found = self.0.found_queues.0.lock();
        if exists {
            found.insert(name.to_owned());
        } else {
            found.remove(name);
        }
        Ok(exists)
    }

    /// Asks with a passive declare. Returns `false` for a queue that the user may not access.
    pub(super) async fn queue_exists(&self, name: &str) -> Result<bool> {
        let Ok(queue) = &short_name(name) else { return Ok(false) };
        let asking = self.0.on_unblocked(move |connection| async move {
            let live = connection.live().await?;
            let declaring = async {
                let channel = live.channel().await?;
                channel.declare_passive(queue.clone()).await?;
                channel.close().await;
                Ok(())
            };
            declaring.await.or_else(|error: lapin::Error| match Refusal::of(&error) {
                Some(refusal) if refusal.is_missing() || refusal.is_forbidden() => {
                    Err(Error::NoQueue(name.to_owned()))
                }
                // The queue's node is down.
                Some(_) if error.is_amqp_soft_error() => Ok(()),
                _ => Err(Error::Unavailable { queue: name.to_owned(), why: describe(&error) }),
            })
        });
        match asking.await {
            Err(Error::NoQueue(_)) => Ok(false),
            found => found.map(|()| true),
        }
    }

    /// Returns `false` in an operator's tool, which has declared no queue, and may lack the permission to publish.
    fn is_own(&self, queue: &str) -> bool {
        self.0.declared_config(queue).is_ok()
    }

    /// Returns the result of a passive declare, unless a quiet probe shows that the queue is missing.
    async fn exists(&self, name: &str, declaring: impl Future<Output = Result<bool>>) -> Result<bool> {
        let was_found = self.0.found_queues.0.lock().remove(name);
        if !was_found && self.0.services.connection.lacks_queue(name).await {
            return Ok(false);
        }
        let exists = declaring.await?;
        if exists {
            self.0.found_queues.0.lock().insert(name.to_owned());
        }
        Ok(exists)
    }
}
