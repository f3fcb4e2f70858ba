//! The conformance suite's [`World`] and [`Operator`] for RabbitMQ.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use lapin::{
    BasicProperties, Channel, Connection, ConnectionProperties,
    options::{
        BasicGetOptions, BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions, QueueDeleteOptions,
    },
    types::AMQPValue,
};
use queuey::{
    Backend, BoxFuture, DeliveryStream, Envelope, Health, Inbox, QueueConfig, RabbitMqBackend,
    RabbitMqOptions, Result,
    backend::{CancelStreams, Joining, Listing, PermitTransport, TakingSeat},
    cancel::cancel_stream_names,
    topology,
};

use queuey_tests::{DeadBody, Operator, World, eventually};
use uuid::Uuid;

/// Delays of all hold queues that the suite may use, in milliseconds. AMQP cannot list queues.
const HOLDS: [u32; 11] =
    [1_000, 2_000, 3_000, 4_000, 5_000, 6_000, 8_000, 10_000, 20_000, 30_000, topology::MAX_DEFERRAL_MS];

/// Connects to the broker at `url` and returns a test environment for it. `in_place` sets the option
/// `retry_in_place`.
pub async fn rabbit_world(url: &str, in_place: bool) -> World {
    let options = RabbitMqOptions::default().retry_in_place(in_place);
    let backend = RabbitMqBackend::with_options(url, options).await.expect("the broker is there");
    let operable = Arc::new(backend.clone());
    let recorded = Arc::new(Recorded { backend, queues: Mutex::default() });
    let connection = Connection::connect(url, ConnectionProperties::default()).await.expect("connected");
    let operator = Arc::new(RabbitOperator { connection, queues: recorded.clone(), has_levels: in_place });
    World {
        backend: recorded,
        operable,
        operator,
        slack: Duration::from_secs(20),
        in_place,
        broker_version: Some(crate::broker_version(url)),
    }
}

/// Closes the backend of `world` and deletes its queues, including hold and dead-letter queues.
pub async fn clean_up(world: &World, url: &str) {
    let _ = world.backend.close().await;
    let connection = Connection::connect(url, ConnectionProperties::default()).await.expect("connected");
    for queue in world.operator.made() {
        let channel = connection.create_channel().await.expect("a channel");
        let holds = HOLDS.iter().map(|ms| topology::deferred_queue_name(&queue, ".deferred", *ms));
        let dead = topology::dead_queue_name(&queue, ".dead");
        for name in
            holds.chain([dead, format!("{queue}.rate-permits"), format!("{queue}.cron"), queue.clone()])
        {
            let _ = channel.queue_delete(name.into(), QueueDeleteOptions::default()).await;
        }
        // A dropped channel closes in the background, which would race with the close of its connection.
        let _ = channel.close(200, "done".into()).await;
    }
    let _ = tokio::time::timeout(Duration::from_secs(10), connection.close(200, "done".into())).await;
}

/// A backend that remembers which queues were declared on it.
struct Recorded {
    backend: RabbitMqBackend,
    queues: Mutex<Vec<String>>,
}

// A method that is missing here would silently fall back to the default of the trait.
#[deny(clippy::missing_trait_methods)]
impl Backend for Recorded {
    fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.backend.declare(queues).await?;
            let shards = queues.iter().flat_map(QueueConfig::shard_names);
            let shards = shards.flat_map(|shard| [format!("{shard}.state"), shard]);
            let ordered = queues.iter().filter(|config| config.shards.is_some());
            let records = ordered.map(|config| queuey::backend::shard_counts_name(&config.name));
            let names = queues.iter().map(|config| config.name.clone()).chain(shards).chain(records);
            self.queues.lock().unwrap_or_else(PoisonError::into_inner).extend(names);
            Ok(())
        })
    }

    fn prepare_holds<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        self.backend.prepare_holds(queues)
    }

    fn publish<'a>(
        &'a self,
        envelope: &'a Envelope,
        delay: Option<std::time::Duration>,
    ) -> BoxFuture<'a, Result<()>> {
        self.backend.publish(envelope, delay)
    }

    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>> {
        self.backend.publish_many(envelopes)
    }

    fn defer<'a>(&'a self, envelope: &'a Envelope, delay: std::time::Duration) -> BoxFuture<'a, Result<()>> {
        self.backend.defer(envelope, delay)
    }

    fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>> {
        self.backend.consume(queue)
    }

    fn consume_until<'a>(
        &'a self,
        queue: &'a QueueConfig,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        self.backend.consume_until(queue, stop)
    }

    fn consume_old<'a>(
        &'a self,
        queue: &'a QueueConfig,
        old: &'a str,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        self.backend.consume_old(queue, old, stop)
    }

    fn flush<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<()>> {
        self.backend.flush(queue)
    }

    fn ping(&self) -> BoxFuture<'_, Result<()>> {
        self.backend.ping()
    }

    fn count_ready_jobs<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>> {
        self.backend.count_ready_jobs(queue)
    }

    fn may_have_idle_consumer<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>> {
        self.backend.may_have_idle_consumer(queue)
    }

    fn try_lock<'a>(
        &'a self,
        queue: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<queuey::backend::Lock>>> {
        self.backend.try_lock(queue, name)
    }

    fn intake_transport(&self) -> Option<Arc<dyn queuey::backend::IntakeTransport>> {
        self.backend.intake_transport()
    }

    fn shard_transport(&self) -> Option<Arc<dyn queuey::ShardTransport>> {
        self.backend.shard_transport()
    }

    fn reply_inbox(&self) -> BoxFuture<'_, Result<Arc<Inbox>>> {
        self.backend.reply_inbox()
    }

    fn publish_reply<'a>(
        &'a self,
        address: &'a str,
        job_id: Uuid,
        body: Vec<u8>,
    ) -> BoxFuture<'a, Result<bool>> {
        self.backend.publish_reply(address, job_id, body)
    }

    fn permit_transport(&self) -> Option<&dyn PermitTransport> {
        self.backend.permit_transport()
    }

    fn cancel_streams(&self) -> Option<Arc<dyn CancelStreams>> {
        self.backend.cancel_streams()
    }

    fn prepare_control<'a>(&'a self, log: &'a str) -> BoxFuture<'a, Result<()>> {
        let streams = cancel_stream_names(log).into_iter().chain([log.to_owned()]);
        self.queues.lock().unwrap_or_else(PoisonError::into_inner).extend(streams);
        self.backend.prepare_control(log)
    }

    fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a> {
        self.backend.join_control(log)
    }

    fn is_marked<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>> {
        self.backend.is_marked(queue)
    }

    fn prepare_schedules<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        self.backend.prepare_schedules(queues)
    }

    fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a> {
        self.backend.take_seat(queue)
    }

    fn schedules<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Listing>> {
        self.backend.schedules(queue)
    }

    fn operator(self: Arc<Self>) -> Option<Box<dyn std::any::Any>> {
        Arc::new(self.backend.clone()).operator()
    }

    fn declared_queues(&self) -> Vec<QueueConfig> {
        self.backend.declared_queues()
    }

    fn ack_timeout<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Option<Duration>> {
        self.backend.ack_timeout(queue)
    }

    fn announce_pause(&self, queue: &str) {
        self.backend.announce_pause(queue);
    }

    fn is_lock_held<'a>(&'a self, queue: &'a str, name: &'a str) -> BoxFuture<'a, bool> {
        self.backend.is_lock_held(queue, name)
    }

    fn delay_step(&self, queue: &QueueConfig) -> Duration {
        self.backend.delay_step(queue)
    }

    fn highest_strict_priority(&self, queue: &QueueConfig) -> u8 {
        self.backend.highest_strict_priority(queue)
    }

    fn virtual_host(&self) -> Option<String> {
        self.backend.virtual_host()
    }

    fn health(&self) -> BoxFuture<'_, Health> {
        self.backend.health()
    }

    fn close(&self) -> BoxFuture<'_, Result<()>> {
        self.backend.close()
    }
}

/// Inspects queues over a separate connection.
struct RabbitOperator {
    /// True if the queues are quorum queues, whose delayed jobs wait in delay levels.
    has_levels: bool,
    connection: Connection,
    queues: Arc<Recorded>,
}

impl RabbitOperator {
    /// Opens a channel for one operation, because an operation on a missing queue closes the channel.
    async fn channel(&self) -> Channel {
        self.connection.create_channel().await.expect("the operator is connected")
    }

    async fn count(&self, queue: &str) -> usize {
        let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
        let found = self.channel().await.queue_declare(queue.into(), passive, Default::default()).await;
        found.map_or(0, |queue| queue.message_count() as usize)
    }
}

impl Operator for RabbitOperator {
    fn publish_bytes<'a>(&'a self, queue: &'a str, body: &'a [u8]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let channel = self.channel().await;
            channel.confirm_select(ConfirmSelectOptions::default()).await.expect("confirms");
            let (options, properties) = (BasicPublishOptions::default(), BasicProperties::default());
            let sent = channel.basic_publish("".into(), queue.into(), options, body, properties).await;
            sent.expect("sent").await.expect("confirmed");
        })
    }

    fn ready<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, usize> {
        Box::pin(self.count(queue))
    }

    fn held<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, usize> {
        Box::pin(async move {
            let mut held = 0;
            if self.has_levels {
                // A job moves downwards, so this order never misses one.
                for level in (0..=24).rev() {
                    held += self.count(&topology::delay_level_name(queue, level)).await;
                }
                return held;
            }
            for ms in HOLDS {
                held += self.count(&topology::deferred_queue_name(queue, ".deferred", ms)).await;
            }
            held
        })
    }

    fn dead<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Vec<DeadBody>> {
        Box::pin(async move {
            let (channel, name) = (self.channel().await, topology::dead_queue_name(queue, ".dead"));
            let mut dead = Vec::new();
            // Closing the channel requeues the fetched messages.
            while let Ok(Some(got)) =
                channel.basic_get(name.as_str().into(), BasicGetOptions::default()).await
            {
                let headers = got.properties.headers().clone().unwrap_or_default();
                let reason = match headers.inner().get(topology::HEADER_DEATH_REASON) {
                    Some(AMQPValue::LongString(text)) => text.to_string(),
                    _ => String::new(),
                };
                dead.push(DeadBody { body: got.data.clone(), reason });
            }
            let _ = channel.close(200, "seen".into()).await;
            // A quorum queue requeues them only after the broker has answered the close.
            eventually("the dead letters are back", || async { self.count(&name).await >= dead.len() }).await;
            dead
        })
    }

    fn made(&self) -> Vec<String> {
        self.queues.queues.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
