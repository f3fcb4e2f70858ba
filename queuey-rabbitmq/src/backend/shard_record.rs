//! Finds out whether a queue without shards has a record of former shards.
//!
//! Each worker asks for each of its quorum queues, and the answer is almost always no. A passive declare would then close
//! its channel, which lapin and the broker log as an error. A mandatory publish is returned instead.

use std::{collections::HashSet, time::Duration};

use lapin::BasicProperties;
use parking_lot::Mutex;
use queuey_core::{Error, Result, backend::shard_counts_name, operate::Operate};
use tokio::time::timeout;

use super::RabbitMqBackend;
use crate::amqp::message::Message;

/// Time after which a passive declare replaces the publish, for example during an alarm.
const RETURN_TIMEOUT: Duration = Duration::from_secs(3);

/// The queues whose record existed at the last check.
#[derive(Default)]
pub(super) struct FoundRecords(Mutex<HashSet<String>>);

impl RabbitMqBackend {
    /// Returns `false` if the record of `queue` is missing, or if the user may not access it.
    pub(super) async fn has_shard_record(&self, queue: &str) -> Result<bool> {
        let record = shard_counts_name(queue);
        let was_found = self.0.found_records.0.lock().remove(queue);
        // An operator's tool has declared no queue, and may lack the permission to publish.
        let is_own = self.0.declared_config(queue).is_ok();
        if is_own
            && !was_found
            && timeout(RETURN_TIMEOUT, self.returns_message_for(&record)).await == Ok(Some(true))
        {
            return Ok(false);
        }
        match self.level(&record).await {
            Ok(_) => {
                self.0.found_records.0.lock().insert(queue.to_owned());
                Ok(true)
            }
            Err(Error::NoQueue(_) | Error::AccessRefused { .. } | Error::InvalidQueue { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns `true` if the broker returns a message for `record`, and `None` if the publish fails. In an existing queue,
    /// the message expires at once.
    async fn returns_message_for(&self, record: &str) -> Option<bool> {
        let properties = BasicProperties::default().with_expiration("0".into());
        let message = Message::raw(record, properties, Vec::new()).ok()?;
        let live = self.0.services.connection.ready().await.ok()?;
        let channel = live.confirm_channel().await.ok()?;
        let expected = live.intercepted.returns.expect(channel.id(), record);
        channel.publish(&message, true).await.ok()?;
        Some(expected.has_arrived())
    }
}
