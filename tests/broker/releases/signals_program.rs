//! A worker with a relay, or a client, of jobs that wait for an approval. It has the environment variables and the ledger of
//! `program.rs`.
//!
//! This file is also compiled against an earlier release, so it uses only the items of that release.

use std::{env, io, sync::LazyLock, time::Duration};

use queuey::{BoxError, prelude::*, status::JobFilter};
use queuey_sqlx::{Database, Signals, Store};
use sqlx::Pool;
use tokio::{runtime::Builder, task::spawn_blocking};

use crate::program::{DATABASE, FIRST_JOB, PROCESS, RENAME_STEPS, queue_name, record, variable};

const APPROVAL: &str = "approval";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Shop {
    Work,
}

impl QueueSet for Shop {
    const QUEUE_PREFIX: &'static str = "signals";

    fn all() -> &'static [Self] {
        &[Shop::Work]
    }

    fn name(&self) -> &'static str {
        static NAME: LazyLock<String> = LazyLock::new(|| {
            let [former, new] = queue_names(&queue_name());
            if env::var(RENAME_STEPS).is_ok_and(|steps| steps != "0") { new } else { former }
        });
        &NAME
    }

    fn config(&self) -> QueueConfig {
        let (config, [former, _]) = (QueueConfig::new(self.name()), queue_names(&queue_name()));
        if env::var(RENAME_STEPS).is_ok_and(|steps| steps == "1") { config.drains(former) } else { config }
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Shop::Work.name()).then_some(Shop::Work)
    }
}

/// Returns the names of a fleet's queue before and after its rename.
pub(crate) fn queue_names(fleet: &str) -> [String; 2] {
    ["", ".v2"].map(|suffix| format!("signals.{}{suffix}", fleet.replace('.', "-")))
}

/// The only job of a customer, whose name is also its tag. Its signal is the name of the sender's process.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "refund", signal = String)]
struct Refund {
    customer: String,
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

async fn run<DB: Database>() -> Result<(), BoxError> {
    let pool = Pool::<DB>::connect(&variable(DATABASE)).await?;
    let backend = queuey::connect(&variable("AMQP_URL")).await?;
    if env::var_os(FIRST_JOB).is_none() {
        return work(Store::start(pool, backend).await?).await;
    }
    let store = Store::without_relay(pool, backend).await?;
    while let Some(command) = spawn_blocking(|| io::stdin().lines().next()).await?.transpose()? {
        record(&format!("done {}", run_command(&store, &command).await?));
    }
    Ok(())
}

async fn work<DB: Database>(store: Store<Shop, DB>) -> Result<(), BoxError> {
    let closed = spawn_blocking(|| io::read_to_string(io::stdin()));
    let worker = store.worker().handler(FnHandler::<Refund, _>::new(refund)).build().await?;
    worker.run_until(async { drop(closed.await) }).await?;
    store.stop().await;
    Ok(())
}

async fn refund(Refund { customer }: Refund, ctx: JobContext) -> JobResult {
    let signals = Signals::<Refund>::of(&ctx);
    let sender = signals.wait(APPROVAL, Duration::from_hours(1)).await?;
    record(&format!("approved {customer} by {} in attempt {}", sender.unwrap_or_default(), ctx.attempt));
    Ok(())
}

/// Runs a command, which is a verb and a customer, and returns its result.
async fn run_command<DB: Database>(store: &Store<Shop, DB>, command: &str) -> Result<String, BoxError> {
    let (verb, customer) = command.split_once(' ').ok_or("the command lacks a customer")?;
    if verb == "enqueue" {
        let job = Refund { customer: customer.to_owned() };
        return Ok(store.enqueue_with(&job, EnqueueOptions::now().tag(customer)).await?.to_string());
    }
    let mut page = store.tracker.list::<Refund>(JobFilter::new().tag(customer)).await?;
    let job = page.jobs.pop().ok_or("the customer has no job")?;
    match verb {
        "signal" => {
            let receipt = store.signal::<Refund>(job.id, APPROVAL, &variable(PROCESS)).await?;
            Ok(receipt.has_counted().to_string())
        }
        "state" if job.awaited_signal.is_some() => Ok("asleep".to_owned()),
        "state" => Ok(job.state.as_str().to_owned()),
        _ => Err(format!("unknown command {command}").into()),
    }
}
