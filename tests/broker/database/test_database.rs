//! An empty, migrated database for one test. Its table `facts` stands for the application's data.

use std::{
    env, fs,
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};

use queuey::prelude::*;
use queuey_broker_tests::DatabaseServer;
use queuey_sqlx::{Outbox, Unique, UniqueJob, migrate};
use sqlx::{MySql, Pool, pool::PoolOptions};
use uuid::Uuid;

pub(crate) use crate::raw_sql::Db;

pub(crate) struct Store<DB: Db> {
    pub(crate) pool: Pool<DB>,
    pub(crate) url: String,
    /// The server. `None` for SQLite.
    pub(crate) server: Option<Arc<DatabaseServer>>,
    folder: PathBuf,
}

impl<DB: Db> Store<DB> {
    /// Creates a database on a shared server.
    pub(crate) async fn shared() -> Self {
        Self::without_tables().await.migrated().await
    }

    /// Creates a database like [`shared`](Self::shared), but without the tables of queuey.
    pub(crate) async fn without_tables() -> Self {
        static SERVERS: [OnceLock<Arc<DatabaseServer>>; 2] = [const { OnceLock::new() }; 2];
        Self::on(&SERVERS[usize::from(DB::KIND == "mysql")]).await
    }

    /// Creates a database on a server that the test may kill.
    pub(crate) async fn dedicated() -> Self {
        Self::on(&OnceLock::new()).await.migrated().await
    }

    async fn migrated(self) -> Self {
        tokio::try_join!(migrate(&self.pool), migrate(&self.pool)).unwrap();
        self
    }

    async fn on(server: &OnceLock<Arc<DatabaseServer>>) -> Self {
        let name = format!("queuey_{}", Uuid::now_v7().simple());
        let folder = env::temp_dir().join(&name);
        let (url, server) = if DB::KIND == "sqlite" {
            fs::create_dir(&folder).unwrap();
            (format!("sqlite://{}/data?mode=rwc", folder.display()), None)
        } else {
            let server = server.get_or_init(|| Arc::new(DatabaseServer::start(DB::KIND)));
            let mut admin = connect::<DB>(&server.url("")).acquire().await.unwrap();
            DB::run(&mut admin, &format!("create database {name}")).await.unwrap();
            (server.url(&name), Some(server.clone()))
        };
        let store = Store { pool: connect(&url), url, server, folder };
        store.sql("create table facts (kind text, fact text)").await;
        store
    }

    pub(crate) async fn sql(&self, sql: &str) -> Vec<String> {
        DB::run(&mut self.pool.acquire().await.unwrap(), sql).await.unwrap()
    }

    /// Counts the rows of a table, which may be followed by a condition.
    pub(crate) async fn count(&self, rows: &str) -> usize {
        self.sql(&format!("select concat(count(*), '') from {rows}")).await[0].parse().unwrap()
    }

    pub(crate) async fn facts(&self, kind: &str) -> Vec<String> {
        let mut facts = self.sql(&format!("select fact from facts where kind = '{kind}'")).await;
        facts.sort();
        facts
    }

    /// Enqueues a job in a transaction of its own.
    pub(crate) async fn enqueue<J: Job>(&self, job: &J, options: EnqueueOptions) -> Uuid {
        let mut tx = self.pool.begin().await.unwrap();
        let id = Outbox::<J::Queue>::new().enqueue_with(&mut tx, job, options).await.unwrap();
        tx.commit().await.unwrap();
        id
    }

    /// Enqueues a unique job in a transaction of its own.
    pub(crate) async fn enqueue_unique<J: Job>(&self, job: &J, unique: Unique) -> UniqueJob {
        let mut tx = self.pool.begin().await.unwrap();
        let job = Outbox::<J::Queue>::new().enqueue_unique(&mut tx, job, unique).await.unwrap();
        tx.commit().await.unwrap();
        job
    }

    /// Makes all statements on the key table fail, or work again.
    pub(crate) async fn hide_keys(&self, hide: bool) {
        let (from, to) = if hide { ("queuey_once", "hidden") } else { ("hidden", "queuey_once") };
        self.sql(&format!("alter table {from} rename to {to}")).await;
    }
}

impl<DB: Db> Drop for Store<DB> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

pub(crate) fn connect<DB: Db>(url: &str) -> Pool<DB> {
    let options = PoolOptions::<DB>::new().acquire_timeout(Duration::from_secs(100));
    let options = match DB::KIND {
        "sqlite" => options.max_connections(2).after_connect(|connection, _| {
            let sql = "pragma journal_mode = wal; pragma synchronous = off";
            Box::pin(async { DB::run(connection, sql).await.map(drop) })
        }),
        _ => options,
    };
    options.connect_lazy(url).unwrap()
}

/// Returns `true` on MariaDB, and `false` on Oracle MySQL.
pub(crate) async fn is_mariadb(pool: &Pool<MySql>) -> bool {
    let version: String = sqlx::query_scalar("select version()").fetch_one(pool).await.unwrap();
    version.contains("MariaDB")
}

/// Returns the SQL after which MariaDB checks the privileges of new connections. That server starts without grant tables.
pub(crate) fn mariadb_grant_tables() -> String {
    let script = ["/usr/share/mysql/mysql_system_tables.sql", "/usr/share/mariadb/mariadb_system_tables.sql"]
        .into_iter()
        .find_map(|path| fs::read_to_string(path).ok())
        .expect("MariaDB has installed the script of its system tables");
    format!("create database mysql; use mysql;\n{script}\nflush privileges;")
}

/// Returns a table whose column `seq` has the numbers from `first` to `last`.
pub(crate) fn numbers<DB: Db>(first: usize, last: usize) -> String {
    if DB::KIND == "postgres" {
        return format!("generate_series({first}, {last}) seq");
    }
    // MySQL and MariaDB end a recursion after 1,000 steps.
    assert!(last - first < 1_000_000);
    let thousand = "with recursive n(i) as (select 0 union all select i + 1 from n where i < 999)";
    let seq = format!("{first} + a.i * 1000 + b.i");
    let condition = format!("{first} + a.i * 1000 <= {last} and {seq} <= {last}");
    format!("({thousand} select {seq} as seq from n a, n b where {condition}) numbers")
}

pub(crate) async fn add_fact<DB: Db>(
    connection: &mut DB::Connection,
    kind: &str,
    fact: &str,
) -> sqlx::Result<()> {
    DB::run(connection, &format!("insert into facts values ('{kind}', '{fact}')")).await.map(drop)
}
