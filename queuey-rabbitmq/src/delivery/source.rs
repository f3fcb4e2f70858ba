//! The source of deliveries: a queue, and the channel that consumes it.

use std::sync::{Arc, atomic::AtomicUsize};

use lapin::types::ShortString;
use queuey_core::{QueueConfig, QueueKind};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{recently_settled::Settled, services::Desk, slow_settlements::Late};
use crate::amqp::{acks::Acks, connection::Live};

/// The queue of a subscription.
pub(crate) struct Target {
    /// The queue whose jobs they are.
    pub(crate) config: Arc<QueueConfig>,
    /// The queue under its earlier name, if the jobs are consumed from there.
    pub(crate) old: Option<ShortString>,
}

impl Target {
    pub(crate) fn queue(&self) -> &str {
        self.old.as_ref().map_or(&self.config.name, ShortString::as_str)
    }
}

/// A consumer channel, as its deliveries see it. It is closed when the last of them is gone.
pub(crate) struct Source {
    /// The queue whose jobs they are.
    pub(crate) config: Arc<QueueConfig>,
    /// True if the broker counts the deliveries of a message. `None` if only the messages show it.
    pub(crate) counts: Option<bool>,
    pub(crate) desk: Arc<Desk>,
    pub(crate) acks: Acks,
    pub(crate) late: Arc<Late>,
    /// The messages of the queue that were settled lately.
    pub(crate) settled: Arc<Settled>,
    /// Settlements that are under way.
    pub(super) settling: TaskTracker,
    /// Fires when the broker will hand out again all that was not settled.
    pub(crate) lost: CancellationToken,
    /// Fires when the broker has ended the subscription while the channel lives.
    pub(crate) cancelled: CancellationToken,
    /// Number of unsettled deliveries of the connection.
    pub(crate) in_hand: Arc<AtomicUsize>,
}

impl Source {
    pub(crate) fn new(
        desk: Arc<Desk>,
        target: &Target,
        acks: Acks,
        live: &Live,
        lost: CancellationToken,
    ) -> Self {
        let config = target.config.clone();
        Source {
            // This program does not declare the old queue, so its kind is unknown.
            counts: target.old.is_none().then_some(config.kind == QueueKind::Quorum),
            late: Late::new(config.prefetch),
            settled: desk.settled(&config.name),
            config,
            desk,
            acks,
            settling: TaskTracker::new(),
            lost,
            cancelled: CancellationToken::new(),
            in_hand: live.in_hand.clone(),
        }
    }

    /// Resolves when all that was settled or handed back has reached the broker, or the channel is gone.
    pub(crate) async fn flush(&self) {
        self.settling.close();
        self.settling.wait().await;
        self.acks.flush().await;
    }
}
