//! A worker of events, tracked jobs or a schedule, or a client that enqueues and reads tracked jobs.
//! It has the environment variables and the ledger of `program.rs`. The end of the queue's name selects the feature.
//!
//! This file is also compiled against an earlier release, so it uses only the items of that release.

use std::{
    env, fs, io,
    sync::LazyLock,
    time::{Duration, SystemTime},
};

use queuey::{BoxError, prelude::*};
use queuey_sqlx::{Database, Group, Progress, Store};
use sqlx::Pool;
use tokio::{runtime::Builder, task::spawn_blocking};

use crate::program::{Book, DATABASE, FIRST_JOB, LEDGER, PROCESS, book, queue_name, record, variable};

/// Ends of the names of the queues. The first two are also the names of their jobs.
pub(crate) const KEYED_EVENTS: &str = "order";
pub(crate) const EVENTS: &str = "visit";
pub(crate) const TRACKED: &str = "report";
pub(crate) const SCHEDULED: &str = "sweep";

/// Delay of a delayed job and of a retry, and the `expires_after` of a job that expires.
pub(crate) const DELAY: Duration = Duration::from_secs(1);

const READ_TIMEOUT: Duration = Duration::from_secs(100);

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
        if self.name().ends_with(KEYED_EVENTS) {
            return crate::program::config(self.name());
        }
        QueueConfig::new(self.name()).kind(QueueKind::Quorum).prefetch(16).retry(RetryPolicy::fixed(3, DELAY))
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Shop::Work.name()).then_some(Shop::Work)
    }
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "order", key = key)]
#[job(on(exchange = "test.releases.order", key = "created", declare = "topic"))]
struct Order {
    key: u32,
    number: u32,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "visit")]
#[job(on(exchange = "test.releases.visit", key = "created", declare = "topic"))]
struct Visit {
    key: u32,
    number: u32,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "report", answer = String, tracked)]
enum Report {
    /// A job that saves a cursor and fails. Its retry returns the cursor.
    Retry,
    /// A job that fails in each attempt.
    Fail,
    /// A job that returns `early` before this time, and otherwise `due`.
    NotBefore(SystemTime),
    /// A job that saves its release and runs until the shutdown. Its next run returns both releases.
    Resume,
}

/// The follow-up of a group.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "summary")]
struct Summary;

#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Shop::Work, name = "sweep")]
#[job(every = "1s", overlap = false)]
struct Sweep;

async fn order(Order { key, number }: Order, ctx: JobContext) -> JobResult {
    book(Book { key, number }, ctx).await
}

async fn visit(Visit { number, .. }: Visit, _: JobContext) -> JobResult {
    record(&format!("handled {number}"));
    Ok(())
}

async fn report(job: Report, ctx: JobContext) -> Result<String, JobError> {
    let (progress, release) = (Progress::of(&ctx), variable(PROCESS)[..3].to_owned());
    record("ran");
    match (job, progress.cursor::<String>()?) {
        (Report::Retry, _) if ctx.attempt == 1 => {
            progress.save("saved").await?;
            Err(JobError::retryable_msg("as planned"))
        }
        (Report::Retry, cursor) => {
            progress.set(2, 2);
            Ok(cursor.unwrap_or_default())
        }
        (Report::Fail, _) => Err(JobError::retryable_msg("as planned")),
        (Report::NotBefore(due), _) => Ok(if SystemTime::now() < due { "early" } else { "due" }.to_owned()),
        (Report::Resume, Some(first)) => {
            record("resumed");
            Ok(format!("{first}-{release}"))
        }
        (Report::Resume, None) => {
            progress.save(&release).await?;
            record("saved");
            ctx.cancelled().await;
            Err(JobError::requeue())
        }
    }
}

async fn summarize<DB: Database>(store: Store<Shop, DB>, _: Summary, ctx: JobContext) -> JobResult {
    let group = ctx.group().expect("a follow-up has a group");
    let (mut answers, mut line) = (store.tracker.answers::<Report>(group), format!("followed {group}"));
    while let Some((_, answer)) = answers.next().await? {
        line = format!("{line} {answer}");
    }
    record(&line);
    Ok(())
}

/// Holds the schedule's lock until the shutdown.
async fn sweep(_: Sweep, ctx: JobContext) -> JobResult {
    record("began");
    ctx.cancelled().await;
    record("ended");
    Ok(())
}

async fn work<DB: Database>() -> Result<(), BoxError> {
    let backend = queuey::connect(&variable("AMQP_URL")).await?;
    let closed = spawn_blocking(|| io::read_to_string(io::stdin()));
    let (builder, mut store) = (Worker::<Shop>::builder(backend.clone()), None);
    let builder = match Shop::Work.name().rsplit('.').next() {
        Some(KEYED_EVENTS) => builder.handler(FnHandler::<Order, _>::new(order)),
        Some(EVENTS) => builder.handler(FnHandler::<Visit, _>::new(visit)),
        Some(SCHEDULED) => builder.handler(FnHandler::<Sweep, _>::new(sweep)),
        _ => {
            let pool = Pool::<DB>::connect(&variable(DATABASE)).await?;
            let store = store.insert(Store::<Shop, _>::start(pool, backend).await?);
            let builder = store.worker().handler(FnHandler::<Report, _>::answering(report));
            builder.handler(FnHandler::<Summary, _>::with(store.clone(), summarize))
        }
    };
    let builder = builder.allow_missing_handlers().concurrency(16);
    builder.build().await?.run_until(async { drop(closed.await) }).await?;
    if let Some(store) = store {
        store.stop().await;
    }
    Ok(())
}

/// Runs each line of the standard input as a command: `read`, or a kind of job to enqueue.
async fn serve_commands<DB: Database>() -> Result<(), BoxError> {
    let pool = Pool::<DB>::connect(&variable(DATABASE)).await?;
    let store = Store::without_relay(pool, queuey::connect(&variable("AMQP_URL")).await?).await?;
    while let Some(command) = spawn_blocking(|| io::stdin().lines().next()).await?.transpose()? {
        match command.as_str() {
            "read" => read_statuses(&store).await?,
            kind => record(&format!("enqueued {kind} {}", enqueue(&store, kind).await?)),
        }
        record("done");
    }
    Ok(())
}

/// Returns the id of the job or of the group.
async fn enqueue<DB: Database>(store: &Store<Shop, DB>, kind: &str) -> Result<String, BoxError> {
    // A saved due time has whole milliseconds.
    let delayed = Report::NotBefore(SystemTime::now() + DELAY - Duration::from_millis(2));
    let (job, options) = match kind {
        "group" => {
            let mut tx = store.pool.begin().await?;
            let group = Group::of(&[Report::Retry, Report::Retry]).then(&Summary);
            let id = store.on(&mut tx).enqueue_group(group).await?;
            tx.commit().await?;
            return Ok(id.to_string());
        }
        "retry" => (Report::Retry, EnqueueOptions::now()),
        "fail" => (Report::Fail, EnqueueOptions::now()),
        "delay" => (delayed, EnqueueOptions::after(DELAY).expires_after(DELAY * 3_600)),
        "expire" => (delayed, EnqueueOptions::after(DELAY).expires_after(DELAY)),
        _ => (Report::Resume, EnqueueOptions::now()),
    };
    Ok(store.producer.enqueue_with(&job, options).await?.to_string())
}

/// Waits for the end of each job and group of the ledger, and records its status.
async fn read_statuses<DB: Database>(store: &Store<Shop, DB>) -> Result<(), BoxError> {
    for line in fs::read_to_string(variable(LEDGER))?.lines() {
        let [_, _, "enqueued", kind, id] = Vec::from_iter(line.split(' '))[..] else { continue };
        let status = if kind == "group" {
            let group = store.tracker.wait_group(id.parse()?, READ_TIMEOUT).await?.ok_or("no group")?;
            format!("{} {}/{}", group.state, group.succeeded, group.total)
        } else {
            let job = store.tracker.wait::<Report>(id.parse()?, READ_TIMEOUT).await?.ok_or("no status")?;
            let failed = Vec::from_iter(job.errors.iter().map(|error| error.attempt));
            let progress = job.progress.map(|progress| progress.done);
            format!("{} {:?} {progress:?} {failed:?}", job.state.as_str(), job.answer)
        };
        record(&format!("read {id} {status}"));
    }
    Ok(())
}

async fn run<DB: Database>() -> Result<(), BoxError> {
    if env::var_os(FIRST_JOB).is_some() { serve_commands::<DB>().await } else { work::<DB>().await }
}

pub(crate) fn main() {
    tracing_subscriber::fmt().with_ansi(false).with_writer(io::stderr).init();
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let result = match env::var(DATABASE).unwrap_or_default().split(':').next() {
        Some("sqlite") => runtime.block_on(run::<sqlx::Sqlite>()),
        Some("mysql") => runtime.block_on(run::<sqlx::MySql>()),
        _ => runtime.block_on(run::<sqlx::Postgres>()),
    };
    // After an error, a thread still waits for the standard input.
    runtime.shutdown_background();
    result.expect("the program runs to its end");
}
