//! Subscriptions to job queues. Each has its own channel, and opens a new one when it resubscribes.

use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use queuey_core::{DeliveryStream, Result};
use tokio_util::sync::CancellationToken;

mod amqp_consumer;
mod channel;
mod end_reason;
mod subscription;
mod shards;
pub(crate) mod intake;

pub(crate) use shards::{ShardSubscription, read_latest_state};
pub(crate) use subscription::Controls;

use crate::{
    amqp::connection::ConnectionHandle,
    delivery::{ConsumeTarget, SettleServices},
};
use subscription::Subscription;

/// The subscriptions of a backend.
#[derive(Default)]
pub(crate) struct Consumers(Mutex<Vec<Arc<Subscription>>>);

impl Consumers {
    /// Subscribes to a queue.
    pub(crate) async fn open(
        &self,
        services: &Arc<SettleServices>,
        connection: &ConnectionHandle,
        target: ConsumeTarget,
        controls: Controls,
    ) -> Result<DeliveryStream> {
        let deliveries = Subscription::open(services, connection, target, controls).await?;
        let mut all = self.0.lock();
        all.retain(|subscription| !subscription.is_finished());
        all.push(deliveries.subscription.clone());
        Ok(Box::pin(deliveries))
    }

    /// Waits until all settlements of a queue have reached the broker, or their channel is lost.
    pub(crate) async fn flush(&self, queue: &str) {
        let of_queue: Vec<_> =
            self.0.lock().iter().filter(|s| s.target.config.name == queue).cloned().collect();
        for subscription in of_queue {
            subscription.flush().await;
        }
        self.0.lock().retain(|subscription| !subscription.is_finished());
    }

    /// Flushes the settlements of all queues.
    pub(crate) async fn flush_all(&self) {
        let all = self.0.lock().clone();
        join_all(all.iter().map(|subscription| subscription.flush())).await;
    }

    /// Returns the queues that have an active consumer, sorted and deduplicated.
    pub(crate) fn consuming(&self) -> Vec<String> {
        let all = self.0.lock();
        let active = all.iter().filter(|subscription| subscription.is_consuming());
        let mut queues: Vec<String> =
            active.map(|subscription| subscription.target.queue().to_owned()).collect();
        queues.sort_unstable();
        queues.dedup();
        queues
    }

    /// Returns a queue's name for each stopped consumer that the broker still counts.
    pub(crate) fn stopped(&self) -> Vec<String> {
        let all = self.0.lock();
        all.iter()
            .flat_map(|s| std::iter::repeat_n(s.target.queue().to_owned(), s.stopped_consumers()))
            .collect()
    }

    /// Takes the stopped consumers of a queue and of its old queue that the broker may not count. Each has the name of its
    /// queue, and a token that fires when its jobs are settled or lost.
    pub(crate) fn take_uncounted(&self, queue: &str) -> Vec<(String, CancellationToken)> {
        let all = self.0.lock();
        let mut uncounted = Vec::new();
        for subscription in all.iter().filter(|s| s.target.config.name == queue) {
            for ended in subscription.take_uncounted() {
                uncounted.push((subscription.target.queue().to_owned(), ended));
            }
        }
        uncounted
    }

    /// Returns the queue name and the reason of each suspended subscription.
    pub(crate) fn suspended(&self) -> Vec<(String, String)> {
        let all = self.0.lock();
        all.iter().filter_map(|s| Some((s.target.queue().to_owned(), s.suspended()?))).collect()
    }
}
