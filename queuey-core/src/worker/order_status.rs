//! State of an ordered queue that outlives its subscriptions.

use std::sync::atomic::AtomicBool;

use tokio::sync::watch;

/// Health and running tasks of one ordered queue in a worker.
pub(crate) struct OrderStatus {
    /// Error of the last subscribe. `None` if the subscribe succeeded.
    pub(crate) subscribe_error: watch::Sender<Option<String>>,
    /// True while waiting jobs fill the prefetch of a shard.
    pub(crate) is_blocked: AtomicBool,
    /// Channel with one receiver for each task that a shutdown must wait for.
    pub(crate) tasks: watch::Sender<()>,
}

impl Default for OrderStatus {
    fn default() -> Self {
        OrderStatus {
            subscribe_error: watch::Sender::new(None),
            is_blocked: AtomicBool::new(false),
            tasks: watch::Sender::new(()),
        }
    }
}
