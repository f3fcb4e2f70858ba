//! Tests of shutdown with an unresponsive broker: the worker stops in time, reports unfinished jobs and loses
//! none.

use std::time::{Duration, Instant};

use queuey::{RunReport, prelude::*, rabbitmq_settings::BackoffPolicy};
use queuey_broker_tests::{
    Admin, Fault, Frame, Ledger, Node, Proxy, Running, eventually, queue_set, shared_broker, until,
};
use uuid::Uuid;

use crate::fixtures::backend_and_jobs::{SECOND, SLACK, clear, connect};

const LIMIT: Duration = Duration::from_secs(2);

queue_set!(Set { Work: |queue| queue.prefetch(6).retry(RetryPolicy::fixed(3, SECOND)), Idle, Unused });

#[derive(Debug, Clone, Copy, Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
enum Task {
    NeverEnds,
    /// Succeeds when cancelled.
    Succeeds,
    /// Fails when cancelled.
    Fails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Idle, name = "nothing")]
struct Nothing;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Unused, name = "unused")]
struct Unused;

/// Starts a worker with one running and one prefetched job of each kind. Also returns the id of the running
/// `NeverEnds` job.
async fn busy(url: &str, ledger: &Arc<Ledger>) -> (Running, Uuid) {
    let (backend, _) = connect(url, RabbitMqOptions::default()).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let mut jobs = Vec::new();
    for job in [Task::NeverEnds, Task::Succeeds, Task::Fails].repeat(2) {
        jobs.push(producer.enqueue(&job).await.unwrap());
        ledger.enqueued(jobs[jobs.len() - 1]);
    }
    let handler = FnHandler::<Task, _>::with(ledger.clone(), async |ledger, job, ctx: JobContext| {
        ctx.cancelled().await;
        match job {
            Task::NeverEnds => std::future::pending().await,
            Task::Succeeds => {
                ledger.finished(ctx.job_id);
                Ok(())
            }
            Task::Fails => Err(JobError::retryable_msg("stopped")),
        }
    });
    let builder = Worker::<Set>::builder(backend)
        .queues(&[Set::Work])
        .handler(handler)
        .concurrency(3)
        .shutdown_timeout(LIMIT)
        .close_backend_on_shutdown(true);
    let worker = Running::start(builder).await;
    until("three run", || worker.stats().in_flight == 3).await;
    let admin = Admin::new(url);
    eventually("three wait", async || admin.ready(Set::Work.name()).await == 0).await;
    (worker, jobs[0])
}

/// Runs the remaining jobs and deletes the queues.
async fn finish(url: &str, ledger: &Arc<Ledger>) {
    let (backend, _) = connect(url, RabbitMqOptions::default()).await;
    let handler = FnHandler::<Task, _>::with(ledger.clone(), async |ledger, _, ctx: JobContext| {
        ledger.finished(ctx.job_id);
        Ok(())
    });
    let builder = Worker::<Set>::builder(backend.clone()).queues(&[Set::Work]).handler(handler);
    let worker = Running::start(builder).await;
    until("all that was left is run", || ledger.open() == 0).await;
    worker.stop().await;
    // An unconfirmed retry may wait in the hold queue, and would become a seventh job of the next round.
    clear(&backend, &Admin::new(url), &[Set::Work.name()], &[SECOND]).await;
}

/// A broker failure during shutdown.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Trouble {
    TakesNoMessages,
    IsFrozen,
    IsGone,
}

impl Trouble {
    async fn begin(self, node: &Node) {
        match self {
            Trouble::TakesNoMessages => node.memory_alarm(true).await,
            Trouble::IsFrozen => node.pause().await,
            Trouble::IsGone => {
                // The queue was just declared, and must be on disk before the crash.
                node.flush().await;
                node.kill9().await;
            }
        }
    }

    async fn end(self, node: &Node) {
        match self {
            Trouble::TakesNoMessages => node.memory_alarm(false).await,
            Trouble::IsFrozen => node.resume().await,
            Trouble::IsGone => node.restart().await,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_finishes_in_time_during_any_broker_failure() {
    let node = Node::start().await;
    for trouble in [Trouble::TakesNoMessages, Trouble::IsFrozen, Trouble::IsGone] {
        let ledger = Arc::default();
        let (worker, endless) = busy(node.url(), &ledger).await;
        trouble.begin(&node).await;
        let stop = Instant::now();
        let report = worker.stop().await;
        let took = stop.elapsed();
        println!("{trouble:?}: {took:?}, {report:?}");
        assert!(took < LIMIT + SECOND + SLACK, "{trouble:?}: {took:?}");
        assert!(report.aborted.contains(&endless), "{trouble:?}: {report:?}");
        // If the connection was lost before the shutdown, the report covers only the running jobs.
        let in_hand = report.finished + report.returned + report.aborted.len() as u64;
        assert!(in_hand == 6 || trouble == Trouble::IsGone, "{trouble:?}: {report:?}");
        trouble.end(&node).await;
        finish(node.url(), &ledger).await;
    }
}

/// State of an idle worker when the shutdown begins.
#[derive(Debug, Clone, Copy)]
enum Moment {
    Connecting,
    Subscribing,
    /// Waiting between two reconnect attempts.
    Pausing,
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_worker_stops_promptly_in_any_connection_state() {
    let url = shared_broker();
    for moment in [Moment::Connecting, Moment::Subscribing, Moment::Pausing] {
        let proxy = Proxy::start(&url).await;
        let seldom = BackoffPolicy::new(Backoff::Fixed(600 * SECOND));
        let (backend, _) = connect(proxy.url(), RabbitMqOptions::default().reconnect(seldom)).await;
        let handler = FnHandler::<Nothing, _>::new(async |_, _| Ok(()));
        let builder = Worker::<Set>::builder(backend.clone()).queues(&[Set::Idle]).handler(handler);
        let worker = builder.close_backend_on_shutdown(true).build().await.unwrap();
        // Consumers have a connection of their own.
        let consume: Frame = "2>basic.consume#1".parse().unwrap();
        match moment {
            Moment::Connecting => proxy.stall(),
            Moment::Subscribing => proxy.plan(consume, Fault::Stall(600 * SECOND)),
            Moment::Pausing => {}
        }
        let worker = Running::start_built(worker);
        match moment {
            Moment::Connecting => until("it dials", || proxy.connections() == 2).await,
            Moment::Subscribing => until("it has asked", || !proxy.struck().is_empty()).await,
            Moment::Pausing => {
                eventually("it consumes", async || !backend.health().await.consuming.is_empty()).await;
                proxy.refuse_new().await;
                proxy.cut();
                // The first attempt is made at once.
                let attempts = async || backend.health().await.reconnecting.map_or(0, |lost| lost.attempts);
                eventually("it has tried", async || attempts().await > 0).await;
            }
        }
        let stop = Instant::now();
        assert_eq!(worker.stop().await, RunReport::default());
        let took = stop.elapsed();
        println!("{moment:?}: {took:?}");
        assert!(took < SECOND + SLACK, "{moment:?}: {took:?}");
    }
    Admin::new(&url).delete_all(Set::Idle.name(), &[SECOND]).await;
}

/// Before a worker exists, a program shuts down by dropping the pending future.
#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_connect_or_declare_leaks_no_connection() {
    let url = shared_broker();
    let proxy = Proxy::start(&url).await;
    proxy.stall();
    let address = proxy.url().to_owned();
    let connecting = tokio::spawn(async move { RabbitMqBackend::connect(&address).await });
    until("it dials", || proxy.open() == 1).await;
    connecting.abort();
    // A stalled proxy also delays the close of a connection.
    proxy.resume();
    until("nothing is open", || proxy.open() == 0).await;

    let (backend, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
    proxy.plan("2>queue.declare#1".parse().unwrap(), Fault::Stall(5 * SECOND));
    let handler = FnHandler::<Unused, _>::new(async |_, _| Ok(()));
    let builder = Worker::<Set>::builder(backend.clone()).queues(&[Set::Unused]).handler(handler);
    let building = tokio::spawn(builder.build());
    until("it has asked", || !proxy.struck().is_empty()).await;
    building.abort();
    backend.close().await.unwrap();
    until("nothing is open", || proxy.open() == 0).await;
    Admin::new(&url).delete_all(Set::Unused.name(), &[SECOND]).await;
}
