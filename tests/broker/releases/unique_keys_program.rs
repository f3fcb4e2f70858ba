//! A worker with a relay, or a client, of unique jobs and of a limited schedule. It has the environment variables and the
//! ledger of `program.rs`.
//!
//! This file is also compiled against an earlier release, so it uses only the items of that release.

use std::{env, fs, io, sync::LazyLock, time::Duration};

use queuey::{BoxError, prelude::*, status::JobFilter};
use queuey_sqlx::{Database, Store, Unique, UniqueJob};
use sqlx::{Pool, Transaction};
use tokio::{runtime::Builder, task::spawn_blocking, time::sleep};

use crate::program::{DATABASE, FIRST_JOB, LEDGER, queue_name, record, variable};

/// The delay level of the retries and deferrals that outlast a test.
pub(crate) const DELAY_LEVEL: u8 = 10;

const DELAY: Duration = Duration::from_secs(1 << DELAY_LEVEL);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Shop {
    Work,
}

impl QueueSet for Shop {
    fn all() -> &'static [Self] {
        &[Shop::Work]
    }

    fn name(&self) -> &'static str {
        static NAME: LazyLock<String> = LazyLock::new(queue_name);
        &NAME
    }

    fn config(&self) -> QueueConfig {
        QueueConfig::new(self.name())
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Shop::Work.name()).then_some(Shop::Work)
    }
}

/// A job whose unique key is also its tag. The key selects its behavior.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "reindex", tracked)]
struct Reindex {
    key: String,
}

/// A job without a status, whose key lasts until its end.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "rebuild", unique)]
struct Rebuild;

/// A schedule whose runs are held, because the workers set its concurrency to zero.
#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Shop::Work, name = "sweep", concurrency = 1)]
#[job(every = "1s", overlap = false)]
struct Sweep;

async fn reindex(Reindex { key }: Reindex, ctx: JobContext) -> JobResult {
    record(&format!("ran {key}"));
    while key == "slow" && !fs::read_to_string(variable(LEDGER))?.contains(&format!("open {key}\n")) {
        sleep(Duration::from_millis(50)).await;
    }
    match key.as_str() {
        "slow" if ctx.attempt == 1 => Err(JobError::retry_after(Duration::from_secs(1), "as planned")),
        "failing" => Err(JobError::retry_after(DELAY, "as planned")),
        "deferring" => Err(JobError::deferred_msg(DELAY, "the index is closed")),
        _ => Ok(()),
    }
}

async fn work<DB: Database>(store: Store<Shop, DB>) -> Result<(), BoxError> {
    let closed = spawn_blocking(|| io::read_to_string(io::stdin()));
    store.tracker.set_concurrency::<Sweep>("", Some(0)).await?;
    let builder = store.worker().handler(FnHandler::<Reindex, _>::new(reindex));
    let builder = builder.handler(FnHandler::<Rebuild, _>::new(async |_, _| {
        record("ran rebuild");
        Ok(())
    }));
    let worker = builder.handler(FnHandler::<Sweep, _>::new(async |_, _| Ok(()))).build().await?;
    worker.run_until(async { drop(closed.await) }).await?;
    store.stop().await;
    Ok(())
}

struct Client<DB: Database> {
    store: Store<Shop, DB>,
    /// The transaction between the commands `begin` and `commit`.
    open: Option<Transaction<'static, DB>>,
}

impl<DB: Database> Client<DB> {
    /// Runs a command, and returns its result.
    async fn run(&mut self, command: &str) -> Result<String, BoxError> {
        match Vec::from_iter(command.split(' '))[..] {
            ["begin"] => self.open = Some(self.store.pool.begin().await?),
            ["commit"] => self.open.take().ok_or("no transaction")?.commit().await?,
            ["change", key, priority] => {
                let options = EnqueueOptions::now().priority(priority.parse()?);
                return self.enqueue(key, Unique::key(key).until_started(), options).await;
            }
            [verb @ ("collect" | "soon"), key] => {
                let delay = if verb == "soon" { Duration::from_millis(1) } else { DELAY };
                return self
                    .enqueue(key, Unique::key(key).until_started(), EnqueueOptions::after(delay))
                    .await;
            }
            ["replace", key] => {
                return self.enqueue(key, Unique::key(key).replace_retries(), EnqueueOptions::now()).await;
            }
            ["export", key] => return self.enqueue(key, Unique::key(key), EnqueueOptions::now()).await,
            ["rebuild"] => {
                let tx = self.open.as_mut().ok_or("no transaction")?;
                return Ok(self.store.on(tx).enqueue(&Rebuild).await?.to_string());
            }
            ["list", key] => return self.list::<Reindex>(JobFilter::new().tag(key)).await,
            ["sweeps", state] => {
                return self.list::<Sweep>(JobFilter::new().state(state.parse()?).limit(1_000)).await;
            }
            ["reason", key] => {
                let page = self.store.tracker.list::<Reindex>(JobFilter::new().tag(key)).await?;
                return Ok(page.jobs.into_iter().filter_map(|job| job.wait_reason).collect());
            }
            _ => return Err(format!("unknown command {command}").into()),
        }
        Ok(String::new())
    }

    async fn enqueue(
        &mut self,
        key: &str,
        unique: Unique,
        options: EnqueueOptions,
    ) -> Result<String, BoxError> {
        let job = Reindex { key: key.to_owned() };
        let options = options.tag(key);
        let enqueued = match &mut self.open {
            Some(tx) => self.store.on(tx).enqueue_unique_with(&job, unique, options).await?,
            None => {
                let mut tx = self.store.pool.begin().await?;
                let enqueued = self.store.on(&mut tx).enqueue_unique_with(&job, unique, options).await?;
                tx.commit().await?;
                enqueued
            }
        };
        Ok(if matches!(enqueued, UniqueJob::Exists(_)) { "exists" } else { "enqueued" }.to_owned())
    }

    /// Returns the states of the selected jobs, in alphabetical order.
    async fn list<J: queuey::status::Tracked>(&self, filter: JobFilter) -> Result<String, BoxError> {
        let page = self.store.tracker.list::<J>(filter).await?;
        let mut states = Vec::from_iter(page.jobs.iter().map(|job| job.state.as_str()));
        states.sort_unstable();
        Ok(states.join(" "))
    }
}

async fn run<DB: Database>() -> Result<(), BoxError> {
    let pool = Pool::<DB>::connect(&variable(DATABASE)).await?;
    let backend = queuey::connect(&variable("AMQP_URL")).await?;
    if env::var_os(FIRST_JOB).is_none() {
        return work(Store::start(pool, backend).await?).await;
    }
    let mut client = Client { store: Store::without_relay(pool, backend).await?, open: None };
    while let Some(command) = spawn_blocking(|| io::stdin().lines().next()).await?.transpose()? {
        record(&format!("done {}", client.run(&command).await?));
    }
    Ok(())
}

pub(crate) fn main() {
    tracing_subscriber::fmt().with_ansi(false).with_writer(io::stderr).init();
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let result = match variable(DATABASE).split(':').next() {
        Some("sqlite") => runtime.block_on(run::<sqlx::Sqlite>()),
        Some("mysql") => runtime.block_on(run::<sqlx::MySql>()),
        _ => runtime.block_on(run::<sqlx::Postgres>()),
    };
    // After an error, a thread still waits for the standard input.
    runtime.shutdown_background();
    result.expect("the program runs to its end");
}
