//! An application with a store, its relay and its worker. It runs until its standard input closes, and adds
//! one line per event to the table `ledger`, inside the transaction of the event. It logs to its standard error.
//!
//! This file is also compiled against an earlier release, so it uses only the items of that release.

use std::{
    env, io,
    sync::LazyLock,
    time::{Duration, UNIX_EPOCH},
};

use queuey::{BoxFuture, prelude::*};
use queuey_sqlx::{Begun, Database, Store, Unique, UniqueJob};
use sqlx::{AssertSqlSafe, Executor, Pool, Row, Transaction};
use tokio::{runtime::Builder, task::spawn_blocking, time::sleep};

/// Environment variables: the URL of the database, the queue, and the name of this process.
pub(crate) const DATABASE: &str = "QUEUEY_TEST_DATABASE";
pub(crate) const QUEUE: &str = "QUEUEY_TEST_QUEUE";
pub(crate) const PROCESS: &str = "QUEUEY_TEST_PROCESS";

/// Environment variable that makes the process run a relay.
pub(crate) const RELAYS: &str = "QUEUEY_TEST_RELAYS";

const PAUSE: Duration = Duration::from_millis(20);

/// Time in which all processes use the same key.
const PERIOD: Duration = Duration::from_millis(200);

/// A database on which the program and its test run their own SQL.
pub(crate) trait Db: Database {
    /// Runs SQL, and returns the first column, which must be text.
    fn run<'a>(connection: &'a mut Self::Connection, sql: &str) -> BoxFuture<'a, sqlx::Result<Vec<String>>>;
}

macro_rules! impl_db {
    ($($database:ident),+) => {$(
        impl Db for sqlx::$database {
            fn run<'a>(
                connection: &'a mut Self::Connection,
                sql: &str,
            ) -> BoxFuture<'a, sqlx::Result<Vec<String>>> {
                let rows = connection.fetch_all(sqlx::raw_sql(AssertSqlSafe(sql)));
                Box::pin(async { rows.await?.iter().map(|row| row.try_get(0)).collect() })
            }
        }
    )+};
}

impl_db!(Postgres, Sqlite, MySql);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Shop {
    Work,
}

impl QueueSet for Shop {
    fn all() -> &'static [Self] {
        &[Shop::Work]
    }

    fn name(&self) -> &'static str {
        // The tests' own process has no such variable, but its workers ask each linked set.
        static NAME: LazyLock<String> =
            LazyLock::new(|| env::var(QUEUE).unwrap_or_else(|_| "unused".to_owned()));
        &NAME
    }

    fn config(&self) -> QueueConfig {
        QueueConfig::new(self.name()).kind(QueueKind::Classic).prefetch(4)
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Shop::Work.name()).then_some(Shop::Work)
    }
}

/// A job that is identified by its id.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "ship")]
struct Ship;

/// A job that is identified by its period.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "charge")]
struct Charge(u64);

fn variable(name: &str) -> String {
    env::var(name).expect(name)
}

async fn record<DB: Db>(tx: &mut Transaction<'_, DB>, event: &str) -> sqlx::Result<()> {
    DB::run(tx, &format!("insert into ledger values ('{} {event}')", variable(PROCESS))).await.map(drop)
}

/// Runs one transaction of the application. The kinds of transactions take turns.
async fn write<DB: Db>(store: &Store<Shop, DB>, turn: u64) -> queuey_sqlx::Result<()> {
    let period = (UNIX_EPOCH.elapsed().expect("the clock is set").as_millis() / PERIOD.as_millis()) as u64;
    let mut tx = store.pool.begin().await?;
    let event = match turn % 5 {
        0 => {
            store.on(&mut tx).enqueue(&Ship).await?;
            return Ok(tx.rollback().await?);
        }
        1 => {
            let id = store.on(&mut tx).enqueue(&Ship).await?;
            store.on(&mut tx).enqueue_with(&Ship, EnqueueOptions::after(PERIOD).job_id(id)).await?;
            format!("enqueued {id}")
        }
        2 => store.on(&mut tx).enqueue(&Charge(period)).await.map(|_| format!("enqueued {period}"))?,
        3 => {
            match store.on(&mut tx).enqueue_unique(&Ship, Unique::key(period).for_(PERIOD * 10_000)).await? {
                UniqueJob::Enqueued(id) => format!("took {id} {period}"),
                UniqueJob::Exists(id) => format!("met {id} {period}"),
            }
        }
        _ => match store.on(&mut tx).enqueue_unique(&Ship, Unique::key("until the end")).await? {
            UniqueJob::Enqueued(id) => format!("enqueued {id}"),
            UniqueJob::Exists(id) => format!("joined {id}"),
        },
    };
    record(&mut tx, &event).await?;
    Ok(tx.commit().await?)
}

async fn apply<DB: Db>(store: Store<Shop, DB>, subject: String, ctx: JobContext) -> JobResult {
    let applying = async {
        let mut tx = store.pool.begin().await?;
        if store.on(&mut tx).begin_once(&ctx).await? == Begun::First {
            record(&mut tx, &format!("applied {subject}")).await?;
        }
        Ok(tx.commit().await?)
    };
    tolerate_conflict(applying.await).then_some(()).ok_or_else(JobError::requeue)
}

/// Returns `false` after a conflict with another transaction. Any other error ends the process.
fn tolerate_conflict(result: queuey_sqlx::Result<()>) -> bool {
    let Err(error) = result else { return true };
    eprintln!("a transaction failed: {error}");
    if !["Deadlock found", "database is locked"].iter().any(|text| error.to_string().contains(text)) {
        std::process::exit(1);
    }
    false
}

async fn run<DB: Db>(url: &str) -> queuey_sqlx::Result<()> {
    let (pool, backend) = (Pool::<DB>::connect(url).await?, queuey::connect(&variable("AMQP_URL")).await?);
    let builder = Store::<Shop, DB>::builder(pool, backend)
        .once(|once| once.lease(PERIOD * 10).key(|job: &Charge| job.0))
        .relay(|relay| relay.poll_interval(PAUSE));
    let builder = if env::var_os(RELAYS).is_some() { builder } else { builder.without_relay() };
    let store = builder.start().await?;
    let ships = store.clone();
    let charges = store.clone();
    let ship = move |_, ctx: JobContext| apply(ships.clone(), ctx.job_id.to_string(), ctx);
    let charge = move |Charge(period), ctx| apply(charges.clone(), period.to_string(), ctx);
    let builder = store.worker().handler(FnHandler::<Ship, _>::new(ship));
    let worker = builder.handler(FnHandler::<Charge, _>::new(charge)).build().await?;
    let input = spawn_blocking(|| io::stdin().lines().next());
    let application = async {
        for turn in (0..).take_while(|_| !input.is_finished()) {
            tolerate_conflict(write(&store, turn).await);
            sleep(PAUSE).await;
        }
        let finish = async || {
            let mut tx = store.pool.begin().await?;
            record(&mut tx, "finished").await?;
            Ok(tx.commit().await?)
        };
        while !tolerate_conflict(finish().await) {}
        // A line on the standard input ends only the writes.
        let _ = spawn_blocking(|| io::read_to_string(io::stdin())).await;
        store.stop().await;
    };
    Ok(worker.run_until(application).await.map(drop)?)
}

pub(crate) fn main() {
    tracing_subscriber::fmt().with_ansi(false).with_writer(io::stderr).init();
    let (runtime, url) =
        (Builder::new_current_thread().enable_all().build().expect("a runtime"), variable(DATABASE));
    let result = match url.split(':').next() {
        Some("postgres") => runtime.block_on(run::<sqlx::Postgres>(&url)),
        Some("sqlite") => runtime.block_on(run::<sqlx::Sqlite>(&url)),
        _ => runtime.block_on(run::<sqlx::MySql>(&url)),
    };
    // After an error, a thread still waits for the standard input.
    runtime.shutdown_background();
    result.expect("the program runs to its end");
}
