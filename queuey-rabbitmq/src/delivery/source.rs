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
    pub(crate) old_queue: Option<ShortString>,
}

impl ConsumeTarget {
    pub(crate) fn queue(&self) -> &str {
        self.old_queue.as_ref().map_or(&self.config.name, ShortString::as_str)
    }
}

/// A consumer channel, as its deliveries see it. It is closed when the last of them is gone.
pub(crate) struct DeliverySource {
    /// The queue whose jobs they are.
    pub(crate) config: Arc<QueueConfig>,
    /// True if the broker counts the deliveries of a message. `None` if only the messages show it.
    pub(crate) counts_deliveries: Option<bool>,
    pub(crate) services: Arc<SettleServices>,
    pub(crate) acks: AckSender,
    pub(crate) slow_settlements: Arc<SlowSettlements>,
    /// The messages of the queue that were settled lately.
    pub(crate) recently_settled: Arc<RecentlySettled>,
    /// Settlements that are under way.
    pub(super) settle_tasks: TaskTracker,
    /// Fires when the broker will hand out again all that was not settled.
    pub(crate) lost: CancellationToken,
    /// Fires when the broker has ended the subscription while the channel lives.
    pub(crate) cancelled: CancellationToken,
    /// Number of unsettled deliveries of the connection.
    pub(crate) in_flight: Arc<AtomicUsize>,
}

impl DeliverySource {
    pub(crate) fn new(
        services: Arc<SettleServices>,
        target: &ConsumeTarget,
        acks: AckSender,
        live: &LiveConnection,
        lost: CancellationToken,
    ) -> Self {
        let config = target.config.clone();
        DeliverySource {
            // This program does not declare the old queue, so its kind is unknown.
            counts_deliveries: target.old_queue.is_none().then_some(config.kind == QueueKind::Quorum),
            slow_settlements: SlowSettlements::new(config.prefetch),
            recently_settled: services.recently_settled(&config.name),
            config,
            services,
            acks,
            settle_tasks: TaskTracker::new(),
            lost,
            cancelled: CancellationToken::new(),
            in_flight: live.in_flight.clone(),
        }
    }

    /// Resolves when all that was settled or handed back has reached the broker, or the channel is gone.
    pub(crate) async fn flush(&self) {
        self.settle_tasks.close();
        self.settle_tasks.wait().await;
        self.acks.flush().await;
    }
}
