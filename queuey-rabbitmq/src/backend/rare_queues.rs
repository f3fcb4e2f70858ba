//! Checks for the queues that are almost always missing: pause markers, and the records of former shards.

use std::collections::HashSet;

use parking_lot::Mutex;
use queuey_core::{Error, Result, backend::shard_counts_name, operate::Operate};

use super::RabbitMqBackend;
use crate::{control::is_marked, topology::pause_marker_name};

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
