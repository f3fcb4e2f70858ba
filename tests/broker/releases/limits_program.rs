//! A worker with a relay, or a client, of limited, tagged and replaced jobs. It has the environment variables and the ledger
//! of `program.rs`.
//!
//! This file is also compiled against an earlier release, so it uses only the items of that release.

use std::{env, fs, io, sync::LazyLock, time::Duration};

use queuey::{BoxError, prelude::*, status::JobFilter};
use queuey_sqlx::{Database, Store, Unique};
use sqlx::Pool;
use tokio::{runtime::Builder, task::spawn_blocking, time::sleep};

use crate::program::{DATABASE, FIRST_JOB, LEDGER, queue_name, record, variable};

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

/// A job of a customer, whose name is also its tag.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "export", concurrency = 1, concurrency_by = customer)]
struct Export {
    customer: String,
}

/// Runs until the ledger opens the customer's jobs. Until then, a customer whose name starts with `refused` pauses its key.
async fn export(Export { customer }: Export, _: JobContext) -> JobResult {
    let is_open =
        || fs::read_to_string(variable(LEDGER)).map(|it| it.contains(&format!("open {customer}\n")));
    if customer.starts_with("refused") && !is_open()? {
        record(&format!("refused {customer}"));
        return Err(JobError::key_limited(Duration::from_hours(1), "the quota is used up"));
    }
    record(&format!("export {customer} began"));
    while !is_open()? {
        sleep(Duration::from_millis(50)).await;
    }
    record(&format!("export {customer} ended"));
    Ok(())
}

async fn work<DB: Database>(store: Store<Shop, DB>) -> Result<(), BoxError> {
    let closed = spawn_blocking(|| io::read_to_string(io::stdin()));
    let worker = store.worker().control(true).handler(FnHandler::<Export, _>::new(export)).build().await?;
    record("built");
    worker.run_until(async { drop(closed.await) }).await?;
    store.stop().await;
    Ok(())
}

async fn run_command<DB: Database>(store: &Store<Shop, DB>, command: &str) -> Result<(), BoxError> {
    let words = Vec::from_iter(command.split(' '));
    let customer = words[1];
    let (job, options) = (Export { customer: customer.to_owned() }, EnqueueOptions::now().tag(customer));
    match words[..] {
        ["enqueue", _, count] => {
            let mut tx = store.pool.begin().await?;
            for _ in 0..count.parse::<u8>()? {
                store.on(&mut tx).enqueue_with(&job, options.clone()).await?;
            }
            tx.commit().await?;
        }
        ["replace", _] => {
            let mut tx = store.pool.begin().await?;
            store.on(&mut tx).enqueue_unique_with(&job, Unique::key(customer).replace(), options).await?;
            tx.commit().await?;
        }
        ["limit", _, limit] => store.tracker.set_concurrency::<Export>(customer, limit.parse().ok()).await?,
        ["resume", _] => assert!(store.resume_key::<Export>(customer).await?, "the key isn't paused"),
        ["cancel", _] => store.producer.cancel_tag(customer).await?,
        ["list", _] => {
            let page = store.tracker.list::<Export>(JobFilter::new().tag(customer)).await?;
            let mut states = Vec::from_iter(page.jobs.iter().map(|job| job.state.as_str()));
            states.sort_unstable();
            record(&format!("listed {}", states.join(" ")));
        }
        _ => return Err(format!("unknown command {command}").into()),
    }
    record("done");
    Ok(())
}

async fn run<DB: Database>() -> Result<(), BoxError> {
    let pool = Pool::<DB>::connect(&variable(DATABASE)).await?;
    let backend = queuey::connect(&variable("AMQP_URL")).await?;
    if env::var_os(FIRST_JOB).is_none() {
        return work(Store::start(pool, backend).await?).await;
    }
    let store = Store::without_relay(pool, backend).await?;
    while let Some(command) = spawn_blocking(|| io::stdin().lines().next()).await?.transpose()? {
        run_command(&store, &command).await?;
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
