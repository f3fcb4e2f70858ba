//! A database of its own for a scenario: on a server that scenarios share, or in a file of SQLite.

use std::{
    fs,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use queuey::Backend;
use queuey_broker_tests::{DatabaseServer, data_folder};
use queuey_sqlx::Once;
use sqlx::{Pool, pool::PoolOptions};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::socket::Socket;
use crate::{
    Watched,
    database::{Db, Process, Store, Tables, add_outbox, query},
    scenario::{OutboxPlan, Scenario},
};

const DATABASES: [&str; 5] = ["postgres", "postgres", "sqlite", "mysql", "postgres"];

/// Size of each pool. The processes of all scenarios share a server.
const MAX_CONNECTIONS: u32 = 5;

const POLL_INTERVAL_MS: u64 = 100;

/// Adds an outbox to a shortened scenario if its seed is odd and its database is installed.
pub(crate) fn choose_database(scenario: Scenario) -> Scenario {
    let database = DATABASES[(scenario.seed / 2) as usize % DATABASES.len()];
    if scenario.seed.is_multiple_of(2) || (database != "sqlite" && !DatabaseServer::is_installed(database)) {
        return scenario;
    }
    add_outbox(scenario, database, POLL_INTERVAL_MS)
}

/// A database of any kind.
pub(super) trait Database {
    fn store(&self) -> &dyn Store;

    /// Connects the process of a new worker. `cut` closes its connections, if they share the worker's faults.
    fn connect(&self, backend: Arc<dyn Backend>, is_frozen: Watched<bool>, cut: Arc<Notify>) -> Arc<Process>;
}

/// Creates the scenario's database, or returns `None` if it has no outbox.
pub(super) async fn create(scenario: &Scenario) -> Option<Box<dyn Database>> {
    let (plan, seed) = (scenario.outbox?, scenario.seed);
    Some(match plan.database {
        "postgres" => Box::new(Created::<sqlx::Postgres>::new(plan, seed).await),
        "mysql" => Box::new(Created::<sqlx::MySql>::new(plan, seed).await),
        _ => Box::new(Created::<sqlx::Sqlite>::new(plan, seed).await),
    })
}

struct Created<DB: Db> {
    tables: Tables<DB>,
    url: String,
    /// Folder for the sockets of the processes, or for the files of SQLite.
    folder: PathBuf,
}

impl<DB: Db> Created<DB> {
    async fn new(plan: OutboxPlan, seed: u64) -> Self {
        static SERVERS: [OnceLock<DatabaseServer>; 2] = [const { OnceLock::new() }; 2];
        let name = format!("queuey_{}", &Uuid::now_v7().simple().to_string()[20..]);
        let folder = data_folder().join(&name);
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
        let pool = if plan.database == "sqlite" { open_patiently(&url) } else { open(&url) };
        Created { tables: Tables::create(plan, seed, pool).await, url, folder }
    }
}

impl<DB: Db> Database for Created<DB> {
    fn store(&self) -> &dyn Store {
        &self.tables
    }

    fn connect(&self, backend: Arc<dyn Backend>, is_frozen: Watched<bool>, cut: Arc<Notify>) -> Arc<Process> {
        let (plan, killed) = (self.tables.plan, CancellationToken::new());
        let (is_frozen, cut) = if plan.shares_faults { (is_frozen, cut) } else { Default::default() };
        let socket = Socket { cut, killed: killed.clone(), is_frozen };
        let pool = open::<DB>(&match plan.database {
            "sqlite" => self.url.clone(),
            _ => socket.listen(&self.url, &self.folder.join(&Uuid::now_v7().simple().to_string()[20..])),
        });
        let (closing, ended, broker) = (pool.clone(), killed.clone(), backend.clone());
        tokio::spawn(async move {
            ended.cancelled().await;
            // A relay that waits for a confirm would keep its lock on SQLite, which a real kill frees.
            let _ = tokio::join!(closing.close(), broker.close());
        });
        Arc::new(Process::new(&self.tables, (pool.clone(), Once::new(pool)), backend, killed))
    }
}

impl<DB: Db> Drop for Created<DB> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn open<DB: Db>(url: &str) -> Pool<DB> {
    PoolOptions::new().max_connections(MAX_CONNECTIONS).connect_lazy(url).unwrap()
}

/// Opens SQLite for the producer, which doesn't repeat a transaction. SQLite's lock isn't fair, so on a busy machine the other
/// writers can keep it for longer than the default of five seconds.
fn open_patiently<DB: Db>(url: &str) -> Pool<DB> {
    let options = PoolOptions::new().max_connections(MAX_CONNECTIONS).after_connect(|connection, _| {
        Box::pin(async move {
            match DB::run(connection, "pragma busy_timeout = 60000").await {
                // The pragma returns a number.
                Err(sqlx::Error::ColumnDecode { .. }) => Ok(()),
                result => result.map(drop),
            }
        })
    });
    options.connect_lazy(url).unwrap()
}
