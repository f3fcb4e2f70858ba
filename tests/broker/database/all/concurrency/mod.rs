//! Jobs with a concurrency for each key.

mod limits;
mod backlogs;
mod turns;
mod endings;
pub(crate) mod copies;
mod crashes;
pub(crate) mod exclusion;
mod waiting;
mod pauses;

use std::{ops::Deref, time::Duration};

use queuey::{outbox::OutboxTables, prelude::*};
use queuey_broker_tests::eventually;
use queuey_core::outbox::OutboxSurvey;
use queuey_sqlx::{JobState, Relay, RelayHandle, Tables};
use uuid::Uuid;

use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::Store,
    tracked_application::{Remote, pass},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "tenants")]
pub(crate) enum Tenants {
    #[queue(prefetch = 100, max_priority = 5, retry(max_attempts = 2, backoff = "fixed", delay = "10ms"))]
    Work,
    /// A queue that no worker consumes.
    Paused,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Tenants::Work, name = "sync", answer = u64, concurrency = 1, concurrency_by = 0, concurrency_group = "account")]
pub(crate) struct Sync(pub(crate) String, pub(crate) u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Tenants::Work, name = "bill", concurrency = 1, concurrency_by = 0, concurrency_group = "account")]
struct Bill(String, u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Tenants::Work, name = "render", concurrency = 2)]
struct Render(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Tenants::Work, name = "call", concurrency = 2, rate = "1/h")]
struct Call(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Tenants::Work, name = "fetch", concurrency = 1, concurrency_by = 0, rate = "100/s")]
struct Fetch(String, u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Tenants::Work, Tenants::Paused], name = "poll", concurrency = 1, concurrency_by = 0, concurrency_group = "account")]
struct Poll(String, u64);

pub(crate) fn sync(key: &str, number: u64) -> Sync {
    Sync(key.to_owned(), number)
}

/// A store on the memory backend, whose relay the test starts.
pub(crate) struct App {
    database: Store<DB>,
    pub(crate) backend: Arc<MemoryBackend>,
    pub(crate) store: queuey_sqlx::Store<Tenants, DB>,
}

impl App {
    pub(crate) async fn new(database: Store<DB>) -> Self {
        Self::with_lease(database, HOUR).await
    }

    pub(crate) async fn with_lease(database: Store<DB>, lease: Duration) -> Self {
        let backend = Arc::new(MemoryBackend::new());
        let builder = queuey_sqlx::Store::builder(database.pool.clone(), backend.clone());
        let store = builder.tracker(|it| it.lease(lease)).without_relay().start().await.unwrap();
        App { database, backend, store }
    }

    pub(crate) async fn worker(&self) -> Remote {
        Self::worker_of(self.store.worker()).await
    }

    pub(crate) async fn worker_of(builder: WorkerBuilder<Tenants>) -> Remote {
        Remote::of(|sender| {
            builder
                .queues(&[Tenants::Work])
                .handler(FnHandler::<Poll, _>::with(sender.clone(), |to, job, ctx| pass(to, job.1, ctx)))
                .handler(FnHandler::<Sync, _>::with(sender.clone(), |to, job, ctx| pass(to, job.1, ctx)))
                .handler(FnHandler::<Bill, _>::with(sender.clone(), |to, job, ctx| pass(to, job.1, ctx)))
                .handler(FnHandler::<Fetch, _>::with(sender.clone(), |to, job, ctx| pass(to, job.1, ctx)))
                .handler(FnHandler::<Render, _>::with(sender.clone(), |to, job, ctx| pass(to, job.0, ctx)))
                .handler(FnHandler::<Call, _>::with(sender, |to, job, ctx| pass(to, job.0, ctx)))
        })
        .await
    }

    pub(crate) fn relay(&self) -> RelayHandle {
        Relay::new(self.pool.clone(), self.backend.clone()).poll_interval(MOMENT * 2).spawn()
    }

    /// Publishes the due rows of the outbox.
    pub(crate) async fn publish(&self) {
        let relay = Relay::new(self.pool.clone(), self.backend.clone());
        while relay.run_once().await.unwrap() > 0 {}
    }

    pub(crate) async fn commit<J: Job<Queue = Tenants>>(
        &self,
        jobs: impl IntoIterator<Item = J>,
    ) -> Vec<Uuid> {
        let mut tx = self.pool.begin().await.unwrap();
        let ids = self.store.on(&mut tx).enqueue_many(&Vec::from_iter(jobs)).await.unwrap();
        tx.commit().await.unwrap();
        ids
    }

    /// Returns the numbers of the jobs of type [`Sync`] on the broker.
    fn on_broker(&self) -> Vec<u64> {
        self.backend.pending(Tenants::Work).iter().map(|job| job.decode::<Sync>().unwrap().1).collect()
    }

    pub(crate) async fn survey(&self) -> OutboxSurvey {
        Tables::new(self.pool.clone()).survey().await.unwrap()
    }

    pub(crate) async fn held(&self) -> u64 {
        self.survey().await.queues.iter().map(|rows| rows.held).sum()
    }

    /// Waits until this number of jobs is held, and the outbox has no other row.
    pub(crate) async fn until_held(&self, count: u64) {
        let has_count =
            async || self.count("queuey_outbox").await as u64 == count && self.held().await == count;
        eventually(&format!("{count} jobs are held"), has_count).await;
    }

    pub(crate) async fn state(&self, id: Uuid) -> JobState {
        self.store.tracker.raw_status(id).await.unwrap().unwrap().state
    }

    /// Lets all places expire, as if their time had passed.
    async fn expire_places(&self) {
        self.sql("update queuey_limits set places = '', check_at = 1").await;
    }
}

impl Deref for App {
    type Target = Store<DB>;

    fn deref(&self) -> &Store<DB> {
        &self.database
    }
}

/// Ends the next runs one after the other, and returns their numbers.
pub(crate) async fn run_all(worker: &mut Remote, count: usize) -> Vec<u64> {
    let mut numbers = Vec::new();
    for _ in 0..count {
        let run = worker.next().await;
        numbers.push(run.number);
        worker.end(run, Ok(())).await;
    }
    numbers
}
