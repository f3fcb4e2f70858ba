//! The source of deliveries: a queue, and the channel that consumes it.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize},
};

use futures_util::FutureExt;
use lapin::{
    options::{BasicAckOptions, BasicQosOptions, BasicRejectOptions},
    types::ShortString,
};
use queuey_core::{QueueConfig, QueueKind, backend::now_ms};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{recently_settled::RecentlySettled, services::SettleServices, slow_settlements::SlowSettlements};
use crate::{
    amqp::{
        acks::{AckMethod, AckSender},
        channels::Channel,
        connection::LiveConnection,
    },
    delay::has_priority_classes,
    message::ReceivedHeaders,
};

/// The queue of a subscription.
#[derive(Clone)]
pub(crate) struct ConsumeTarget {
    /// Configuration of the queue that the jobs belong to.
    pub(crate) config: Arc<QueueConfig>,
    /// Former name of the queue, to consume from instead. `None` consumes the queue itself.
    pub(crate) old_queue: Option<ShortString>,
}

impl ConsumeTarget {
    /// Returns the name of the broker queue to consume.
    pub(crate) fn queue(&self) -> &str {
        self.old_queue.as_ref().map_or(&self.config.name, ShortString::as_str)
    }
}

/// State shared by all deliveries of one consumer. A channel closes after all its sources are dropped.
pub(crate) struct DeliverySource {
    /// Configuration of the queue that the jobs belong to.
    pub(crate) config: Arc<QueueConfig>,
    /// True for a quorum queue, which counts deliveries. `None` if the queue's kind is unknown.
    pub(crate) counts_deliveries: Option<bool>,
    pub(crate) services: Arc<SettleServices>,
    pub(crate) acks: Acks,
    pub(crate) slow_settlements: Arc<SlowSettlements>,
    /// The messages of the queue that were settled recently.
    pub(crate) recently_settled: Arc<RecentlySettled>,
    /// Running tasks that each publish a delivery's replacement, such as a retry, and then ack the delivery.
    pub(crate) settle_tasks: TaskTracker,
    /// Fires when the channel is lost. The broker then redelivers all its unsettled messages.
    pub(crate) lost: CancellationToken,
    /// Fires when the broker cancels the consumer but leaves the channel open.
    pub(crate) cancelled: CancellationToken,
    /// Number of unsettled deliveries of the connection.
    pub(crate) in_flight: Arc<AtomicUsize>,
    /// Time of the connection's login, in milliseconds since the Unix epoch. `None` if the node's delay levels ignore priorities.
    watches_delays_since_ms: Option<u64>,
    /// True after the warning that the broker redelivers jobs early.
    pub(super) has_warned_of_skew: AtomicBool,
}

impl DeliverySource {
    pub(crate) fn new(
        services: Arc<SettleServices>,
        target: &ConsumeTarget,
        acks: Acks,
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
            watches_delays_since_ms: has_priority_classes(live)
                .then(|| now_ms().saturating_sub(live.age().as_millis() as u64)),
            has_warned_of_skew: AtomicBool::new(false),
        }
    }

    /// Reports a received job if the priorities of other jobs have held it up in the delay levels.
    pub(crate) fn check_punctuality(&self, headers: &ReceivedHeaders) {
        if let Some((job, connected_ms)) = headers.level_exit.zip(self.watches_delays_since_ms) {
            self.services.late_delays.note(&self.config.name, job, connected_ms);
        }
    }

    /// Waits until all settlements have reached the broker, or the channel is lost.
    pub(crate) async fn flush(&self) {
        self.settle_tasks.close();
        self.settle_tasks.wait().await;
        match &self.acks {
            Acks::Channel(channel) => channel.flush().await,
            // The broker replies only after all earlier frames.
            Acks::Shard(channel, _) => {
                drop(channel.basic_qos(self.config.prefetch, BasicQosOptions::default()).await);
            }
        }
    }
}

/// Handle that writes the settlements of one consumer.
pub(crate) enum Acks {
    /// The batched acks of a work queue.
    Channel(AckSender),
    /// The channel of a shard, whose acks must reach the broker in order.
    Shard(Channel, Arc<LiveConnection>),
}

impl Acks {
    /// Settles a delivery. On a channel, also waits for the write. Returns false if the consumer is lost.
    pub(super) async fn send(&self, tag: u64, method: AckMethod) -> bool {
        match self {
            Acks::Channel(channel) => channel.send(tag, method).await,
            Acks::Shard(..) => self.send_now(tag, method),
        }
    }

    /// Queues a settlement without waiting for the write. Returns false if the consumer is lost.
    pub(super) fn send_now(&self, tag: u64, method: AckMethod) -> bool {
        match self {
            Acks::Channel(channel) => channel.send_now(tag, method),
            Acks::Shard(channel, live) => settle_on_shard(channel, live, tag, method),
        }
    }
}

/// Queues an ack or a reject. A requeue drops the connection, because a nack would reorder the shard.
/// Returns false if the connection is lost.
fn settle_on_shard(channel: &Channel, live: &LiveConnection, tag: u64, method: AckMethod) -> bool {
    // lapin queues the frame in the first poll.
    let written = match method {
        AckMethod::Ack => channel.basic_ack(tag, BasicAckOptions::default()).now_or_never(),
        AckMethod::Reject => channel.basic_reject(tag, BasicRejectOptions { requeue: false }).now_or_never(),
        AckMethod::NackRequeue | AckMethod::RejectRequeue => {
            // A closed channel has requeued its messages already.
            if channel.status().connected() {
                live.abort();
            }
            return false;
        }
    };
    written.is_none_or(|written| written.is_ok())
}
