//! Runs thousands of jobs with every outcome while the broker is restarted or killed.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use queuey::{Envelope, Error, job_handling::JobErrorKind, prelude::*};
use queuey_broker_tests::{Admin, Ledger, Node, Running, eventually, is_long, queue_set, until};
use queuey_rabbitmq::topology;
use serde_json::value::to_raw_value;
use tokio::time::timeout;
use uuid::Uuid;

const WAIT: Duration = Duration::from_secs(1);
/// Time without progress after which the test fails.
const PATIENCE: Duration = Duration::from_secs(50);
const PREFETCH: u16 = 100;
const PRODUCERS: usize = 8;

queue_set!(Set {
    Classic: |queue| queue.prefetch(PREFETCH).retry(RetryPolicy::fixed(2, WAIT)),
    Quorum: |queue| queue.kind(QueueKind::Quorum).prefetch(PREFETCH).retry(RetryPolicy::fixed(2, WAIT)),
});

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Classic, name = "task")]
struct Task {
    how: How,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Quorum, name = "safe_task")]
struct SafeTask {
    how: How,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum How {
    Succeeds,
    IsDelayed,
    FailsOnce,
    DefersOnce,
    IsDiscarded,
    IsFatal,
    IsExhausted,
    IsNoTask,
}

impl How {
    /// Returns the behavior of job `number`.
    fn of(number: usize) -> Self {
        match number % 100 {
            0..50 => How::Succeeds,
            50..60 => How::IsDelayed,
            60..72 => How::FailsOnce,
            72..84 => How::DefersOnce,
            84..90 => How::IsDiscarded,
            90..94 => How::IsFatal,
            94..97 => How::IsExhausted,
            _ => How::IsNoTask,
        }
    }

    /// Returns the expected dead-letter cause, or `None` if the job should succeed or be discarded.
    fn cause(self) -> Option<DeadLetterCause> {
        match self {
            How::IsFatal => Some(DeadLetterCause::Fatal),
            How::IsExhausted => Some(DeadLetterCause::Exhausted),
            How::IsNoTask => Some(DeadLetterCause::Decode),
            _ => None,
        }
    }
}

/// Recorded events and intended behavior of all jobs.
#[derive(Clone, Default)]
struct Book {
    ledger: Arc<Ledger>,
    /// Behavior of each job, including jobs whose enqueue failed.
    tasks: Arc<Mutex<HashMap<Uuid, How>>>,
}

impl Book {
    /// Counts the enqueued but unfinished jobs, by behavior.
    fn open(&self) -> BTreeMap<How, usize> {
        let mut open = BTreeMap::new();
        for (job, how) in &*self.tasks.lock().unwrap() {
            if self.ledger.is_enqueued(*job) && !self.ledger.has_ended(*job) {
                *open.entry(*how).or_default() += 1;
            }
        }
        open
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_of_every_kind_finish_across_broker_crashes() {
    run_with_restarts(if is_long() { 8 } else { 2 }, Node::kill9).await;
}

/// Runs the workload while the broker is taken down with `end` and restarted, `ends` times.
async fn run_with_restarts(ends: usize, end: impl AsyncFn(&Node)) {
    let node = Node::start().await;
    let (jobs, start) = (if is_long() { 6_000 } else { 2_000 }, Instant::now());
    let (book, admin) = (Book::default(), Admin::new(node.url()));
    let worker = start_worker(&node, &book).await;
    node.flush().await;
    let (next, enqueued) = (AtomicUsize::new(0), || book.ledger.len());
    let restart = async {
        for number in 1..=ends {
            reach(&node, "more are enqueued", jobs * number / (ends + 1), enqueued, || book.open()).await;
            end(&node).await;
            node.restart().await;
        }
    };
    tokio::join!(restart, enqueue_all(&node, &book, jobs, &next));
    assert_eq!(enqueued(), jobs);
    let open = || (book.open(), worker.stats());
    reach(&node, "all have ended", jobs, || jobs - book.ledger.open(), open).await;
    for queue in Set::all() {
        eventually("no copy waits", || async { is_done(&admin, queue.name()).await }).await;
        eventually("one consumer is back", || async {
            admin.queue(queue.name()).await.is_some_and(|state| state.consumers == 1)
        })
        .await;
    }
    until("nothing is in hand", || worker.stats().in_flight == 0).await;
    let stats = worker.stats();
    worker.stop().await;

    let dead = dead_letters(&admin).await;
    assert_ended_as_they_should(&book, &dead);
    let duplicates = book.ledger.assert_balanced(&[]);
    let (unconfirmed, refused) = book.ledger.errors();
    println!(
        "{jobs} jobs over {ends} ends of the broker in {:.1} s: {} runs, {} retries, {} deferred, {} discarded, dead {:?}, \
         {duplicates} duplicates, {unconfirmed} enqueues unconfirmed, {refused} refused, {} settlements failed",
        start.elapsed().as_secs_f64(),
        book.ledger.runs(),
        stats.retried,
        stats.deferred,
        stats.discarded,
        stats.dead,
        stats.settle_failures,
    );
    let in_flight = Set::all().len() * usize::from(PREFETCH) + PRODUCERS;
    assert!(
        duplicates <= ends * in_flight,
        "{duplicates} duplicates of {ends} restarts with {in_flight} in flight"
    );
}

async fn start_worker(node: &Node, book: &Book) -> Running {
    let dead = book.ledger.clone();
    let hook = FnDeadLetterHook::new(move |letter: DeadLetter| {
        dead.dead(letter.envelope.job_id);
        std::future::ready(())
    });
    let backend =
        Arc::new(RabbitMqBackend::with_options(node.url(), RabbitMqOptions::default()).await.unwrap());
    let builder = Worker::<Set>::builder(backend)
        .handler(FnHandler::<Task, _>::with(book.clone(), async |book, task: Task, ctx| {
            run(&book, task.how, &ctx)
        }))
        .handler(FnHandler::<SafeTask, _>::with(book.clone(), async |book, task: SafeTask, ctx| {
            run(&book, task.how, &ctx)
        }));
    Running::start(builder.on_dead_letter(hook).concurrency(50)).await
}

fn run(book: &Book, how: How, ctx: &JobContext) -> JobResult {
    book.ledger.began(ctx);
    let result = match how {
        How::FailsOnce if ctx.attempt == 1 => Err(JobError::retryable_msg("once")),
        How::DefersOnce if ctx.deferrals == 0 => Err(JobError::deferred(WAIT)),
        How::IsExhausted => Err(JobError::retryable_msg("always")),
        How::IsFatal => Err(JobError::fatal_msg("at once")),
        How::IsDiscarded => Err(JobError::discard_msg("not worth it")),
        _ => Ok(()),
    };
    match result.as_ref().map_err(JobError::kind) {
        Ok(()) | Err(JobErrorKind::Discard) => book.ledger.finished(ctx.job_id),
        Err(JobErrorKind::Fatal) => {}
        Err(_) => book.ledger.waits(ctx, WAIT),
    }
    result
}

async fn enqueue_all(node: &Node, book: &Book, jobs: usize, next: &AtomicUsize) {
    // The timeout is shorter than a restart, so that some enqueues fail.
    let options = RabbitMqOptions::default().publish_timeout(WAIT * 2);
    let backend = Arc::new(RabbitMqBackend::with_options(node.url(), options).await.unwrap());
    let producer = Producer::<Set>::new(backend).await.unwrap();
    let enqueue_some = async || {
        while let number = next.fetch_add(1, Ordering::Relaxed)
            && number < jobs
        {
            while enqueue(&producer, book, number).await.is_err() {}
        }
    };
    join_all((0..PRODUCERS).map(|_| enqueue_some())).await;
}

/// Enqueues a job under a new id, so that a failed attempt is distinguishable from its retry.
async fn enqueue(producer: &Producer<Set>, book: &Book, number: usize) -> Result<(), Error> {
    let (job, how, is_safe) = (Uuid::now_v7(), How::of(number), number % 2 == 1);
    book.tasks.lock().unwrap().insert(job, how);
    let options = match how {
        How::IsDelayed => {
            book.ledger.delayed(job, WAIT);
            EnqueueOptions::after(WAIT)
        }
        _ => EnqueueOptions::now(),
    };
    let options = options.job_id(job);
    let enqueued = match (how, is_safe) {
        (How::IsNoTask, _) => producer.backend().publish(&no_task(job, is_safe), None).await,
        (_, false) => producer.enqueue_with(&Task { how }, options).await.map(drop),
        (_, true) => producer.enqueue_with(&SafeTask { how }, options).await.map(drop),
    };
    match &enqueued {
        Ok(()) => book.ledger.enqueued(job),
        Err(error) => book.ledger.not_enqueued(job, error),
    }
    enqueued
}

/// Returns an envelope whose payload cannot be decoded, for the quorum queue if `is_safe`.
fn no_task(job: Uuid, is_safe: bool) -> Envelope {
    let (name, queue) = if is_safe { (SafeTask::NAME, Set::Quorum) } else { (Task::NAME, Set::Classic) };
    let mut envelope = Envelope::raw(name, queue.name(), to_raw_value("no task").unwrap());
    envelope.job_id = job;
    envelope
}

/// Waits until `count` reaches `goal`. If progress stops, panics with `stuck()` and the state of the queues.
async fn reach<T: fmt::Debug>(
    node: &Node,
    what: &str,
    goal: usize,
    count: impl Fn() -> usize,
    stuck: impl Fn() -> T,
) {
    while let reached = count()
        && reached < goal
    {
        let goes_on = until(what, || count() != reached);
        if timeout(PATIENCE, goes_on).await.is_err() {
            let queues = ["list_queues", "name", "messages_ready", "messages_unacknowledged", "consumers"];
            let queues = node.ctl(&queues).await;
            panic!("{what}: {reached} of {goal}, and nothing goes on: {:?}\n{queues}", stuck());
        }
    }
}

/// Returns true if the queue and its lowest delay level have no ready messages.
async fn is_done(admin: &Admin, queue: &str) -> bool {
    admin.ready(&topology::delay_level_name(queue, 0)).await == 0 && admin.ready(queue).await == 0
}

/// Removes all dead letters and returns their causes by job id.
async fn dead_letters(admin: &Admin) -> HashMap<Uuid, String> {
    let mut dead = HashMap::new();
    for queue in Set::all() {
        dead.extend(admin.take_dead_letters(queue.name()).await);
    }
    dead
}

/// Asserts that exactly the expected jobs are dead letters, with the expected causes.
fn assert_ended_as_they_should(book: &Book, dead: &HashMap<Uuid, String>) {
    let tasks = book.tasks.lock().unwrap();
    let mut wrong = BTreeMap::new();
    for (job, how) in &*tasks {
        let (expected, found) = (how.cause().map(DeadLetterCause::as_str), dead.get(job).map(String::as_str));
        // A job whose enqueue failed may be absent.
        let is_there = found.is_some() || book.ledger.is_enqueued(*job);
        if is_there && expected != found {
            wrong.insert(*job, (*how, found));
        }
    }
    assert!(wrong.is_empty(), "{} jobs ended otherwise: {wrong:?}", wrong.len());
}

mod extra {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn jobs_of_every_kind_finish_across_a_broker_restart() {
        run_with_restarts(1, Node::stop).await;
    }
}
