//! Speed of the relay from PostgreSQL to the broker, with a small and a large backlog of rows.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use queuey::{Envelope, prelude::*};
use queuey_sqlx::{Relay, migrate};
use sqlx::{AssertSqlSafe, PgPool};

use crate::{
    broker::Broker,
    measure::{Effort, in_turn, on_a_runtime},
    ours,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Noop},
};

/// Number of times per round that the table is refilled.
const REFILLS: u64 = 30;

pub(crate) fn relay(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    // A multiple of the batch size keeps the backlog constant.
    let (few, many) = (effort.jobs(1_000), effort.jobs(1_000_000));
    let (small, large) = (Server::with_rows(0)?, Server::with_rows(many - few)?);
    let measure = |server: &Server, is_bare| rate(server.url.clone(), broker.url().to_owned(), few, is_bare);
    let (of_many, of_few) = in_turn(effort.rounds, || measure(&large, false), || measure(&small, false))?;
    let (of_relay, of_bare) = in_turn(effort.rounds, || measure(&small, false), || measure(&small, true))?;
    let row = |rows, rates| {
        Row::new(format!("relay, {rows} rows waiting"), Unit::JobsPerSecond, rates).bar(Bar::AtLeast(5_000.0))
    };
    Ok(vec![
        row(few, of_relay).beside("bare statements", of_bare).bar(Bar::RatioAtLeast(0.9)),
        row(many, of_many).beside("the small backlog", of_few).bar(Bar::RatioAtLeast(0.8)),
    ])
}

/// Alternately adds `rows` rows and relays as many. Returns the rows per second of the relay's time.
async fn rate(database: String, url: String, rows: u64, is_bare: bool) -> Result<f64> {
    let (pool, backend) = (PgPool::connect(&database).await?, ours::connect(&url).await?);
    backend.declare(&[BenchQueue::Plain.config()]).await?;
    let batch = rows.min(500) as usize;
    let relay = Relay::new(pool.clone(), backend.clone()).batch_size(batch).queues::<BenchQueue>();
    let (mut moved, mut took) = (0, Duration::ZERO);
    for refill in 1..=REFILLS {
        fill(&pool, rows).await?;
        let start = Instant::now();
        while moved < refill * rows {
            let confirmed =
                if is_bare { move_bare(&pool, &*backend, batch).await? } else { relay.run_once().await? };
            ensure!(confirmed > 0, "the broker confirmed no row");
            moved += confirmed as u64;
        }
        took += start.elapsed();
    }
    backend.close().await?;
    ours::leave_with(&url, BenchQueue::Plain, moved).await?;
    Ok(moved as f64 / took.as_secs_f64())
}

/// Locks, publishes and deletes a batch, without scopes, routes, order or failures.
async fn move_bare(pool: &PgPool, backend: &dyn Backend, rows: usize) -> Result<usize> {
    let begin = "begin; set local enable_seqscan = off; set local enable_bitmapscan = off; set local enable_sort = off";
    let mut tx = pool.begin_with(begin).await?;
    let sql = "select id, envelope from queuey_outbox where due_at <= 0 order by due_at, id limit $1 for update skip locked";
    let rows: Vec<(i64, String)> = sqlx::query_as(sql).bind(rows as i64).fetch_all(&mut *tx).await?;
    let jobs =
        rows.iter().map(|(_, job)| Envelope::from_bytes(job.as_bytes())).collect::<Result<Vec<_>, _>>()?;
    backend.publish_many(&jobs).await.into_iter().collect::<Result<(), _>>()?;
    let ids = Vec::from_iter(rows.iter().map(|(id, _)| id.to_string())).join(",");
    sqlx::raw_sql(AssertSqlSafe(format!("delete from queuey_outbox where id in ({ids})")))
        .execute(&mut *tx)
        .await?;
    tx.commit().await?;
    Ok(rows.len())
}

async fn fill(pool: &PgPool, rows: u64) -> Result<()> {
    let envelope = String::from_utf8(Envelope::new(&Noop::from(0))?.to_bytes())?;
    // Each row gets its own job id, which is the first field.
    let sql = "insert into queuey_outbox (due_at, envelope) \
        select 0, overlay($1 placing gen_random_uuid()::text from 12) from generate_series(1, $2)";
    sqlx::query(sql).bind(envelope).bind(rows as i64).execute(pool).await?;
    Ok(())
}

/// A private PostgreSQL server that flushes its commits. It is removed on drop.
struct Server {
    script: Child,
    url: String,
}

impl Server {
    fn with_rows(rows: u64) -> Result<Self> {
        let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/database-server"))
            .args(["run", "postgres"])
            .env("DURABLE", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let url = script.stdout.as_mut().and_then(|output| BufReader::new(output).lines().next());
        let url = url.context("no PostgreSQL: run `scripts/database-server get postgres`")??;
        let server = Server { script, url: url.clone() };
        on_a_runtime(async move {
            let pool = PgPool::connect(&url).await?;
            migrate(&pool).await?;
            fill(&pool, rows).await
        })?;
        Ok(server)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // `wait` closes the script's input, which ends the script.
        let _ = self.script.wait();
    }
}
