//! Tests of the messages of other services, and of the events that those services get.
//!
//! An attribute needs a fixed name for its exchange, so each test has its own exchange and deletes it first.

mod dead_letters;
mod publishing;
mod interrupted_moves;
mod sources;

mod extra {
    mod lost_connections;
    mod neighbours;
    mod other_languages;
}

use std::{
    sync::Mutex,
    time::{Duration, SystemTime},
};

use lapin::{BasicProperties, Confirmation, options::BasicPublishOptions};
use queuey::{
    ops::{DeadLetters, Filter, Replay, ReplayReport},
    prelude::*,
};
use queuey_broker_tests::{Admin, Message, eventually, shared_broker, until};
use queuey_rabbitmq::topology;

/// A queue of jobs, an exchange, and the queue of another service.
struct Scene {
    url: String,
    admin: Admin,
    backend: Arc<RabbitMqBackend>,
    queue: &'static str,
    exchange: &'static str,
    other: String,
}

impl Scene {
    async fn new(queue: impl QueueSet, exchange: &'static str) -> Self {
        let (url, queue) = (shared_broker(), queue.name());
        let (admin, backend) = (Admin::new(&url), Arc::new(RabbitMqBackend::connect(&url).await.unwrap()));
        admin.delete_exchange(exchange).await;
        Scene { url, admin, backend, queue, exchange, other: format!("{queue}-other") }
    }

    fn worker<Q: QueueSet>(&self) -> WorkerBuilder<Q> {
        Worker::<Q>::builder(self.backend.clone()).control(false).close_backend_on_shutdown(false)
    }

    async fn producer<Q: QueueSet>(&self) -> Producer<Q> {
        Producer::<Q>::new(self.backend.clone()).await.unwrap()
    }

    /// Binds the queue of the other service to the exchange.
    async fn subscribe(&self, key: &str) {
        self.admin.declare(&self.other, Default::default()).await.unwrap();
        let (channel, queue, exchange) =
            (self.admin.channel().await, self.other.as_str().into(), self.exchange.into());
        channel
            .queue_bind(queue, exchange, key.into(), Default::default(), Default::default())
            .await
            .unwrap();
    }

    /// Publishes to the exchange without queuey.
    async fn publish(&self, key: &str, body: &[u8], properties: BasicProperties) {
        let channel = self.admin.channel().await;
        channel.confirm_select(Default::default()).await.unwrap();
        let mandatory = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
        let sent = channel.basic_publish(self.exchange.into(), key.into(), mandatory, body, properties).await;
        assert!(matches!(sent.unwrap().await.unwrap(), Confirmation::Ack(None)));
    }

    /// Waits for `count` dead letters, and returns them. They stay on their queue.
    async fn dead_letters(&self, count: u32) -> Vec<Message> {
        let dead = topology::dead_queue_name(self.queue, ".dead");
        let are_there = async || self.admin.ready(&dead).await == count;
        eventually("the dead letters arrive", &are_there).await;
        let letters = self.admin.look_at_all(&dead).await;
        eventually("the dead letters are back", &are_there).await;
        letters
    }

    async fn replay(&self) -> ReplayReport {
        let letters = DeadLetters::open(&self.backend, self.queue).await.unwrap();
        letters.replay(Replay::of(Filter::new())).await.unwrap()
    }

    /// Asserts that the intake queues of `jobs` are empty, and deletes everything. The workers must have ended.
    async fn end(self, jobs: &[&str]) {
        self.backend.close().await.unwrap();
        for intake in jobs.iter().map(|job| format!("{}.intake.{job}", self.queue)) {
            assert_eq!(self.admin.queue(&intake).await.unwrap().ready, 0, "{intake}");
            self.admin.delete(&intake).await;
        }
        self.admin.delete_all(self.queue, &[1, 2].map(Duration::from_secs)).await;
        self.admin.delete(&self.other).await;
        self.admin.delete_exchange(self.exchange).await;
    }
}

/// A migrated SQLite database, which is deleted on drop.
struct Sqlite {
    pool: sqlx::SqlitePool,
    folder: std::path::PathBuf,
}

impl Sqlite {
    /// Starts a store without a relay.
    async fn enqueuer<Q: QueueSet>(&self) -> queuey_sqlx::Store<Q, sqlx::Sqlite> {
        queuey_sqlx::Store::without_relay(self.pool.clone(), Arc::new(MemoryBackend::new())).await.unwrap()
    }

    async fn new() -> Self {
        let folder =
            queuey_broker_tests::data_folder().join(format!("queuey_{}", uuid::Uuid::now_v7().simple()));
        std::fs::create_dir(&folder).unwrap();
        let pool =
            sqlx::SqlitePool::connect(&format!("sqlite://{}/data?mode=rwc", folder.display())).await.unwrap();
        queuey_sqlx::migrate(&pool).await.unwrap();
        Sqlite { pool, folder }
    }
}

impl Drop for Sqlite {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

/// One run of a handler.
type Run<J> = (J, JobContext, SystemTime);

/// The runs of a job type, in the order of their starts.
#[derive(Clone)]
struct Runs<J>(Arc<Mutex<Vec<Run<J>>>>);

impl<J: Job + Clone> Runs<J> {
    fn new() -> Self {
        Runs(Arc::default())
    }

    fn record(&self, job: J, context: JobContext) {
        self.0.lock().unwrap().push((job, context, SystemTime::now()));
    }

    /// Returns a handler that records its runs and succeeds.
    fn handler(&self) -> impl JobHandler<Job = J> + use<J> {
        let runs = self.clone();
        FnHandler::<J, _>::new(move |job: J, context: JobContext| {
            runs.record(job, context);
            std::future::ready(JobResult::Ok(()))
        })
    }

    fn all(&self) -> Vec<Run<J>> {
        self.0.lock().unwrap().clone()
    }

    /// Waits for at least `count` runs, and returns all.
    async fn at_least(&self, count: usize) -> Vec<Run<J>> {
        until("the jobs run", || self.0.lock().unwrap().len() >= count).await;
        self.all()
    }
}

/// Returns a header's text, which is empty if the header is missing.
fn header(message: &Message, name: &str) -> String {
    let value = message.properties.headers().as_ref().and_then(|headers| headers.inner().get(name));
    value.and_then(|value| value.as_long_string()).map(ToString::to_string).unwrap_or_default()
}

/// Asserts the cause of a dead letter, and that its reason or detail contains `words`.
#[track_caller]
fn assert_died(letter: &Message, cause: &str, words: &str) {
    let why = [topology::HEADER_DEATH_REASON, topology::HEADER_DEATH_DETAIL].map(|name| header(letter, name));
    assert_eq!(header(letter, topology::HEADER_DEATH_CAUSE), cause, "{why:?}");
    assert!(why.iter().any(|text| text.contains(words)), "{why:?}");
}
