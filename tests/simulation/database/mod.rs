//! The database of a scenario with an outbox. Its table `effects` stands for the application's data.

#[path = "../../broker/database/fixtures/raw_sql.rs"]
#[allow(dead_code, reason = "a scenario knows the kind of its database")]
mod raw_sql;
mod plan;
mod layers;
mod statuses;
mod process;
mod transactions;

use std::{
    cell::{Cell, RefCell},
    sync::Arc,
};

use fastrand::Rng;
use futures_util::future::LocalBoxFuture;
use queuey::{Envelope, Job, MemoryBackend, QueueSet};
use queuey_sqlx::Store as Jobs;
use sqlx::Pool;
use tokio::sync::Semaphore;

use self::statuses::{FollowUpJob, dead_follow_up};
pub(crate) use self::{plan::add_outbox, process::Process, raw_sql::Db};
use crate::{
    history::{Event, History, Recorder, SqlEvent},
    program::Queue,
    scenario::{Burst, OutboxPlan},
};

thread_local! {
    /// Number of the producer's transactions that are open and wait for a timer.
    pub(crate) static IDLE_TRANSACTIONS: Cell<usize> = const { Cell::new(0) };
}

/// The tables of a scenario, in a database of any kind.
pub(crate) trait Store {
    /// See [`World::commit`](crate::world::World::commit).
    fn commit<'a>(
        &'a self,
        burst: Burst,
        recorder: &'a Recorder,
        set_release: &'a dyn Fn(),
    ) -> LocalBoxFuture<'a, ()>;

    /// Returns the number of rows in the outbox.
    fn rows(&self) -> LocalBoxFuture<'_, usize>;

    /// Returns the number of follow-ups that have yet to end. The history lacks them until they start.
    fn open_follow_ups<'a>(&'a self, dead: &'a [Envelope]) -> LocalBoxFuture<'a, usize>;

    /// Adds the effects, the statuses and the dead follow-ups to a finished history.
    fn complete<'a>(&'a self, history: &'a mut History, dead: &'a [Envelope]) -> LocalBoxFuture<'a, ()>;
}

pub(crate) struct Tables<DB: Db> {
    pub(crate) plan: OutboxPlan,
    /// The store of the producer, whose pool has no faults.
    pub(crate) store: Jobs<Queue, DB>,
    /// Permits to run a relay.
    relays: Arc<Semaphore>,
    random: RefCell<Rng>,
}

impl<DB: Db> Tables<DB> {
    pub(crate) async fn create(plan: OutboxPlan, seed: u64, pool: Pool<DB>) -> Self {
        query(&pool, "create table effects (job text)").await;
        let store = enqueuer(pool).await;
        let (relays, random) = (Arc::new(Semaphore::new(plan.relays)), Rng::with_seed(seed).into());
        Tables { plan, store, relays, random }
    }
}

impl<DB: Db> Store for Tables<DB> {
    fn commit<'a>(
        &'a self,
        burst: Burst,
        recorder: &'a Recorder,
        set_release: &'a dyn Fn(),
    ) -> LocalBoxFuture<'a, ()> {
        let random = self.random.borrow_mut().fork();
        Box::pin(transactions::Writer { store: &self.store, burst, recorder, set_release }.run(random))
    }

    fn rows(&self) -> LocalBoxFuture<'_, usize> {
        Box::pin(async { query(&self.store.pool, "select concat(id, '') from queuey_outbox").await.len() })
    }

    fn open_follow_ups<'a>(&'a self, dead: &'a [Envelope]) -> LocalBoxFuture<'a, usize> {
        let (name, open) = (FollowUpJob::NAME, "state in ('waiting', 'running', 'retrying')");
        let sql = format!("select concat(id, '') from queuey_jobs where job_type = '{name}' and {open}");
        let is_alive = |id: &&String| dead.iter().all(|dead| dead.job_id.to_string() != **id);
        Box::pin(async move { query(&self.store.pool, &sql).await.iter().filter(is_alive).count() })
    }

    fn complete<'a>(&'a self, history: &'a mut History, dead: &'a [Envelope]) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let effects = query(&self.store.pool, "select job from effects").await;
            let effects =
                effects.iter().map(|job| Event::Sql(SqlEvent::Effect { job: job.parse().unwrap() }));
            let statuses = statuses::read(self.store.tracker.clone(), history).await;
            let statuses = statuses.into_iter().chain(dead.iter().filter_map(dead_follow_up));
            let end = history.events.last().unwrap().0;
            history.events.extend(effects.chain(statuses.map(Event::Status)).map(|event| (end, event)));
        })
    }
}

/// Starts a store that only enqueues. It declares nothing, because the queues depend on the release.
pub(crate) async fn enqueuer<Q: QueueSet, DB: Db>(pool: Pool<DB>) -> Jobs<Q, DB> {
    let builder = Jobs::builder(pool, Arc::new(MemoryBackend::new())).without_relay();
    let store = builder.wait_for_broker(false).start().await.unwrap();
    store.stop().await;
    store
}

/// Runs SQL, and returns the first column, which must be text.
pub(crate) async fn query<DB: Db>(pool: &Pool<DB>, sql: &str) -> Vec<String> {
    DB::run(&mut pool.acquire().await.unwrap(), sql).await.unwrap()
}
