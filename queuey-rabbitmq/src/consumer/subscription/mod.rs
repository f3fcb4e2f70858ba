//! A subscription to a queue: decodes the messages of its consumer, and forwards them to the stream of the
//! worker.

use std::{
    ops::ControlFlow::{self, Break, Continue},
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU16, Ordering::SeqCst},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::{FutureExt, Stream};
use parking_lot::Mutex;
use queuey_core::{
    __private::{Resize, Resizes},
    BoxFuture, Delivery, Error, QueueKind, Result,
};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::debug;

mod resize;
mod sources;
mod supervise;

use super::{
    channel::{CANCEL_TIMEOUT, ConsumerChannel},
    end_reason::{EndReason, end_reason, end_reason_after_failed_ack},
};
use crate::{
    amqp::{acks::Stopping, connection::ConnectionHandle},
    delivery::{
        AckHandle, ConsumeTarget, DeliverySource, MessageKey, RabbitMqDelivery, SettleServices,
        dead_letter_malformed,
    },
    error::{describe, failure},
    event::ConnectionEvent,
    message::Received,
    topology::DeclareError,
};
use sources::Sources;

/// Maximum number of channels with unsettled deliveries per subscription. A channel is added when slow
/// settlements occupy half of the current channel's prefetch. Each channel has the full prefetch.
const MAX_CHANNELS: usize = 4;
/// Interval at which a subscription with `MAX_CHANNELS` channels checks if one has ended.
const CHANNEL_LIMIT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of deliveries forwarded between two checks of the stop conditions.
const MAX_FORWARD_BATCH: usize = 32;

/// A delivery or an error on its way to the [`SubscriptionStream`].
type Item = Result<RabbitMqDelivery>;

/// The caller's means to stop and to resize a subscription.
pub(crate) struct Controls {
    pub(crate) stop: BoxFuture<'static, ()>,
    /// `None` if the prefetch is fixed.
    pub(crate) resizes: Option<Resizes>,
}

impl Controls {
    /// Returns the controls of a subscription with a fixed prefetch, which ends when `stop` resolves.
    pub(crate) fn until(stop: BoxFuture<'static, ()>) -> Self {
        Controls { stop, resizes: None }
    }
}

/// A subscription to a queue. It ends when its stream is dropped.
pub(crate) struct Subscription {
    pub(super) target: ConsumeTarget,
    /// The latest prefetch. `target` has the first one.
    prefetch: AtomicU16,
    services: Arc<SettleServices>,
    connection: ConnectionHandle,
    /// True while the subscription has a consumer on the broker.
    active: AtomicBool,
    /// True once [`Self::take_uncounted`] has returned the channels.
    has_stand_ins: AtomicBool,
    /// Reason that the queue can't be consumed. A lost connection doesn't set it.
    suspended: Mutex<Option<String>>,
    sources: Mutex<Sources>,
    /// Fires when the stream is dropped.
    dropped: CancellationToken,
    stopping: Stopping,
    /// Fires when the subscription's task has exited.
    ended: CancellationToken,
}

impl Subscription {
    /// Subscribes, and spawns the task that forwards deliveries and resubscribes.
    ///
    /// # Errors
    ///
    /// Fails if the first subscribe fails or times out. It is not retried.
    pub(super) async fn open(
        services: &Arc<SettleServices>,
        connection: &ConnectionHandle,
        target: ConsumeTarget,
        Controls { stop, resizes }: Controls,
    ) -> Result<SubscriptionStream> {
        let dropped = CancellationToken::new();
        let stopping = dropped.clone().run_until_cancelled_owned(stop).map(drop).boxed().shared();
        let subscription = Arc::new(Subscription {
            prefetch: AtomicU16::new(target.config.prefetch),
            target,
            services: services.clone(),
            connection: connection.clone(),
            active: AtomicBool::new(false),
            has_stand_ins: AtomicBool::new(false),
            suspended: Mutex::default(),
            sources: Mutex::default(),
            dropped,
            stopping,
            ended: CancellationToken::new(),
        });
        let opening = async {
            let live = connection.live().await?;
            ConsumerChannel::open(services, &subscription.target, live, &subscription.stopping)
                .await
                .map_err(|error| subscription.map_declare_error(error))
        };
        let first = match tokio::time::timeout(services.context.options.publish_timeout, opening).await {
            Ok(active) => active?,
            Err(_) => return Err(subscription.subscribe_error("the broker did not answer in time")),
        };
        let max_prefetch = if resizes.is_some() { u16::MAX } else { subscription.target.config.prefetch };
        // A malformed message holds a permit until it is dead-lettered, so each channel needs its own share
        // of the capacity.
        let (items, received) = mpsc::channel(usize::from(max_prefetch) * MAX_CHANNELS);
        if subscription.target.old_queue.is_none() {
            // This subscription may replace one that was suspended.
            services.context.topology.resume(&subscription.target.config.name);
        }
        // Set before the task starts, so that `health` lists the queue as soon as this call returns.
        subscription.active.store(true, SeqCst);
        tokio::spawn(subscription.clone().run(first, items, resizes));
        Ok(SubscriptionStream { subscription, received })
    }

    fn map_declare_error(&self, error: DeclareError) -> Error {
        match error {
            DeclareError::Lost(error) => self.subscribe_error(&describe(&error)),
            DeclareError::Refused { missing: true, .. } if self.target.old_queue.is_some() => {
                Error::NoQueue(self.target.queue().to_owned())
            }
            DeclareError::Refused { missing: true, .. } => {
                Error::UnknownQueue(self.target.config.name.clone())
            }
            DeclareError::Refused { error, .. } => error,
        }
    }

    fn subscribe_error(&self, why: &str) -> Error {
        failure(format!("could not subscribe to queue `{}`: {why}", self.target.queue()))
    }

    /// Forwards the consumer's messages to `items` until an [`EndReason`] occurs, or the caller asks for a resize.
    async fn forward_until_end(
        &self,
        active: &mut ConsumerChannel,
        items: &mpsc::Sender<Item>,
        resizes: &mut Option<Resizes>,
    ) -> ControlFlow<EndReason, Resize> {
        let mut stop = self.stopping.clone();
        let mut publisher_closed = pin!(self.services.connection.closed());
        loop {
            let received = tokio::select! {
                biased;
                () = self.dropped.cancelled() => return Break(EndReason::StreamDropped),
                () = &mut stop => return Break(EndReason::Stopped),
                () = self.services.context.closed.cancelled() => return Break(EndReason::BackendClosed),
                () = publisher_closed.as_mut() => return Break(EndReason::PublisherClosed),
                () = active.live.lost.cancelled() => return Break(EndReason::ConnectionLost),
                () = active.source.lost.cancelled() => return Break(end_reason_after_failed_ack(active).await),
                () = self.needs_extra_channel(&active.source) => return Break(EndReason::SlowSettlements),
                Some(resize) = next_resize(resizes) => return Continue(resize),
                received = active.consumer.next() => received,
            };
            // Forward buffered messages in a batch: the `select!` costs more than forwarding one.
            let mut next = Some(received);
            let mut left = MAX_FORWARD_BATCH;
            while let Some(received) = next {
                match received {
                    Some(Ok(received)) => self.forward(&active.source, received, items).await,
                    ended => return Break(end_reason(active, ended.and_then(Result::err))),
                }
                left -= 1;
                next = if left > 0 { active.consumer.next().now_or_never() } else { None };
            }
        }
    }

    /// Cancels the consumer and forwards its buffered messages. Abandons the channel if the cancel fails.
    async fn stop_and_forward_rest(&self, mut active: ConsumerChannel, items: &mpsc::Sender<Item>) {
        // On a slow link, the reply arrives behind many deliveries. Giving up would repeat the running jobs.
        let patience = self.services.context.options.publish_timeout.max(CANCEL_TIMEOUT);
        let deadline = async {
            tokio::select! {
                () = tokio::time::sleep(patience) => {}
                _ = async { tokio::join!(self.stopped(), tokio::time::sleep(CANCEL_TIMEOUT)) } => {}
            }
        };
        match active.stop_before(deadline).await {
            Some(rest) => {
                for received in rest {
                    self.forward(&active.source, received, items).await;
                }
            }
            None => active.abandon(),
        }
    }

    /// Resolves when slow settlements occupy at least half of the prefetch of `source`, and the subscription
    /// is below `MAX_CHANNELS`.
    async fn needs_extra_channel(&self, source: &DeliverySource) {
        loop {
            source.slow_settlements.congested().await;
            if self.open_channels().len() < MAX_CHANNELS {
                return;
            }
            tokio::time::sleep(CHANNEL_LIMIT_POLL_INTERVAL).await;
        }
    }

    /// Decodes a message and sends it to the stream, or requeues it if the stream is gone. A malformed
    /// message is dead-lettered instead, a duplicate of a settled message is acked, and a job that is not
    /// due yet is delayed.
    async fn forward(&self, source: &Arc<DeliverySource>, received: Received, items: &mpsc::Sender<Item>) {
        let Received { tag, headers, content } = received;
        let key = content.as_ref().ok().and_then(|envelope| MessageKey::of(&headers, envelope));
        let ack_handle = AckHandle::new(source.clone(), tag, key);
        let envelope = match content {
            Ok(envelope) => envelope,
            Err(malformed) => {
                // The prefetch bounds these tasks: each leaves its message unacked until it has a permit.
                let items = items.clone();
                tokio::spawn(async move {
                    let permit = tokio::select! {
                        permit = items.reserve_owned() => permit,
                        () = ack_handle.lost() => return,
                    };
                    let Ok(permit) = permit else { return ack_handle.requeue_now() };
                    if let Some(error) = dead_letter_malformed(ack_handle, malformed.0, malformed.1).await {
                        permit.send(Err(error));
                    }
                });
                return;
            }
        };
        if key.is_some_and(|key| source.recently_settled.contains(key, headers.redelivered)) {
            debug!(job_id = %envelope.job_id, queue = self.target.queue(), "acknowledged a duplicate of a settled job");
            // If this acknowledgement is lost as well, the message comes once more.
            let _ = ack_handle.ack();
            return;
        }
        source.check_punctuality(&headers);
        let delivery = RabbitMqDelivery::new(ack_handle, envelope, headers);
        if let Some(remaining) = delivery.time_until_due() {
            // The prefetch bounds these tasks too.
            let items = items.clone();
            source.settle_tasks.spawn(async move {
                let Some(due) = delivery.postpone(remaining).await else { return };
                match items.try_reserve() {
                    Ok(permit) => permit.send(Ok(due)),
                    Err(_) => due.requeue_now(),
                }
            });
            return;
        }
        if let Ok(permit) = items.try_reserve() {
            return permit.send(Ok(delivery));
        }
        tokio::select! {
            biased;
            permit = items.reserve() => match permit {
                Ok(permit) => permit.send(Ok(delivery)),
                Err(_) => delivery.requeue_now(),
            },
            () = self.dropped.cancelled() => delivery.requeue_now(),
            () = source.lost.cancelled() => delivery.requeue_now(),
        }
    }

    fn report(&self, event: ConnectionEvent, reason: &str) {
        self.services.context.reporter.report("consumer", event, reason);
    }

    pub(super) fn is_consuming(&self) -> bool {
        self.active.load(SeqCst)
    }

    /// Returns `true` for a quorum queue, which counts a stopped consumer until its last delivery is settled.
    fn counts_stopped_consumers(&self) -> bool {
        self.target.old_queue.is_none() && self.target.config.kind == QueueKind::Quorum
    }

    /// Returns the `ended` token of each channel that has yet to end.
    fn open_channels(&self) -> Vec<CancellationToken> {
        self.sources.lock().open_channels()
    }

    /// Counts the stopped consumers that the broker still counts.
    pub(super) fn stopped_consumers(&self) -> usize {
        let open = if self.counts_stopped_consumers() { self.sources.lock().count_in_use() } else { 0 };
        open.saturating_sub(self.is_consuming().into())
    }

    /// Returns the open channels if the subscription was told to stop, and the broker may not count them. Later calls return none.
    pub(super) fn take_uncounted(&self) -> Vec<CancellationToken> {
        let is_uncounted = self.stopping.clone().now_or_never().is_some() && !self.counts_stopped_consumers();
        if is_uncounted && !self.has_stand_ins.swap(true, SeqCst) { self.open_channels() } else { Vec::new() }
    }

    /// Returns the reason that the queue can't be consumed. `None` if there is none, or the subscription has ended.
    pub(super) fn suspended(&self) -> Option<String> {
        let reason = self.suspended.lock().clone();
        if self.ended.is_cancelled() { None } else { reason }
    }

    /// Returns `true` if the task and all channels of the subscription have ended.
    pub(super) fn is_finished(&self) -> bool {
        self.ended.is_cancelled() && self.open_channels().is_empty()
    }

    /// Waits until all settlements have reached the broker, or their channel is lost.
    pub(super) async fn flush(&self) {
        if self.dropped.is_cancelled() {
            self.ended.cancelled().await;
        }
        let sources = self.sources.lock().clone();
        sources.flush().await;
        debug!(queue = self.target.queue(), "flushed all acknowledgements");
    }
}

/// Waits for the next request to change the prefetch. `None` if no further request can arrive. Cancel safe.
async fn next_resize(resizes: &mut Option<Resizes>) -> Option<Resize> {
    resizes.as_mut()?.recv().await
}

/// Stream of deliveries. Dropping it requeues the buffered ones and ends the subscription.
pub(super) struct SubscriptionStream {
    pub(super) subscription: Arc<Subscription>,
    received: mpsc::Receiver<Item>,
}

impl Stream for SubscriptionStream {
    type Item = Result<Box<dyn Delivery>>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            match ready!(self.received.poll_recv(cx)) {
                // Skip a lost delivery, because the broker redelivers it.
                Some(Ok(delivery)) if delivery.is_lost() => delivery.requeue_now(),
                Some(Ok(delivery)) => return Poll::Ready(Some(Ok(Box::new(delivery)))),
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(None),
            }
        }
    }
}

impl Drop for SubscriptionStream {
    fn drop(&mut self) {
        self.received.close();
        while let Ok(item) = self.received.try_recv() {
            if let Ok(delivery) = item {
                delivery.requeue_now();
            }
        }
        self.subscription.dropped.cancel();
    }
}
