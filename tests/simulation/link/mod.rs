//! A worker's link to a memory backend, with latency and faults. It reconnects as the transport for RabbitMQ does.

use std::{
    any::Any,
    ops::Deref,
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures_util::{
    FutureExt, Stream, StreamExt,
    stream::{self, BoxStream},
};
use queuey::{
    Backend, BoxFuture, Envelope, MemoryBackend, Result,
    queue_settings::QueueConfig,
    worker_monitoring::{Health, Reconnecting},
};
use queuey_core::{
    backend::{DeliveryStream, Inbox, ShardTransport},
    cancel::CancelStreams,
    control::{Joining, Line},
    permits::PermitTransport,
    recurring::{Listing, Seat, TakingSeat},
};
use queuey_tests::Hooks;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use self::{connection::Connection, delivery::RemoteDelivery, protocols::Remote, refusals::accept};
pub(crate) use self::{
    missed_leaders::change_leaders,
    refusals::{REFUSED_TYPES, refuse_for},
    watched::Watched,
};
use crate::scenario::Fault;

mod watched;
mod connection;
mod delivery;
mod protocols;
mod intakes;
mod refusals;
mod missed_leaders;

/// Silence after which the broker closes a connection.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(6);

const RECONNECT_TIME: Duration = Duration::from_millis(200);

/// Step to which the delay of a publish is rounded up, as on RabbitMQ.
pub(crate) const DELAY_STEP: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(crate) struct Link(Arc<State>);

pub(crate) struct State {
    broker: Arc<MemoryBackend>,
    worker: usize,
    one_way: Duration,
    connection: Watched<Arc<Connection>>,
    pub(crate) is_frozen: Watched<bool>,
    /// Number of the broker's current alarms.
    alarms: Watched<usize>,
    /// True while the broker refuses the channels for streams.
    is_at_channel_limit: Watched<bool>,
}

impl Deref for Link {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0
    }
}

impl Link {
    pub(crate) fn new(
        broker: MemoryBackend,
        worker: usize,
        alarms: Watched<usize>,
        round_trip: Duration,
    ) -> Self {
        let (one_way, is_frozen) = (round_trip / 2, Watched::new(false));
        let connection = Watched::new(Connection::open(one_way, &is_frozen));
        let broker = Arc::new(broker);
        let is_at_channel_limit = Watched::new(false);
        Link(Arc::new(State { broker, worker, one_way, connection, is_frozen, alarms, is_at_channel_limit }))
    }

    /// Refuses new subscriptions to streams, from the first poll until `ms` later.
    pub(crate) async fn refuse_channels(&self, ms: u64) {
        self.is_at_channel_limit.set(true);
        sleep(Duration::from_millis(ms)).await;
        self.is_at_channel_limit.set(false);
    }

    /// Applies a fault, and returns when it is over. The link stays down after a kill.
    pub(crate) async fn suffer(&self, fault: Fault) {
        let connection = self.connection.get();
        match fault {
            Fault::Kill | Fault::Cut => connection.close_at_broker(),
            Fault::HalfOpen { ms } => {
                connection.close_at_broker();
                sleep(Duration::from_millis(ms)).await;
            }
            Fault::Freeze { ms } => {
                let time = Duration::from_millis(ms);
                self.is_frozen.set(true);
                sleep(time.min(HEARTBEAT_TIMEOUT)).await;
                if time > HEARTBEAT_TIMEOUT {
                    connection.close_at_broker();
                    sleep(time - HEARTBEAT_TIMEOUT).await;
                }
                self.is_frozen.set(false);
            }
        }
        if connection.closed_by_broker.is_cancelled() {
            connection.closed.cancel();
            if fault != Fault::Kill {
                sleep(RECONNECT_TIME).await;
                self.connection.set(Connection::open(self.one_way, &self.is_frozen));
            }
        }
    }

    async fn connected(&self) -> Arc<Connection> {
        self.connection.wait_for(|connection| !connection.closed.is_cancelled()).await
    }

    async fn call<T>(&self, at_broker: impl Future<Output = Result<T>>) -> Result<T> {
        self.connected().await.call(at_broker).await
    }

    /// Publishes on the current connection, and waits for the confirm.
    async fn confirmed<T>(&self, publish: impl Future<Output = Result<T>>) -> Result<T> {
        self.publish_on(&*self.connected().await, publish).await
    }

    async fn publish_on<T>(
        &self,
        connection: &Connection,
        publish: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        connection.closed.run_until_cancelled(self.wait_for_alarm()).await;
        connection.call(publish).await
    }

    async fn wait_for_alarm(&self) {
        self.alarms.wait_for(|alarms| *alarms == 0).await;
    }

    /// Opens a subscription that ends with its connection.
    async fn subscribe<H: ?Sized + Send + Sync + 'static, S: Stream<Item: Send> + Send + 'static>(
        &self,
        queue: &str,
        at_broker: impl Future<Output = Result<(Box<H>, S)>>,
    ) -> Result<(Remote<H>, BoxStream<'static, S::Item>)> {
        let connection = self.connected().await;
        let subscribing =
            at_broker.map(|opened| opened.map(|(handle, items)| connection.relay_with(handle, items)));
        let (handle, items) = connection.call(subscribing).await?;
        Ok((
            Remote { link: self.clone(), connection, handle, channel: missed_leaders::Channel::new(queue) },
            items,
        ))
    }

    /// Consumes a queue on the current connection, until that is lost or `stop` has reached the broker.
    async fn consume_once(&self, queue: &QueueConfig, stop: CancellationToken) -> Result<DeliveryStream> {
        let connection = self.connected().await;
        let (ends, subscription) = ((self.clone(), connection.clone()), connection.next_number());
        let one_way = self.one_way;
        let subscribing = async {
            let deliveries = self.broker.consume(queue).await?;
            let wrap = move |delivery| RemoteDelivery::wrap(&ends, subscription, None, delivery);
            let stopped = stop.cancelled_owned().then(move |()| sleep(one_way));
            Ok(connection.relay(deliveries.take_until(stopped).map(move |item| item.map(&wrap))))
        };
        connection.call(subscribing).await
    }
}

impl Hooks for Link {
    type Inner = MemoryBackend;

    fn inner(&self) -> &Arc<MemoryBackend> {
        &self.broker
    }
    fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>) -> BoxFuture<'a, Result<()>> {
        let delay = delay.map(|delay| DELAY_STEP * delay.div_duration_f64(DELAY_STEP).ceil() as u32);
        Box::pin(self.confirmed(async move { self.broker.publish(envelope, delay).await }))
    }
    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>> {
        let publishing = self.confirmed(async move {
            let mut results = Vec::new();
            for job in envelopes {
                results.push(match accept(job) {
                    Ok(()) => self.broker.publish(job, None).await,
                    refused => refused,
                });
            }
            Ok(results)
        });
        let all_failed = |_| envelopes.iter().map(|_| Err(queuey::Error::NotConnected)).collect();
        Box::pin(publishing.map(move |results| results.unwrap_or_else(all_failed)))
    }
    fn defer<'a>(&'a self, envelope: &'a Envelope, delay: Duration) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.confirmed(async move { self.broker.defer(envelope, delay).await }))
    }
    fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>> {
        self.consume_until(queue, Box::pin(std::future::pending()))
    }
    fn consume_until<'a>(
        &'a self,
        queue: &'a QueueConfig,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        let (link, queue, stopped) = (self.clone(), queue.clone(), CancellationToken::new());
        let token = stopped.clone();
        tokio::spawn(stop.map(move |()| token.cancel()));
        let subscriptions =
            stream::repeat(()).take_until(stopped.clone().cancelled_owned()).then(move |()| {
                let (link, queue, stopped) = (link.clone(), queue.clone(), stopped.clone());
                async move { stream::iter(link.consume_once(&queue, stopped).await).flatten() }
            });
        Box::pin(async { Ok(subscriptions.flatten().boxed()) })
    }
    fn flush<'a>(&'a self, _: &'a QueueConfig) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.call(async { Ok(()) }))
    }
    fn ping(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.call(self.broker.ping()))
    }
    fn count_ready_jobs<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>> {
        Box::pin(self.call(self.broker.count_ready_jobs(queue)))
    }
    fn may_have_idle_consumer<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.call(self.broker.may_have_idle_consumer(queue)))
    }
    fn try_lock<'a>(
        &'a self,
        queue: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<queuey_core::backend::Lock>>> {
        Box::pin(async move {
            let connection = self.connected().await;
            let locking = self.broker.try_lock(queue, name);
            connection.call(async { Ok(locking.await?.map(|lock| connection.keep_lock(lock))) }).await
        })
    }
    fn delay_step(&self, _: &QueueConfig) -> Duration {
        DELAY_STEP
    }
    fn intake_transport(&self) -> Arc<dyn queuey_core::backend::IntakeTransport> {
        Arc::new(self.clone())
    }
    fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a> {
        Box::pin(async move {
            let (remote, notices) = self.subscribe(&queue.name, self.broker.take_seat(queue)).await?;
            Ok((Box::new(remote) as Box<dyn Seat>, notices as _))
        })
    }
    fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a> {
        Box::pin(async move {
            let (remote, entries) = self.subscribe(log, self.broker.join_control(log)).await?;
            Ok((Box::new(remote) as Box<dyn Line>, entries as _))
        })
    }
    fn cancel_streams(&self) -> Arc<dyn CancelStreams> {
        Arc::new(self.clone())
    }
    fn shard_transport(&self) -> Arc<dyn ShardTransport> {
        Arc::new(self.clone())
    }
    fn permit_transport(&self) -> &dyn PermitTransport {
        self
    }
    fn publish_reply<'a>(&'a self, to: &'a str, job_id: Uuid, body: Vec<u8>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.confirmed(async move { self.broker.publish_reply(to, job_id, body).await }))
    }
    fn health(&self) -> BoxFuture<'_, Health> {
        let mut health = Health::default();
        health.connected = !self.connection.get().closed.is_cancelled();
        health.reconnecting =
            (!health.connected).then(|| Reconnecting::new(SystemTime::UNIX_EPOCH, 1, "lost"));
        health.blocked = (self.alarms.get() > 0).then(|| "low on memory".to_owned());
        health.channel_limit = self.is_at_channel_limit.get().then(|| "no free channel".to_owned());
        health.consuming = if health.connected { self.broker.queue_names() } else { Vec::new() };
        Box::pin(async { health })
    }
    fn close(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }

    // The link doesn't simulate the following calls. Forwarding them would bypass its latency and its faults.
    fn consume_old<'a>(
        &'a self,
        _: &'a QueueConfig,
        old: &'a str,
        _: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        Box::pin(async move { Err(queuey::Error::NoQueue(old.to_owned())) })
    }
    fn schedules<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Listing>> {
        Box::pin(async { Err(queuey::Error::backend("a simulated link lists no schedules")) })
    }
    fn reply_inbox(&self) -> BoxFuture<'_, Result<Arc<Inbox>>> {
        Box::pin(async { Err(queuey::Error::backend("a simulated link receives no answers")) })
    }
    fn operator(&self) -> Option<Box<dyn Any>> {
        None
    }
}
