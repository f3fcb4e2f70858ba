//! The next version of `limits_program.rs`, whose job waits for an approval. Only this checkout compiles it.

use std::{env, io, sync::LazyLock, time::Duration};

use queuey::{BoxError, prelude::*, status::JobFilter};
use queuey_sqlx::{Database, Relay, Signals, Store};
use sqlx::Pool;
use tokio::{runtime::Builder, task::spawn_blocking};

use crate::program::{DATABASE, FIRST_JOB, queue_name, record, variable};

/// The customer whose service refuses each call.
pub(crate) const REFUSED: &str = "refused";

const APPROVAL: &str = "approval";
const HOUR: Duration = Duration::from_hours(1);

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
        QueueConfig::production(self.name())
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Shop::Work.name()).then_some(Shop::Work)
    }
}

/// A job of a customer, whose name is also its tag and its signal.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "export", concurrency = 1, concurrency_by = customer, signal = String)]
struct Export {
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
        run_command(&store, &command).await?;
        record("done");
    }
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

async fn export(Export { customer }: Export, ctx: JobContext) -> JobResult {
    if customer == REFUSED {
        record(REFUSED);
        return Err(JobError::key_limited(HOUR, "the quota is used up"));
    }
    let signal = Signals::<Export>::of(&ctx).wait(APPROVAL, HOUR).await?;
    record(&format!("approved {customer} by {} in attempt {}", signal.unwrap_or_default(), ctx.attempt));
    Ok(())
}

async fn run_command<DB: Database>(store: &Store<Shop, DB>, command: &str) -> Result<(), BoxError> {
    let (verb, customer) = command.split_once(' ').unwrap_or((command, ""));
    let list = async || store.tracker.list::<Export>(JobFilter::new().tag(customer)).await;
    match verb {
        "enqueue" => {
            let job = Export { customer: customer.to_owned() };
            store.enqueue_with(&job, EnqueueOptions::now().tag(customer)).await?;
        }
        "signal" => {
            let id = list().await?.jobs[0].id;
            let receipt = store.signal::<Export>(id, APPROVAL, &customer.to_owned()).await?;
            record(&format!("signalled {id}"));
            record(&format!("receipt {receipt:?}"));
        }
        "publish" => {
            let count = Relay::new(store.pool.clone(), store.producer.backend().clone()).run_once().await?;
            record(&format!("published {count}"));
        }
        "list" => {
            let jobs = list().await?.jobs;
            let states =
                jobs.iter().map(|job| job.awaited_signal.as_ref().map_or(job.state.as_str(), |_| "asleep"));
            record(&format!("listed {}", Vec::from_iter(states).join(" ")));
        }
        _ => return Err(format!("unknown command {command}").into()),
    }
    Ok(())
}
