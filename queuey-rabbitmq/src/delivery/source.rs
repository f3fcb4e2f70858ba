//! The source of deliveries: a queue, and the channel that consumes it.

use std::sync::{Arc, atomic::AtomicUsize};

use lapin::types::ShortString;
use queuey_core::{QueueConfig, QueueKind};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{recently_settled::RecentlySettled, services::SettleServices, slow_settlements::SlowSettlements};
use crate::amqp::{acks::AckSender, connection::LiveConnection};

/// The queue of a subscription.
pub(crate) struct ConsumeTarget {
    /// The queue whose jobs they are.
    pub(crate) config: Arc<QueueConfig>,
    /// The queue under its earlier name, if the jobs are consumed from there.
    pub(crate) old: Option<ShortString>,
}

impl ConsumeTarget {
    pub(crate) fn queue(&self) -> &str {
        self.old.as_ref().map_or(&self.config.name, ShortString::as_str)
    }
}

/// A consumer channel, as its deliveries see it. It is closed when the last of them is gone.
pub(crate) struct DeliverySource {
    /// The queue whose jobs they are.
    pub(crate) config: Arc<QueueConfig>,
    /// True if the broker counts the deliveries of a message. `None` if only the messages show it.
    pub(crate) counts: Option<bool>,
    pub(crate) desk: Arc<SettleServices>,
    pub(crate) acks: AckSender,
    pub(crate) late: Arc<SlowSettlements>,
    /// The messages of the queue that were settled lately.
    pub(crate) settled: Arc<RecentlySettled>,
    /// Settlements that are under way.
    pub(super) settling: TaskTracker,
    /// Fires when the broker will hand out again all that was not settled.
    pub(crate) lost: CancellationToken,
    /// Fires when the broker has ended the subscription while the channel lives.
    pub(crate) cancelled: CancellationToken,
    /// Number of unsettled deliveries of the connection.
    pub(crate) in_hand: Arc<AtomicUsize>,
}

impl DeliverySource {
    pub(crate) fn new(
        desk: Arc<SettleServices>,
        target: &ConsumeTarget,
        acks: AckSender,
        live: &LiveConnection,
        lost: CancellationToken,
    ) -> Self {
        let config = target.config.clone();
        DeliverySource {
            // This program does not declare the old queue, so its kind is unknown.
            counts: target.old.is_none().then_some(config.kind == QueueKind::Quorum),
            late: SlowSettlements::new(config.prefetch),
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
