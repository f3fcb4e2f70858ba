//! Jobs with a concurrency for each key: the wait of a new key, and the use of a key's places.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use queuey::prelude::*;
use queuey_sqlx::{Group, Relay, Store};
use riverqueue::sqlx::{self, PgPool, Postgres};
use tokio::time::sleep;

use crate::{
    median,
    ours::{Bench, purge},
    servers::Urls,
    work::{Noop, noop},
};

const SLOTS: usize = 2_000;
const TIME_LIMIT: Duration = Duration::from_secs(300);
const JOB: Duration = Duration::from_millis(100);

/// A job with its key and its length in milliseconds.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bench::Tracked, name = "bench.limited", concurrency = 2, concurrency_by = 0)]
struct Limited(u64, u64, Noop);

/// The key whose jobs the handler counts when they start. It counts the others when they end.
const NEW_KEY: u64 = u64::MAX;

/// Query that has a row until the relay has held a backlog.
const IS_DUE: &str =
    "select id from queuey_outbox where due_at < 4e18::bigint order by due_at offset 100 limit 1";

struct Program {
    store: Store<Bench, Postgres>,
    url: String,
    ended: Arc<AtomicU64>,
    new_starts: Arc<AtomicU64>,
}

pub(crate) async fn compare(urls: Urls, rounds: u64) -> Result<()> {
    let pool = PgPool::connect(&urls.postgres).await?;
    let store = Store::without_relay(pool, queuey::connect(&urls.rabbitmq).await?).await?;
    let program = Program { store, url: urls.rabbitmq, ended: Arc::default(), new_starts: Arc::default() };
    let mut results = Vec::new();
    for round in 0..=rounds {
        let figures = [program.used_places(2).await?, program.used_places(50).await?];
        eprintln!("round {round}: {figures:.2?}");
        // The first round is a warm-up.
        results.extend((round > 0).then_some(figures));
    }
    let [two, fifty] = [0, 1].map(|column| median(results.iter().map(|it| it[column])));
    println!("Share of a key's places in use, with jobs of {JOB:?}: {two:.2} of 2, {fifty:.2} of 50");
    Ok(())
}

/// Prints the wait of a key after its cancelled import, and of a new key behind backlogs of two sizes.
pub(crate) async fn wait_behind(urls: Urls) -> Result<()> {
    let pool = PgPool::connect(&urls.postgres).await?;
    let store = Store::without_relay(pool, queuey::connect(&urls.rabbitmq).await?).await?;
    let program = Program { store, url: urls.rabbitmq, ended: Arc::default(), new_starts: Arc::default() };
    program.fill(std::iter::empty::<Limited>()).await?;
    let (call, wait) = program.run(program.cancel_import()).await?;
    println!(
        "Cancelling a group of 100000 jobs takes {call:.1?}, and the next job of its key waits {wait:.0?}"
    );
    for backlog in [100_000, 1_000_000] {
        program.fill((0..backlog).map(|number| Limited(0, 100, noop(number)))).await?;
        let measuring = async { tokio::try_join!(program.waits_of_new_key(), program.force_lock_timeout()) };
        let (waits, ()) = program.run(measuring).await?;
        let (middle, longest) = (median(waits.iter().copied()), waits.iter().copied().fold(0.0, f64::max));
        println!(
            "Behind {backlog} jobs, a new key waits {middle:.0} ms, and at most {longest:.0} ms in {} tries; peak memory {}",
            waits.len(),
            peak_memory()
        );
    }
    Ok(())
}

impl Program {
    /// Returns the share of the time in which the places of one key run a job.
    async fn used_places(&self, places: u32) -> Result<f64> {
        let jobs = u64::from(places) * 30;
        self.fill((0..jobs).map(|number| Limited(0, JOB.as_millis() as u64, noop(number)))).await?;
        self.store.tracker.set_concurrency::<Limited>(0, Some(places)).await?;
        let working = async {
            let began = Instant::now();
            until(|| self.ended.load(SeqCst) >= jobs).await?;
            Ok(JOB.as_secs_f64() * 30.0 / began.elapsed().as_secs_f64())
        };
        self.run(working).await
    }

    /// Enqueues a job of the new key twice a second until the relay has held the backlog, and returns each wait in ms.
    async fn waits_of_new_key(&self) -> Result<Vec<f64>> {
        let mut waits = Vec::new();
        while waits.len() < 5 || sqlx::query(IS_DUE).fetch_optional(&self.store.pool).await?.is_some() {
            waits.push(self.wait_of_one_job().await?.as_secs_f64() * 1e3);
            sleep(JOB * 5).await;
        }
        Ok(waits)
    }

    /// Replaces all jobs by these, in one transaction.
    async fn fill<J: Job<Queue = Bench>>(&self, mut jobs: impl Iterator<Item = J>) -> Result<()> {
        purge(&self.url, Bench::Tracked).await?;
        sqlx::query("TRUNCATE queuey_jobs, queuey_outbox, queuey_limits").execute(&self.store.pool).await?;
        self.ended.store(0, SeqCst);
        self.new_starts.store(0, SeqCst);
        let mut tx = self.store.pool.begin().await?;
        while let chunk = Vec::from_iter(jobs.by_ref().take(1_000))
            && !chunk.is_empty()
        {
            self.store.on(&mut tx).enqueue_many(&chunk).await?;
        }
        // Autovacuum may do this at any time, and then takes the outbox for empty.
        sqlx::query("ANALYZE queuey_outbox").execute(&self.store.pool).await?;
        Ok(tx.commit().await?)
    }

    /// Locks the key of the backlog for longer than the relay waits.
    async fn force_lock_timeout(&self) -> Result<()> {
        until(|| self.new_starts.load(SeqCst) > 0).await?;
        let mut tx = self.store.pool.begin().await?;
        sqlx::query("SELECT FROM queuey_limits WHERE key_text = '0' FOR UPDATE").execute(&mut *tx).await?;
        sleep(Duration::from_secs(1)).await;
        Ok(tx.rollback().await?)
    }

    /// Cancels a held group. Returns the time of that call, and the wait of the next job of its key.
    async fn cancel_import(&self) -> Result<(Duration, Duration)> {
        let Store { pool, tracker, .. } = &self.store;
        let mut tx = pool.begin().await?;
        let rows = (0..100_000).map(|number| Limited(NEW_KEY, 100, noop(number)));
        let group = self.store.on(&mut tx).enqueue_group(Group::new().jobs_from(rows)).await?;
        tx.commit().await?;
        while sqlx::query(IS_DUE).fetch_optional(pool).await?.is_some() {
            sleep(JOB).await;
        }
        let began = Instant::now();
        tracker.cancel_group(group).await?;
        Ok((began.elapsed(), self.wait_of_one_job().await?))
    }

    async fn wait_of_one_job(&self) -> Result<Duration> {
        let starts = self.new_starts.load(SeqCst);
        let mut tx = self.store.pool.begin().await?;
        self.store.on(&mut tx).enqueue(&Limited(NEW_KEY, 0, noop(0))).await?;
        tx.commit().await?;
        let began = Instant::now();
        until(|| self.new_starts.load(SeqCst) > starts).await?;
        Ok(began.elapsed())
    }

    /// Runs a relay and a worker during a measurement.
    async fn run<T>(&self, measure: impl Future<Output = Result<T>>) -> Result<T> {
        let counters = (self.ended.clone(), self.new_starts.clone());
        let limited = FnHandler::<Limited, _>::with(
            counters,
            |(ended, new_starts), Limited(key, ms, _), _| async move {
                new_starts.fetch_add(u64::from(key == NEW_KEY), SeqCst);
                if ms > 0 {
                    sleep(Duration::from_millis(ms)).await;
                }
                ended.fetch_add(1, SeqCst);
                Ok(())
            },
        );
        let worker = self.store.worker_on(queuey::connect(&self.url).await?).close_backend_on_shutdown(true);
        let worker = worker
            .queues(&[Bench::Tracked])
            .allow_missing_handlers()
            .handler(limited)
            .concurrency(SLOTS)
            .build()
            .await?;
        let (handle, running) = (worker.handle(), tokio::spawn(worker.run()));
        let relay = Relay::new(self.store.pool.clone(), self.store.producer.backend().clone()).spawn();
        let result = measure.await;
        relay.stop().await;
        handle.shutdown();
        running.await??;
        result
    }
}

pub(crate) async fn until(condition: impl Fn() -> bool) -> Result<()> {
    let began = Instant::now();
    while !condition() {
        ensure!(began.elapsed() < TIME_LIMIT, "the jobs didn't end");
        sleep(Duration::from_millis(2)).await;
    }
    Ok(())
}

fn peak_memory() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("unknown").trim().to_owned()
}
