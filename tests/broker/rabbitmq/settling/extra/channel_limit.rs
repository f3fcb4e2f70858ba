//! A running worker on a broker that allows no further channel.

use std::time::Duration;

use queuey::{RetryPolicy, prelude::*, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, Ledger, Node, Proxy, Running, eventually, queue_set, until};
use queuey_core::{cancel::cancel_stream_names, control::control_name};
use tokio::{sync::watch, time::sleep};
use uuid::Uuid;

use crate::fixtures::backend_and_jobs::{SECOND, connect};

const SLOTS: usize = 8;
const JOBS: usize = 40;

/// Time after which a worker has made each of its periodic probes, and its connections are no longer new.
const SETTLING_TIME: Duration = Duration::from_secs(11);

queue_set!(Set {
    Long: |queue| queue
        .kind(QueueKind::Quorum)
        .prefetch(1)
        .auto_prefetch()
        .retry(RetryPolicy::fixed(2, SECOND)),
    Paused,
});

#[derive(Serialize, Deserialize)]
struct Task(usize);

impl Job for Task {
    type Queue = Set;
    const NAME: &'static str = "task";
    const QUEUE: Set = Set::Long;
}

#[derive(Serialize, Deserialize)]
struct Other;

impl Job for Other {
    type Queue = Set;
    const NAME: &'static str = "other";
    const QUEUE: Set = Set::Paused;
}

#[tokio::test(flavor = "multi_thread")]
async fn at_the_channel_limit_jobs_continue_and_run_once() {
    let node = Node::start().await;
    node.ctl(&["add_user", "limited", "limited"]).await;
    node.ctl(&["set_permissions", "limited", ".*", ".*", ".*"]).await;
    let proxy = Proxy::start(&node.url().replace("guest:guest", "limited:limited")).await;
    let admin = Admin::new(node.url());
    let ledger = Arc::new(Ledger::default());
    let (is_open, gate) = watch::channel(false);
    let task =
        FnHandler::with((ledger.clone(), gate), async |(ledger, mut gate), job: Task, ctx: JobContext| {
            ledger.started(ctx.job_id);
            gate.wait_for(|is_open| *is_open).await.unwrap();
            // The first job is retried once, and then becomes a dead letter.
            if job.0 == 0 { Err(std::io::Error::other("broken").into()) } else { Ok(()) }
        });
    let other = FnHandler::with((), async |(), _: Other, _: JobContext| Ok(()));
    let (backend, events) = connect(proxy.url(), RabbitMqOptions::default()).await;
    // One slot stays free for the other queue. The prefetch begins at half of the slots, and must grow.
    let builder = Worker::<Set>::builder(backend.clone()).handler(task).handler(other).concurrency(SLOTS + 1);
    let worker = builder.control(true).close_backend_on_shutdown(true).build().await.unwrap();
    let handle = worker.handle();
    let worker = Running::start_built(worker);
    until("the worker is ready", || handle.health().ready).await;
    handle.pause(Set::Paused).unwrap();
    let (unlimited, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let producer = Producer::<Set>::new_undeclared(unlimited.clone());

    node.ctl(&["set_user_limits", "limited", r#"{"max-channels": 0}"#]).await;
    let consumes = || proxy.frames().iter().filter(|frame| frame.name == "basic.consume").count();
    let before = consumes();
    producer.try_enqueue_many(&Vec::from_iter((0..JOBS).map(Task))).await.unwrap();
    until("all slots are busy", || ledger.runs() >= SLOTS || events.lost() > 0).await;
    sleep(SETTLING_TIME).await;
    assert_eq!((events.lost(), ledger.runs()), (0, SLOTS));
    assert!(consumes() > before, "the prefetch has changed");

    handle.resume(Set::Paused).unwrap();
    let names_limit = || handle.health().checks.iter().any(|check| check.detail.contains("`max-channels`"));
    until("health names the limit", || names_limit() || events.lost() > 0).await;
    assert_eq!((events.lost(), ledger.runs()), (0, SLOTS));

    is_open.send_replace(true);
    let dead = format!("{}.dead", Set::Long.name());
    eventually("the broken job is a dead letter", async || admin.ready(&dead).await == 1).await;
    until("the other jobs have run", || worker.stats().succeeded == JOBS as u64 - 1).await;
    assert_eq!((ledger.runs(), worker.stats().redelivered), (JOBS + 1, 0));

    // The worker knows a cancellation, so it starts no job without the log, and gets no channel to read that again.
    producer.cancel(Uuid::now_v7()).await.unwrap();
    let [log, _] = cancel_stream_names(&control_name([Set::Long.name(), Set::Paused.name()]));
    admin.delete(&log).await;
    let consumers = async || admin.queue(Set::Long.name()).await.unwrap().consumers;
    eventually("the worker leaves its jobs to others", async || consumers().await == 0).await;

    producer.enqueue(&Task(JOBS)).await.unwrap();
    producer.enqueue(&Other).await.unwrap();
    node.ctl(&["clear_user_limits", "limited", "all"]).await;
    until("both queues have a consumer", || worker.stats().succeeded == JOBS as u64 + 1).await;
    assert_eq!((events.lost(), worker.stats().redelivered), (0, 0));
    worker.stop().await;
    unlimited.close().await.unwrap();
}
