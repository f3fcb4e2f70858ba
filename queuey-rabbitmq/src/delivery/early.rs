//! Jobs that reach a worker before the due time in their header `x-not-before-ms`.

use std::{
    sync::atomic::Ordering::Relaxed,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use queuey_core::MAX_DELAY;
use tracing::warn;

use super::RabbitMqDelivery;

/// Longest time for which a worker holds a job that the broker has redelivered early.
const MAX_CLOCK_SKEW: Duration = Duration::from_millis(250);

impl RabbitMqDelivery {
    /// Returns the time until the job is due, or `None` if the job may run.
    pub(crate) fn time_until_due(&self) -> Option<Duration> {
        if self.headers.not_before_ms == 0 {
            return None;
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Duration::from_millis(self.headers.not_before_ms).checked_sub(now)
    }

    /// Delays a job that is due after `remaining`. Returns the delivery if the job has waited here, and
    /// `None` if the broker has it again.
    pub(crate) async fn postpone(self, remaining: Duration) -> Option<Self> {
        let source = self.ack_handle.source();
        let due = self.headers.not_before_ms;
        if remaining <= MAX_CLOCK_SKEW {
            tokio::time::sleep(remaining).await;
            return Some(self);
        }
        if self.headers.counters.is_some() && !source.has_warned_of_skew.swap(true, Relaxed) {
            warn!(
                queue = source.config.name,
                early = ?remaining,
                "the broker redelivers jobs before they are due, so they wait in delay queues; synchronize the clocks of the broker and the workers"
            );
        }
        // After a failure, dropping the delivery requeues it.
        // The copy keeps the due time, because a delay queue may be unable to wait that long.
        let copy = self.encode(&self.envelope).ok()?.not_before(due);
        let granularity = source.services.context.options.retry_granularity;
        let _ = self.publish_delayed(copy, remaining.min(MAX_DELAY), granularity).await;
        None
    }
}
