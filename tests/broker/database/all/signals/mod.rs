//! Jobs that wait for a signal.

mod outcomes;
mod handlers;
mod values;
mod endings;
mod renames;
mod crashes;

use std::{ops::Deref, time::Duration};

use queuey::{Signalled, prelude::*};
use queuey_broker_tests::eventually;
use queuey_sqlx::{JobState, Relay, RelayHandle, SignalReceipt, Signals, Status};
use uuid::Uuid;

use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::Store,
    tracked_application::{Remote, Run, pass},
};

pub(crate) const NAME: &str = "approval";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "office")]
pub(crate) enum Office {
    #[queue(prefetch = 100, max_deferrals = 0, retry(max_attempts = 2, backoff = "fixed", delay = "10ms"))]
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Office::Work, name = "refund", alias = "repay", signal = f64, concurrency = 1, concurrency_group = "refund")]
pub(crate) struct Refund(pub(crate) u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Office::Work, name = "review", signal = String)]
pub(crate) struct Review(pub(crate) u64);

/// A store on the memory backend, with a relay and a worker.
pub(crate) struct App {
    database: Store<DB>,
    backend: Arc<MemoryBackend>,
    pub(crate) store: queuey_sqlx::Store<Office, DB>,
    pub(crate) worker: Remote,
    relay: RelayHandle,
}

impl App {
    pub(crate) async fn start() -> Self {
        let database = Store::<DB>::shared().await;
        let backend = Arc::new(MemoryBackend::new());
        let store = queuey_sqlx::Store::without_relay(database.pool.clone(), backend.clone()).await.unwrap();
        let worker = Remote::of(|to| {
            let worker = store.worker().control(true);
            worker
                .handler(FnHandler::<Refund, _>::with(to.clone(), |to, job, ctx| pass(to, job.0, ctx)))
                .handler(FnHandler::<Review, _>::with(to, |to, job, ctx| pass(to, job.0, ctx)))
        })
        .await;
        let relay = Relay::new(database.pool.clone(), backend.clone()).poll_interval(MOMENT * 2).spawn();
        App { database, backend, store, worker, relay }
    }

    /// Stops the relay and the worker.
    pub(crate) async fn stop(self) -> Store<DB> {
        self.relay.stop().await;
        self.worker.running.stop().await;
        self.database
    }

    /// Lets the next refund wait, and returns its id once it is asleep.
    pub(crate) async fn put_to_sleep(&mut self, timeout: Duration) -> Uuid {
        let run = self.worker.next().await;
        self.end_with_wait(run, timeout).await
    }

    pub(crate) async fn end_with_wait(&self, run: Run, timeout: Duration) -> Uuid {
        let id = run.ctx.job_id;
        let before = self.worker.running.stats().requeued;
        wait_in_vain::<Refund>(&run, NAME, timeout).await;
        eventually("the delivery is settled", async || self.worker.running.stats().requeued > before).await;
        id
    }

    /// Returns the outcome that the next refund finds, and lets it succeed.
    pub(crate) async fn finish_next(&mut self) -> Option<f64> {
        let run = self.worker.next().await;
        let outcome = wait(&run, HOUR).await.unwrap();
        self.worker.end(run, Ok(())).await;
        outcome
    }

    async fn signal(&self, id: Uuid, value: f64) -> SignalReceipt {
        self.store.signal::<Refund>(id, NAME, &value).await.unwrap()
    }

    async fn status(&self, id: Uuid) -> Status {
        self.store.tracker.raw_status(id).await.unwrap().unwrap()
    }

    async fn until_state(&self, id: Uuid, state: JobState) {
        eventually(state.as_str(), async || self.status(id).await.state == state).await;
    }

    async fn until_count(&self, rows: &str, count: usize) {
        eventually(&format!("{count} of {rows}"), async || self.count(rows).await == count).await;
    }
}

impl Deref for App {
    type Target = Store<DB>;

    fn deref(&self) -> &Store<DB> {
        &self.database
    }
}

/// Lets a task of the run wait without an outcome, which ends both.
pub(crate) async fn wait_in_vain<J: Signalled>(run: &Run, name: &'static str, timeout: Duration) {
    let signals = Signals::<J>::of(&run.ctx);
    let waiting = tokio::spawn(async move { signals.wait(name, timeout).await.map(drop) });
    assert!(waiting.await.expect_err("the wait has returned").is_panic());
}

pub(crate) async fn wait(run: &Run, timeout: Duration) -> Result<Option<f64>, JobError> {
    Signals::<Refund>::of(&run.ctx).wait(NAME, timeout).await
}
