//! Writing one row per job to SQLite, in batches and one by one. Both programs commit before they ack.

use std::{fs, sync::Arc};

use anyhow::{Result, ensure};
use queuey::{FnBatchHandler, prelude::*};
use sqlx::{
    QueryBuilder, Sqlite, SqlitePool,
    sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions},
};
use uuid::Uuid;

use crate::{
    broker::Broker,
    measure::{Effort, Measured, Stopwatch, Tally, each, in_turn},
    ours,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Noop},
};

pub(crate) fn into_sqlite(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let jobs = effort.jobs(100_000);
    let url = || broker.url().to_owned();
    let (batched, single) =
        in_turn(effort.rounds, || write(url(), jobs, true), || write(url(), jobs, false))?;
    let rate = |rounds: &[Measured]| each(rounds, |round| round.jobs_per_second);
    let row = Row::new("rows into SQLite, batches of 500", Unit::JobsPerSecond, rate(&batched));
    Ok(vec![row.beside("one by one", rate(&single)).bar(Bar::RatioAtLeast(5.0))])
}

async fn write(url: String, jobs: u64, in_batches: bool) -> Result<Measured> {
    let folder = std::env::temp_dir().join(format!("queuey-bench-{}", Uuid::now_v7()));
    fs::create_dir(&folder)?;
    let file = SqliteConnectOptions::new().filename(folder.join("rows.db")).create_if_missing(true);
    // SQLite has one writer at a time, so more connections would only compete for its lock.
    let pool = SqlitePoolOptions::new().max_connections(1).test_before_acquire(false);
    let pool = pool.connect_with(file.journal_mode(SqliteJournalMode::Wal)).await?;
    sqlx::query("create table pages (number integer primary key, body text)").execute(&pool).await?;

    let measured = consume(&url, &pool, jobs, in_batches).await;
    let rows: i64 = sqlx::query_scalar("select count(*) from pages").fetch_one(&pool).await?;
    pool.close().await;
    fs::remove_dir_all(folder)?;
    ensure!(measured.is_err() || rows as u64 == jobs, "the table has {rows} rows, not {jobs}");
    measured
}

async fn consume(url: &str, pool: &SqlitePool, jobs: u64, in_batches: bool) -> Result<Measured> {
    ours::fill::<Noop>(url, jobs).await?;
    let (backend, tally) = (ours::connect(url).await?, Arc::new(Tally::of(jobs)));
    let state = (pool.clone(), tally.clone());
    let builder =
        Worker::<BenchQueue>::builder(backend.clone()).queues(&[Noop::QUEUE]).allow_missing_handlers();
    let builder = if in_batches {
        builder.batch_handler(FnBatchHandler::<Noop, _>::with(500, state, async |state, jobs| {
            insert(state, &jobs).await
        }))
    } else {
        builder.handler(FnHandler::<Noop, _>::with(state, async |state, job, _| insert(state, &[job]).await))
    };
    let worker = builder.build().await?;

    let stopwatch = Stopwatch::start();
    worker.run_until(ours::all_of(tally)).await?;
    let measured = stopwatch.stop(jobs);

    backend.close().await?;
    ours::leave_with(url, Noop::QUEUE, 0).await?;
    Ok(measured)
}

async fn insert((pool, tally): (SqlitePool, Arc<Tally>), jobs: &[Noop]) -> JobResult {
    let mut statement = QueryBuilder::<Sqlite>::new("insert into pages ");
    statement.push_values(jobs, |mut row, job| {
        row.push_bind(job.number as i64).push_bind(job.text.clone());
    });
    let inserted = statement.build().execute(&pool).await;
    jobs.iter().for_each(|_| tally.one());
    Ok(inserted.map(drop)?)
}
