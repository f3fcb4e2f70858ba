//! The database of a scenario with an outbox. Its table `effects` stands for the application's data.

#[path = "../../../broker/database/raw_sql.rs"]
#[allow(dead_code, reason = "a scenario knows the kind of its database")]
mod raw_sql;
mod plan;
mod socket;
mod layers;
mod statuses;
mod process;
mod transactions;

use std::{
    cell::RefCell,
    env, fs,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use fastrand::Rng;
use futures_util::future::LocalBoxFuture;
use queuey::{Backend, Job};
use queuey_broker_tests::DatabaseServer;
use queuey_sqlx::{Tracker, migrate};
use sqlx::{Pool, pool::PoolOptions};
use tokio::sync::Semaphore;
use uuid::Uuid;

pub(crate) use self::plan::add_outbox;
pub(super) use self::{process::Process, statuses::dead_follow_up};
use self::{raw_sql::Db, statuses::FollowUpJob};
use crate::{
    Watched,
    history::{History, JobId, Recorder, StatusEvent},
    scenario::{Burst, OutboxPlan, Scenario},
};

/// Size of each pool. The processes of all scenarios share a server.
const MAX_CONNECTIONS: u32 = 5;

/// A database of any kind.
pub(super) trait Store {
    /// Connects the process of a new worker.
    fn connect(&self, backend: Arc<dyn Backend>, is_frozen: Watched<bool>) -> Arc<Process>;

    /// See [`World::commit`](crate::world::World::commit).
    fn commit<'a>(
        &'a self,
        burst: Burst,
        recorder: &'a Recorder,
        set_release: &'a dyn Fn(),
    ) -> LocalBoxFuture<'a, ()>;

    /// Returns the number of rows in the outbox.
    fn rows(&self) -> LocalBoxFuture<'_, usize>;

    /// Returns the job of each committed effect.
    fn effects(&self) -> LocalBoxFuture<'_, Vec<JobId>>;

    /// Returns the ids of the follow-ups whose status is open.
    fn open_follow_ups(&self) -> LocalBoxFuture<'_, Vec<Uuid>>;

    /// Returns the stored statuses of the jobs and groups of a history.
    fn statuses<'a>(&'a self, history: &'a History) -> LocalBoxFuture<'a, Vec<StatusEvent>>;
}

/// Creates the scenario's database, or returns `None` if it has no outbox.
pub(super) async fn create(scenario: &Scenario) -> Option<Box<dyn Store>> {
    let (plan, seed) = (scenario.outbox?, scenario.seed);
    Some(match plan.database {
        "postgres" => Box::new(Tables::<sqlx::Postgres>::create(plan, seed).await),
        "mysql" => Box::new(Tables::<sqlx::MySql>::create(plan, seed).await),
        _ => Box::new(Tables::<sqlx::Sqlite>::create(plan, seed).await),
    })
}

struct Tables<DB: Db> {
    plan: OutboxPlan,
    url: String,
    /// Pool of the producer, which has no faults.
    pool: Pool<DB>,
    /// Folder for the sockets of the processes, or for the files of SQLite.
    folder: PathBuf,
    /// Permits to run a relay.
    relays: Arc<Semaphore>,
    random: RefCell<Rng>,
}

impl<DB: Db> Tables<DB> {
    async fn create(plan: OutboxPlan, seed: u64) -> Self {
        static SERVERS: [OnceLock<DatabaseServer>; 2] = [const { OnceLock::new() }; 2];
        let name = format!("queuey_{}", &Uuid::now_v7().simple().to_string()[20..]);
        let folder = env::temp_dir().join(&name);
        fs::create_dir(&folder).unwrap();
        let url = if plan.database == "sqlite" {
            let url = format!("sqlite://{}/data?mode=rwc", folder.display());
            query(&open::<DB>(&url), "pragma journal_mode = wal").await;
            url
        } else {
            let server = SERVERS[usize::from(plan.database == "mysql")]
                .get_or_init(|| DatabaseServer::start(plan.database));
            query(&open::<DB>(&server.url("")), &format!("create database {name}")).await;
            server.url(&name)
        };
        let pool = open(&url);
        query(&pool, "create table effects (job text)").await;
        migrate(&pool).await.unwrap();
        let (relays, random) = (Arc::new(Semaphore::new(plan.relays)), Rng::with_seed(seed).into());
        Tables { plan, url, pool, folder, relays, random }
    }
}

impl<DB: Db> Store for Tables<DB> {
    fn connect(&self, backend: Arc<dyn Backend>, is_frozen: Watched<bool>) -> Arc<Process> {
        Arc::new(Process::new(self, backend, is_frozen))
    }

    fn commit<'a>(
        &'a self,
        burst: Burst,
        recorder: &'a Recorder,
        set_release: &'a dyn Fn(),
    ) -> LocalBoxFuture<'a, ()> {
        let random = self.random.borrow_mut().fork();
        Box::pin(transactions::Writer { pool: &self.pool, burst, recorder, set_release }.run(random))
    }

    fn rows(&self) -> LocalBoxFuture<'_, usize> {
        Box::pin(async { query(&self.pool, "select concat(id, '') from queuey_outbox").await.len() })
    }

    fn effects(&self) -> LocalBoxFuture<'_, Vec<JobId>> {
        Box::pin(async {
            query(&self.pool, "select job from effects")
                .await
                .iter()
                .map(|job| job.parse().unwrap())
                .collect()
        })
    }

    fn open_follow_ups(&self) -> LocalBoxFuture<'_, Vec<Uuid>> {
        let (name, open) = (FollowUpJob::NAME, "state in ('waiting', 'running', 'retrying')");
        let sql = format!("select concat(id, '') from queuey_jobs where job_type = '{name}' and {open}");
        Box::pin(async move { query(&self.pool, &sql).await.iter().map(|id| id.parse().unwrap()).collect() })
    }

    fn statuses<'a>(&'a self, history: &'a History) -> LocalBoxFuture<'a, Vec<StatusEvent>> {
        Box::pin(statuses::read(Tracker::new(self.pool.clone()), history))
    }
}

impl<DB: Db> Drop for Tables<DB> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn open<DB: Db>(url: &str) -> Pool<DB> {
    PoolOptions::new().max_connections(MAX_CONNECTIONS).connect_lazy(url).unwrap()
}

async fn query<DB: Db>(pool: &Pool<DB>, sql: &str) -> Vec<String> {
    DB::run(&mut pool.acquire().await.unwrap(), sql).await.unwrap()
}
