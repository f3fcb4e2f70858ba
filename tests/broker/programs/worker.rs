//! A worker or producer process, for tests that kill it. It prints one line per event, because output
//! survives a crash.
//!
//! `worker ADDRESS QUEUE work` runs jobs until it gets a signal. `worker ADDRESS QUEUE enqueue JOBS` enqueues
//! jobs and exits immediately.
//! `worker ADDRESS QUEUE batch SIZE` runs the jobs in batches.
//! `worker ADDRESS QUEUE chain CHAINS` enqueues chains of five jobs.
//!
//! With `QUORUM_LIMIT` in the environment, the program uses a quorum queue with that
//! redelivery limit. With `DEFAULTS_LIMIT`, it uses the defaults with that limit, and waits only a moment
//! for a batch to fill. With `WAIT_FOR_BROKER`, it uses `retry_first_connect`.

use std::{
    env,
    sync::LazyLock,
    time::{Duration, UNIX_EPOCH},
};

use futures_util::{StreamExt, stream};
use queuey::{Chain, FnBatchHandler, prelude::*};
use queuey_tests::simple_queue;

/// One queue, named by an argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Mine {
    Only,
}

static NAME: LazyLock<String> = LazyLock::new(|| argument(2));
static QUORUM_LIMIT: LazyLock<Option<u32>> = LazyLock::new(|| number_in("QUORUM_LIMIT"));
static DEFAULTS_LIMIT: LazyLock<Option<u32>> = LazyLock::new(|| number_in("DEFAULTS_LIMIT"));

impl QueueSet for Mine {
    fn all() -> &'static [Self] {
        &[Self::Only]
    }

    fn name(&self) -> &'static str {
        &NAME
    }

    fn config(&self) -> QueueConfig {
        if let Some(limit) = *DEFAULTS_LIMIT {
            return QueueConfig::new(self.name()).redelivery_limit(limit);
        }
        let config = simple_queue(self.name()).prefetch(20);
        match *QUORUM_LIMIT {
            Some(limit) => config.kind(QueueKind::Quorum).redelivery_limit(limit),
            None => config.redelivery_limit(4),
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Self::Only.name()).then_some(Self::Only)
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize, Job)]
#[job(queue = Mine::Only, name = "task", retry(max_attempts = 3, backoff = "fixed", delay = "1s"))]
enum Task {
    Succeeds,
    FailsOnce,
    /// Succeeds after this many milliseconds.
    IsSlow(u64),
    /// Aborts the process.
    Aborts,
    /// Prints the time, and succeeds.
    IsTimed,
    IsFatal,
}

fn argument(at: usize) -> String {
    env::args().nth(at).unwrap_or_else(|| panic!("argument {at} is missing"))
}

fn number_in(variable: &str) -> Option<u32> {
    env::var(variable).ok().map(|number| number.parse().expect("a number"))
}

#[tokio::main]
async fn main() -> queuey::Result<()> {
    let options = RabbitMqOptions::default().retry_first_connect(env::var_os("WAIT_FOR_BROKER").is_some());
    let backend = Arc::new(RabbitMqBackend::with_options(&argument(1), options).await?);
    match argument(3).as_str() {
        "work" => work(backend).await,
        "batch" => batch(backend, argument(4).parse().expect("a size")).await,
        "chain" => chain(backend, argument(4).parse().expect("a number of chains")).await,
        "enqueue" => enqueue(backend, argument(4).parse().expect("a number of jobs")).await,
        other => panic!("nothing is called {other}"),
    }
}

async fn work(backend: Arc<dyn Backend>) -> queuey::Result<()> {
    let handler = FnHandler::<Task, _>::new(async |job, ctx: JobContext| {
        println!("began {}", ctx.job_id);
        match job {
            Task::FailsOnce if ctx.attempt == 1 => return Err(JobError::retryable_msg("at first")),
            Task::IsSlow(ms) => tokio::time::sleep(Duration::from_millis(ms)).await,
            Task::IsTimed => println!("at {} {}", ctx.job_id, UNIX_EPOCH.elapsed()?.as_nanos()),
            Task::IsFatal => return Err(JobError::fatal_msg("on purpose")),
            Task::Aborts => std::process::abort(),
            Task::Succeeds | Task::FailsOnce => {}
        }
        println!("finished {}", ctx.job_id);
        Ok(())
    });
    let worker = Worker::<Mine>::builder(backend).handler(handler).build().await?;
    println!("runs");
    let report = worker.run_until_signal().await?;
    println!("left {}", report.aborted.len());
    Ok(())
}

async fn batch(backend: Arc<dyn Backend>, size: usize) -> queuey::Result<()> {
    let handler = FnBatchHandler::<Task, _>::new(size, async |jobs| {
        let print =
            |event: &str| (0..jobs.len()).for_each(|at| println!("{event} {}", jobs.context(at).job_id));
        print("began");
        if jobs.contains(&Task::Aborts) {
            std::process::abort();
        }
        print("finished");
        Ok(())
    });
    let within = Duration::from_millis(if DEFAULTS_LIMIT.is_some() { 200 } else { 60_000 });
    let worker = Worker::<Mine>::builder(backend).batch_handler(handler.within(within));
    worker.build().await?.run_until_signal().await.map(drop)
}

async fn chain(backend: Arc<dyn Backend>, chains: usize) -> queuey::Result<()> {
    let (producer, step) = (Producer::<Mine>::new(backend).await?, &Task::IsTimed);
    let enqueue = |number| {
        let third = if number % 50 == 7 { &Task::IsFatal } else { step };
        Chain::of(step).then(step).then(third).then(step).then(step).enqueue(&producer)
    };
    let mut enqueued = stream::iter(0..chains).map(enqueue).buffer_unordered(100);
    while let Some(ids) = enqueued.next().await {
        println!("{}", serde_json::json!(ids?));
    }
    Ok(())
}

async fn enqueue(backend: Arc<dyn Backend>, jobs: usize) -> queuey::Result<()> {
    let producer = Producer::<Mine>::new(backend).await?;
    for _ in 0..jobs {
        println!("enqueued {}", producer.enqueue(&Task::Succeeds).await?);
    }
    // Deliberately exit without closing the backend.
    std::process::exit(0);
}
