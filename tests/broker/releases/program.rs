//! A worker or a producer of an ordered or a limited queue. It runs until its standard input closes, and appends one line per
//! event to a ledger. It logs to its standard error.
//!
//! This file is also compiled against an earlier release, so it uses only the items of that release.

use std::{
    env,
    fs::File,
    io::{self, Write},
    sync::LazyLock,
    time::{Duration, UNIX_EPOCH},
};

use queuey::prelude::*;
use tokio::{runtime::Builder, task::spawn_blocking, time::sleep};

/// Environment variables: the queue, the path of the ledger, and the name of this process.
pub(crate) const QUEUE: &str = "QUEUEY_TEST_QUEUE";
pub(crate) const LEDGER: &str = "QUEUEY_TEST_LEDGER";
pub(crate) const PROCESS: &str = "QUEUEY_TEST_PROCESS";

/// Environment variable that makes the process a producer, with the number of its first job.
pub(crate) const FIRST_JOB: &str = "QUEUEY_TEST_FIRST_JOB";

/// Environment variable with the URL of the database, for the programs that have one.
pub(crate) const DATABASE: &str = "QUEUEY_TEST_STORE";

/// The variable that is 0 before the rename of the queue, 1 while the new queue drains it, and 2 afterwards.
pub(crate) const RENAME_STEPS: &str = "QUEUEY_TEST_RENAME_STEPS";

/// End of the name of a queue that has a shared rate and cancellations in place of shards.
pub(crate) const LIMITED: &str = "limited";

/// Starts per second of that queue.
pub(crate) const RATE: usize = 20;

/// Number of keys. The key of a job is its number modulo this.
pub(crate) const KEYS: u32 = 24;

const RETRY_DELAY: Duration = Duration::from_millis(700);
const DEFERRAL: Duration = Duration::from_millis(1_000);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Shop {
    Orders,
}

impl QueueSet for Shop {
    fn all() -> &'static [Self] {
        &[Shop::Orders]
    }

    fn name(&self) -> &'static str {
        static NAME: LazyLock<String> = LazyLock::new(queue_name);
        &NAME
    }

    fn config(&self) -> QueueConfig {
        config(self.name())
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Shop::Orders.name()).then_some(Shop::Orders)
    }
}

pub(crate) fn config(name: &str) -> QueueConfig {
    if name.ends_with(LIMITED) {
        let rate = format!("{RATE}/s").parse().expect("a rate");
        return QueueConfig::new(name)
            .kind(QueueKind::Classic)
            .rate(rate)
            .rate_over(queuey::queue_settings::RateOver::AllWorkers);
    }
    let config = QueueConfig::new(name).kind(QueueKind::Quorum).shards(8).prefetch(16);
    config.redelivery_limit(20).retry(RetryPolicy::fixed(3, RETRY_DELAY))
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "book", key = key)]
pub(crate) struct Book {
    pub(crate) key: u32,
    pub(crate) number: u32,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "call")]
struct Call {
    is_cancelled: bool,
}

/// Returns the name of the fleet's queue. The tests' own process has no such variable, but its workers ask each linked set.
pub(crate) fn queue_name() -> String {
    env::var(QUEUE).unwrap_or_else(|_| "unused".to_owned())
}

pub(crate) fn variable(name: &str) -> String {
    env::var(name).expect(name)
}

/// Appends the process, the Unix time in microseconds and an event to the ledger, with one write.
pub(crate) fn record(event: &str) {
    static FILE: LazyLock<File> =
        LazyLock::new(|| File::options().append(true).open(variable(LEDGER)).expect("the ledger exists"));
    let micros = UNIX_EPOCH.elapsed().expect("the clock is set").as_micros();
    let line = format!("{} {micros} {event}\n", variable(PROCESS));
    (&*FILE).write_all(line.as_bytes()).expect("the ledger is written");
}

pub(crate) async fn book(Book { number, .. }: Book, ctx: JobContext) -> JobResult {
    let turn = format!("{number} {} {}", ctx.attempt, ctx.deferrals);
    record(&format!("started {turn}"));
    sleep(Duration::from_millis(u64::from(number % 7) * 10)).await;
    // 13 and the number of keys have no common factor, so each key gets each behavior.
    let (event, delay, result) = match (number % 13, ctx.attempt, ctx.deferrals) {
        (0, 1 | 2, _) | (5, 1, 1) => ("failed", RETRY_DELAY, Err(JobError::retryable_msg("as planned"))),
        (5, _, 0) => ("deferred", DEFERRAL, Err(JobError::deferred(DEFERRAL))),
        _ => ("succeeded", Duration::ZERO, Ok(())),
    };
    record(&format!("{event} {turn} {}", delay.as_micros()));
    result
}

async fn call(Call { is_cancelled }: Call, _: JobContext) -> JobResult {
    record(if is_cancelled { "cancelled" } else { "called" });
    Ok(())
}

async fn run() -> queuey::Result<()> {
    let backend = queuey::connect(&variable("AMQP_URL")).await?;
    let closed = spawn_blocking(|| io::read_to_string(io::stdin()));
    let is_limited = Shop::Orders.name().ends_with(LIMITED);
    let Ok(first) = env::var(FIRST_JOB) else {
        let builder = Worker::<Shop>::builder(backend);
        let builder = if is_limited {
            builder.control(true).handler(FnHandler::<Call, _>::new(call))
        } else {
            builder.handler(FnHandler::<Book, _>::new(book))
        };
        let worker = builder.allow_missing_handlers().build().await?;
        return worker.run_until(async { drop(closed.await) }).await.map(drop);
    };
    let producer = Producer::<Shop>::new(backend).await?;
    while is_limited && !closed.is_finished() {
        // The backlog keeps the first job waiting until it is cancelled.
        producer.cancel(producer.enqueue(&Call { is_cancelled: true }).await?).await?;
        let _ = producer.enqueue_many(&[(); RATE / 2].map(|()| Call { is_cancelled: false })).await;
    }
    for number in (first.parse().expect("a number")..).take_while(|_| !closed.is_finished()) {
        producer.enqueue(&Book { key: number % KEYS, number }).await?;
        record(&format!("enqueued {number}"));
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

pub(crate) fn main() {
    tracing_subscriber::fmt().with_ansi(false).with_writer(io::stderr).init();
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let result = runtime.block_on(run());
    // After an error, a thread still waits for the standard input.
    runtime.shutdown_background();
    result.expect("the program runs to its end");
}
