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
    Backend, BoxFuture, RabbitMqBackend, Result,
    queue_settings::{QueueConfig, QueueKind},
};
use queuey_core::cancel::cancel_stream_names;
use queuey_rabbitmq::topology;

use queuey_tests::{DeadBody, Hooked, Hooks, Operator, World, default_kind, eventually};

/// Delays of all hold queues that the suite may use, in milliseconds. AMQP cannot list queues.
const HOLDS: [u32; 11] =
    [1_000, 2_000, 3_000, 4_000, 5_000, 6_000, 8_000, 10_000, 20_000, 30_000, topology::MAX_DEFERRAL_MS];

/// Connects to the broker at `url` and returns a test environment for it. Classic queues use hold queues.
pub async fn rabbit_world(url: &str) -> World {
    let options = crate::with_hold_queues();
    let has_levels = default_kind() == QueueKind::Quorum;
    let backend = RabbitMqBackend::with_options(url, options).await.expect("the broker is there");
    let operable = Arc::new(backend.clone());
    let recorded = Arc::new(Hooked(Recorded { backend: Arc::new(backend), queues: Mutex::default() }));
    let connection = Connection::connect(url, ConnectionProperties::default()).await.expect("connected");
    let operator = Arc::new(RabbitOperator { connection, queues: recorded.clone(), has_levels });
    World {
        backend: recorded,
        operable,
        operator,
        slack: Duration::from_secs(20),
        has_hold_queues: !has_levels,
        broker_version: Some(crate::broker_version(url)),
        // No version of RabbitMQ has a higher default.
        max_message_size: 128 * 1024 * 1024,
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
    backend: Arc<RabbitMqBackend>,
    queues: Mutex<Vec<String>>,
}

impl Hooks for Recorded {
    type Inner = RabbitMqBackend;

    fn inner(&self) -> &Arc<RabbitMqBackend> {
        &self.backend
    }

    fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.backend.declare(queues).await?;
            let shards = queues.iter().flat_map(QueueConfig::shard_names);
            let shards = shards.flat_map(|shard| [format!("{shard}.state"), shard]);
            let ordered = queues.iter().filter(|config| config.shards.is_some());
            let records = ordered.map(|config| queuey_core::backend::shard_counts_name(&config.name));
            let names = queues.iter().map(|config| config.name.clone()).chain(shards).chain(records);
            self.queues.lock().unwrap_or_else(PoisonError::into_inner).extend(names);
            Ok(())
        })
    }

    fn prepare_control<'a>(&'a self, log: &'a str) -> BoxFuture<'a, Result<()>> {
        let streams = cancel_stream_names(log).into_iter().chain([log.to_owned()]);
        self.queues.lock().unwrap_or_else(PoisonError::into_inner).extend(streams);
        self.backend.prepare_control(log)
    }
}

/// Inspects queues over a separate connection.
struct RabbitOperator {
    /// True if the queues are quorum queues, whose delayed jobs wait in delay levels.
    has_levels: bool,
    connection: Connection,
    queues: Arc<Hooked<Recorded>>,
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
