//! A subscription to a queue: decodes the messages of its consumer, and forwards them to the stream of the worker.

use std::{
    pin::{Pin, pin},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::{FutureExt, Stream, StreamExt};
use lapin::message::Delivery as Received;
use queuey_core::{BoxFuture, Delivery, Envelope, Error, Result};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::debug;

mod supervise;

use super::{
    channel::ConsumerChannel,
    end_reason::{EndReason, end_reason, end_reason_after_failed_ack},
};
use crate::{
    amqp::connection::ConnectionHandle,
    delivery::{
        AckHandle, ConsumeTarget, DeliverySource, MessageKey, RabbitMqDelivery, SettleServices,
        dead_letter_malformed,
    },
    error::{describe, failure},
    event::ConnectionEvent,
    topology::DeclareError,
};

/// How many channels of a subscription may have deliveries in hand. Those of the earlier ones can't be settled now, and
/// would keep the others from coming in: so there may be this many times the prefetch unsettled.
const MAX_CHANNELS: usize = 4;
const CHANNEL_LIMIT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How many deliveries are passed on before it is looked again whether there is a reason to stop.
const MAX_FORWARD_BATCH: usize = 32;

/// What a stream gives out.
type Item = Result<RabbitMqDelivery>;

/// A subscription to a queue. It ends when its stream is dropped.
pub(crate) struct Subscription {
    pub(super) target: ConsumeTarget,
    services: Arc<SettleServices>,
    connection: ConnectionHandle,
    active: AtomicBool,
    /// Why it is not attached, where that is not the connection's fault.
    suspended: Mutex<Option<String>>,
    /// The channels it had, as far as something of them is left.
    sources: Mutex<Vec<(Weak<DeliverySource>, CancellationToken)>>,
    /// Fires when the stream is dropped.
    dropped: CancellationToken,
    /// Fires when it has ended, and handed back what it had.
    ended: CancellationToken,
}

impl Subscription {
    /// Subscribes, and from then on stays subscribed.
    ///
    /// # Errors
    ///
    /// When the first subscribe fails: that is not tried again.
    pub(super) async fn open(
        services: &Arc<SettleServices>,
        connection: &ConnectionHandle,
        target: ConsumeTarget,
        stop: BoxFuture<'static, ()>,
    ) -> Result<SubscriptionStream> {
        let subscription = Arc::new(Subscription {
            target,
            services: services.clone(),
            connection: connection.clone(),
            active: AtomicBool::new(false),
            suspended: Mutex::default(),
            sources: Mutex::default(),
            dropped: CancellationToken::new(),
            ended: CancellationToken::new(),
        });
        let opening = async {
            let live = connection.live().await?;
            ConsumerChannel::open(services, &subscription.target, live, &subscription.dropped)
                .await
                .map_err(|error| subscription.map_declare_error(error))
        };
        let first = match tokio::time::timeout(services.context.options.publish_timeout, opening).await {
            Ok(active) => active?,
            Err(_) => return Err(subscription.subscribe_error("the broker did not answer in time")),
        };
        // Messages that are no jobs keep their room until they are put aside. What is subscribed beside them needs some as well.
        let (items, received) =
            mpsc::channel(usize::from(subscription.target.config.prefetch) * MAX_CHANNELS);
        // At once, so that health says so when the caller looks.
        subscription.active.store(true, SeqCst);
        tokio::spawn(subscription.clone().run(first, items, stop));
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

    /// Passes on what comes until there is a reason to stop.
    async fn forward_until_end(
        &self,
        active: &mut ConsumerChannel,
        items: &mpsc::Sender<Item>,
        stop: &mut BoxFuture<'static, ()>,
    ) -> EndReason {
        let mut publisher_closed = pin!(self.services.connection.closed());
        loop {
            let received = tokio::select! {
                biased;
                () = self.dropped.cancelled() => return EndReason::StreamDropped,
                () = &mut *stop => return EndReason::Stopped,
                () = self.services.context.closed.cancelled() => return EndReason::BackendClosed,
                () = publisher_closed.as_mut() => return EndReason::PublisherClosed,
                () = active.live.lost.cancelled() => return EndReason::ConnectionLost,
                () = active.source.lost.cancelled() => return end_reason_after_failed_ack(active).await,
                () = self.needs_extra_channel(&active.source) => return EndReason::SlowSettlements,
                received = active.consumer.next() => received,
            };
            // What came with it follows at once: to look at all that may end this takes longer than to pass one on.
            let (mut next, mut left) = (Some(received), MAX_FORWARD_BATCH);
            while let Some(received) = next {
                match received {
                    Some(Ok(received)) => self.forward(&active.source, received, items).await,
                    ended => return end_reason(active, ended.and_then(Result::err).as_ref()),
                }
                left -= 1;
                next = if left > 0 { active.consumer.next().now_or_never() } else { None };
            }
        }
    }

    /// Ends the subscription, and passes on all that came before the end.
    async fn stop_and_forward_rest(&self, mut active: ConsumerChannel, items: &mpsc::Sender<Item>) {
        match active.stop().await {
            Some(rest) => {
                for received in rest {
                    self.forward(&active.source, received, items).await;
                }
            }
            None => active.abandon(),
        }
    }

    /// Resolves when what can't be settled takes up the prefetch, and there may be another subscription beside it.
    async fn needs_extra_channel(&self, source: &DeliverySource) {
        loop {
            source.slow_settlements.congested().await;
            let channels = self.lock_sources().iter().filter(|(_, ended)| !ended.is_cancelled()).count();
            if channels < MAX_CHANNELS {
                return;
            }
            tokio::time::sleep(CHANNEL_LIMIT_POLL_INTERVAL).await;
        }
    }

    async fn forward(&self, source: &Arc<DeliverySource>, received: Received, items: &mpsc::Sender<Item>) {
        let envelope = Envelope::from_bytes(&received.data);
        let key = envelope.as_ref().ok().and_then(|envelope| MessageKey::of(&received.properties, envelope));
        let ack_handle = AckHandle::new(source.clone(), received.delivery_tag, key);
        let envelope = match envelope {
            Ok(envelope) => envelope,
            Err(why) => {
                // Not more of these than the prefetch: each keeps its delivery until there is room for its report.
                let items = items.clone();
                tokio::spawn(async move {
                    let permit = tokio::select! {
                        permit = items.reserve_owned() => permit,
                        () = ack_handle.lost() => return,
                    };
                    let Ok(permit) = permit else { return ack_handle.requeue_now() };
                    if let Some(error) = dead_letter_malformed(ack_handle, received, why).await {
                        permit.send(Err(error));
                    }
                });
                return;
            }
        };
        if key.is_some_and(|key| source.recently_settled.contains(key, received.redelivered)) {
            debug!(job_id = %envelope.job_id, queue = self.target.queue(), "a settled job came again: acknowledged");
            // If this acknowledgement is lost as well, the message comes once more.
            let _ = ack_handle.ack();
            return;
        }
        let delivery = RabbitMqDelivery::new(ack_handle, envelope, &received);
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

    fn track_channel(&self, active: &ConsumerChannel) {
        let mut sources = self.lock_sources();
        sources.retain(|(_, ended)| !ended.is_cancelled());
        sources.push((Arc::downgrade(&active.source), active.ended.clone()));
    }

    fn set_suspended(&self, why: Option<String>) {
        *self.lock_suspended() = why;
    }

    fn report(&self, event: ConnectionEvent, reason: &str) {
        self.services.context.reporter.report("consumer", event, reason);
    }

    pub(super) fn is_consuming(&self) -> bool {
        self.active.load(SeqCst)
    }

    pub(super) fn suspended(&self) -> Option<String> {
        self.lock_suspended().clone()
    }

    /// Whether nothing of it is left.
    pub(super) fn is_finished(&self) -> bool {
        self.ended.is_cancelled() && self.lock_sources().iter().all(|(_, ended)| ended.is_cancelled())
    }

    /// Resolves when all that was settled or handed back has reached the broker.
    pub(super) async fn flush(&self) {
        if self.dropped.is_cancelled() {
            self.ended.cancelled().await;
        }
        let sources = self.lock_sources().clone();
        for (source, ended) in sources {
            match source.upgrade() {
                Some(source) => source.flush().await,
                None => ended.cancelled().await,
            }
        }
        debug!(queue = self.target.queue(), "all acknowledgements are through");
    }

    fn lock_suspended(&self) -> MutexGuard<'_, Option<String>> {
        self.suspended.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_sources(&self) -> MutexGuard<'_, Vec<(Weak<DeliverySource>, CancellationToken)>> {
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The stream of a subscription.
pub(super) struct SubscriptionStream {
    pub(super) subscription: Arc<Subscription>,
    received: mpsc::Receiver<Item>,
}

impl Stream for SubscriptionStream {
    type Item = Result<Box<dyn Delivery>>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            match ready!(self.received.poll_recv(cx)) {
                // The broker hands it out again.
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
