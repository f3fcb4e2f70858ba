//! Settlements that the broker temporarily refuses, or that an alarm or an outage holds up.

use std::{
    collections::HashMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use queuey::{DeadLetterMode, prelude::*, rabbitmq_settings::ConnectionEvent, worker_monitoring::Health};
use queuey_broker_tests::{
    Admin, Node, Proxy, Running, eventually, queue_set, shared_broker, until, with_hold_queues,
};
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{
    Events, SECOND, connect, dead, hold, in_own_process, is_long, memory, next, table,
};

/// Number of runs by job id.
type Runs = Arc<Mutex<HashMap<uuid::Uuid, u32>>>;

async fn count(runs: Runs, ctx: &JobContext) {
    *runs.lock().unwrap().entry(ctx.job_id).or_default() += 1;
}

fn most_runs(runs: &Runs) -> u32 {
    runs.lock().unwrap().values().copied().max().unwrap_or_default()
}

async fn until_health(backend: &RabbitMqBackend, what: &str, wanted: impl Fn(&Health) -> bool) {
    eventually(what, || async { wanted(&backend.health().await) }).await;
}

/// Counts the `SettlingHeldUp` and the `SettlingResumed` events.
fn held_up(events: &Events) -> (usize, usize) {
    let (begun, over) = (
        events.count(|event| matches!(event, ConnectionEvent::SettlingHeldUp { .. })),
        events.count(|event| matches!(event, ConnectionEvent::SettlingResumed { .. })),
    );
    (begun, over)
}

queue_set!(Set { Work, Waits: |queue| queue.retry(RetryPolicy::fixed(5, SECOND)) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task {
    fatal: bool,
}

/// Creates a virtual host and connects to it, so that several cases can share a node.
async fn on_vhost(node: &Node, name: &str) -> (String, Arc<RabbitMqBackend>, Events) {
    node.ctl(&["add_vhost", name]).await;
    node.ctl(&["set_permissions", "-p", name, "guest", ".*", ".*", ".*"]).await;
    let url = node.url().replace("%2f", name);
    let (backend, events) = connect(&url, with_hold_queues()).await;
    (url, backend, events)
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_keep_running_exactly_once_while_dead_letters_are_refused() {
    // The dead-letter queue is either full, or missing without permission to recreate it.
    let node = Node::start().await;
    for fault in ["full", "forbidden"] {
        let (url, backend, events) = on_vhost(&node, fault).await;
        let (admin, dead) = (Admin::new(&url), dead(Set::Work.name()));
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        for number in 0..100 {
            producer.enqueue(&Task { fatal: number % 5 < 2 }).await.unwrap();
        }
        let runs = Runs::default();
        let handler = FnHandler::<Task, _>::with(runs.clone(), async |runs, job: Task, ctx: JobContext| {
            count(runs, &ctx).await;
            if job.fatal { Err(JobError::fatal_msg("broken")) } else { Ok(()) }
        });
        let worker = Worker::<Set>::builder(backend.clone()).queues(&[Set::Work]).handler(handler);
        let worker = worker.build().await.unwrap();
        if fault == "full" {
            let policy = r#"{"max-length": 0, "overflow": "reject-publish"}"#;
            node.ctl(&["set_policy", "-p", fault, "full", r"\.dead$", policy, "--apply-to", "queues"]).await;
        } else {
            admin.delete(&dead).await;
            node.ctl(&["set_permissions", "-p", fault, "guest", "deferred", ".*", ".*"]).await;
        }
        let worker = Running::start_built(worker);
        let start = Instant::now();
        while worker.stats().succeeded < 60 {
            assert!(
                start.elapsed() < 60 * SECOND,
                "{fault}: {:?} {:?}",
                worker.stats(),
                backend.health().await
            );
            tokio::time::sleep(SECOND / 20).await;
        }
        until_health(&backend, "it says what is wrong", |health| {
            health.connected && health.held_up.iter().any(|(queue, _)| queue == Set::Work.name())
        })
        .await;
        tokio::time::sleep(if is_long() { 35 * SECOND } else { 2 * SECOND }).await;
        assert_eq!((worker.stats().dead_total(), held_up(&events)), (0, (1, 0)), "{fault}");
        if fault == "full" {
            node.ctl(&["clear_policy", "-p", fault, "full"]).await;
        } else {
            node.ctl(&["set_permissions", "-p", fault, "guest", ".*", ".*", ".*"]).await;
        }
        worker.until_ended(100).await;
        assert_eq!((most_runs(&runs), runs.lock().unwrap().len()), (1, 100), "{fault}");
        eventually("all are there", || async { admin.ready(&dead).await == 40 }).await;
        until_health(&backend, "all is well again", |health| health.held_up.is_empty()).await;
        assert_eq!((held_up(&events), worker.stats().settle_failures), ((1, 1), 0), "{fault}");
        worker.stop().await;
        backend.close().await.unwrap();
    }
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Waits, name = "patient")]
struct Patient;

/// Starts a worker with `jobs` jobs that fail once and therefore need a hold queue.
async fn failing_once(backend: &Arc<RabbitMqBackend>, jobs: usize) -> (Running, Runs) {
    let runs = Runs::default();
    let handler = FnHandler::<Patient, _>::with(runs.clone(), async |runs, _, ctx: JobContext| {
        count(runs, &ctx).await;
        if ctx.attempt == 1 { Err(JobError::retryable_msg("not yet")) } else { Ok(()) }
    });
    let worker = Worker::<Set>::builder(backend.clone())
        .allow_missing_handlers()
        .handler(handler)
        .build()
        .await
        .unwrap();
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    for _ in 0..jobs {
        producer.enqueue(&Patient).await.unwrap();
    }
    (Running::start_built(worker), runs)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_temporary_queue_limit_loses_no_job() {
    let node = Node::start().await;
    let (_, backend, events) = on_vhost(&node, "limited").await;
    drop(Producer::<Set>::new(backend.clone()).await.unwrap());
    // The limit equals the number of existing queues, so declaring a hold queue fails.
    node.ctl(&["set_vhost_limits", "-p", "limited", r#"{"max-queues": 4}"#]).await;
    let (worker, runs) = failing_once(&backend, 20).await;
    until_health(&backend, "it says what is wrong", |health| {
        health.held_up.iter().any(|(queue, why)| queue == Set::Waits.name() && why.contains("limit"))
    })
    .await;
    tokio::time::sleep(if is_long() { 35 * SECOND } else { 2 * SECOND }).await;
    assert_eq!((worker.stats().dead_total(), most_runs(&runs)), (0, 1));
    node.ctl(&["clear_vhost_limits", "-p", "limited"]).await;
    worker.until_ended(20).await;
    assert_eq!((worker.stats().succeeded, worker.stats().retried, most_runs(&runs)), (20, 20, 2));
    assert_eq!(held_up(&events), (1, 1));
    worker.stop().await;
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_skips_a_mismatched_hold_queue() {
    // A retry falls back to a slightly longer delay. An enqueue returns an error instead.
    let node = Node::start().await;
    let (url, backend, events) = on_vhost(&node, "foreign").await;
    let admin = Admin::new(&url);
    let foreign = table(&[("x-max-length", lapin::types::AMQPValue::LongInt(7))]);
    admin.declare(&hold(Set::Waits.name(), SECOND), foreign).await.unwrap();
    let (worker, _) = failing_once(&backend, 5).await;
    worker.until_ended(5).await;
    assert_eq!((worker.stats().succeeded, held_up(&events)), (5, (0, 0)));
    let producer = Producer::<Set>::new_undeclared(backend.clone());
    let error = producer.enqueue_after(&Patient, SECOND).await.expect_err("held");
    assert!(matches!(error, queuey::Error::QueueMismatch { .. }), "{error}");
    worker.stop().await;
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_still_run_after_a_connection_cut_during_an_alarm() {
    // The alarm keeps the worker from republishing redelivered jobs.
    let node = Node::start().await;
    let proxy = Proxy::start(node.url()).await;
    let (backend, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    for _ in 0..20 {
        producer.enqueue(&Task { fatal: false }).await.unwrap();
    }
    let gate = Arc::new(tokio::sync::Semaphore::new(0));
    let handler = FnHandler::<Task, _>::with(
        gate.clone(),
        async |gate: Arc<tokio::sync::Semaphore>, _, ctx: JobContext| {
            tokio::select! {
                _ = gate.acquire() => Ok(()),
                _ = ctx.cancelled() => Ok(()),
            }
        },
    );
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    until("the prefetch is in hand", || worker.stats().in_flight == 16).await;
    node.memory_alarm(true).await;
    // The broker blocks a connection once it publishes.
    let _ = tokio::time::timeout(SECOND, producer.enqueue(&Task { fatal: false })).await;
    until_health(&backend, "it is blocked", |health| health.blocked.is_some()).await;
    proxy.cut();
    gate.add_permits(1_000);
    let _ = tokio::time::timeout(SECOND, producer.enqueue(&Task { fatal: false })).await;
    let start = Instant::now();
    until("all are done, alarm or not", || worker.stats().succeeded >= 20).await;
    println!("{:?} after the cut", start.elapsed());
    node.memory_alarm(false).await;
    worker.stop().await;
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_redelivered_during_an_alarm_runs_once() {
    // A republished copy would arrive after the alarm and run the job again.
    let node = Node::start().await;
    let (first, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let producer = Producer::<Set>::new(first.clone()).await.unwrap();
    for _ in 0..10 {
        producer.enqueue(&Task { fatal: false }).await.unwrap();
    }
    let mut taken = first.consume(&Set::Work.config()).await.unwrap();
    let mut in_hand = Vec::new();
    for _ in 0..10 {
        in_hand.push(next(&mut taken).await);
    }
    node.memory_alarm(true).await;
    drop((in_hand, taken));
    first.close().await.unwrap();
    let (second, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let worker = Running::start(Worker::<Set>::builder(second.clone()).handler(handler)).await;
    until("all are done, alarm or not", || worker.stats().succeeded >= 10).await;
    node.memory_alarm(false).await;
    // Once this enqueue is confirmed, the broker has read all earlier publishes.
    Producer::<Set>::new(second.clone()).await.unwrap().enqueue(&Task { fatal: false }).await.unwrap();
    worker.until_ended(11).await;
    tokio::time::sleep(2 * SECOND).await;
    assert_eq!(worker.stats().succeeded, 11);
    worker.stop().await;
    second.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_holds_four_times_its_prefetch_at_most_while_nothing_can_be_settled() {
    let url = queuey_broker_tests::shared_broker();
    queue_set!(Own { Work: |queue| queue.prefetch(4) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Work, name = "broken")]
    struct Broken;
    let (admin, queue) = (Admin::new(&url), Own::Work.name());
    // In this mode the backend does not declare the dead-letter queue, so the queue is missing.
    let options = RabbitMqOptions::default().dead_letters(DeadLetterMode::Publish);
    let (backend, _) = connect(&url, options).await;
    let producer = Producer::<Own>::new(backend.clone()).await.unwrap();
    for _ in 0..40 {
        producer.enqueue(&Broken).await.unwrap();
    }
    let handler = FnHandler::<Broken, _>::new(async |_, _| Err(JobError::fatal_msg("broken")));
    let worker = Running::start(Worker::<Own>::builder(backend.clone()).handler(handler)).await;
    eventually("it takes no more", async || admin.ready(queue).await == 40 - 4 * 4).await;
    until("the delivered jobs have started", || worker.stats().started >= 4 * 4).await;
    tokio::time::sleep(if is_long() { 35 * SECOND } else { 3 * SECOND }).await;
    assert_eq!((admin.ready(queue).await, worker.stats().started), (40 - 4 * 4, 4 * 4));
    admin.declare(&dead(queue), table(&[])).await.unwrap();
    worker.until_ended(40).await;
    worker.stop().await;
    crate::fixtures::backend_and_jobs::clear(&backend, &admin, &[queue], &[SECOND]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_ends_around_the_deadline_is_settled_or_not_and_never_half() {
    let url = queuey_broker_tests::shared_broker();
    let admin = Admin::new(&url);
    queue_set!(Own { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Work, name = "task")]
    struct Brief;
    let (rounds, mut busy) = (if is_long() { 150 } else { 24 }, 0);
    for round in 0..rounds {
        let (backend, events) = connect(&url, RabbitMqOptions::default()).await;
        let producer = Producer::<Own>::new(backend.clone()).await.unwrap();
        for _ in 0..8 {
            producer.enqueue(&Brief).await.unwrap();
        }
        let limit = Duration::from_millis(if round % 4 == 0 { 200 } else { 20 });
        let handler = FnHandler::<Brief, _>::with(limit, async |limit, _, ctx: JobContext| {
            ctx.cancelled().await;
            // From 2 ms before the deadline to 2 ms after it.
            let offset = Duration::from_micros(fastrand::u64(0..4_000));
            tokio::time::sleep(limit - Duration::from_millis(2) + offset).await;
            Err(JobError::retryable_msg("stopped"))
        });
        let builder = Worker::<Own>::builder(backend)
            .concurrency(6)
            .shutdown_timeout(limit)
            .close_backend_on_shutdown(true)
            .handler(handler);
        let worker = Running::start(builder).await;
        until("six run", || worker.stats().in_flight == 6).await;
        let stop = Instant::now();
        let report = worker.stop().await;
        // If the broker replies too late, both a job and its successor may remain, as documented.
        let in_time = stop.elapsed() < limit + Duration::from_millis(400);
        // The last two jobs may not have been delivered yet.
        assert_eq!(report.finished + report.aborted.len() as u64, 6, "{report:?}");
        assert_eq!(events.lost(), 0);
        // A late broker requeues the deliveries after the worker has stopped.
        eventually("no job is lost", async || admin.ready(Own::Work.name()).await >= 8).await;
        let left = admin.take_all(Own::Work.name()).await;
        assert!(
            left.len() == 8 || (!in_time && left.len() > 8),
            "round {round}: {} left, {report:?}",
            left.len()
        );
        busy += u32::from(!in_time);
    }
    println!("{rounds} stops around the deadline, {busy} of them late on a busy machine");
    assert!(busy < rounds, "no stop was in time");
    admin.delete_all(Own::Work.name(), &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_is_still_consumed_when_its_dead_letter_queue_is_missing() {
    let url = queuey_broker_tests::shared_broker();
    let (admin, proxy) = (Admin::new(&url), Proxy::start(&url).await);
    let work = simple_queue(queuey_broker_tests::unique("settling", "verified"));
    let (owner, _) = connect(&url, RabbitMqOptions::default()).await;
    owner.declare(std::slice::from_ref(&work)).await.unwrap();
    let options = RabbitMqOptions::default().topology(queuey::rabbitmq_settings::TopologyMode::Verify);
    let (backend, events) = connect(proxy.url(), options).await;
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    let mut stream = backend.consume(&work).await.unwrap();
    admin.delete(&dead(&work.name)).await;
    proxy.cut();
    eventually("it was cut off", || async { events.lost() > 0 }).await;
    owner.publish(&crate::fixtures::backend_and_jobs::job(&work, "a"), None).await.unwrap();
    assert_eq!(crate::fixtures::backend_and_jobs::drain(&mut stream, 1).await, ["a"]);
    assert!(backend.health().await.suspended.is_empty());
    // An explicit declare reports the missing queue.
    let error = backend.declare(std::slice::from_ref(&work)).await.expect_err("declared");
    assert!(error.to_string().contains(&dead(&work.name)), "{error}");
    drop(stream);
    owner.close().await.unwrap();
    crate::fixtures::backend_and_jobs::clear(&backend, &admin, &[&work.name], &[]).await;
}

#[tokio::test]
async fn a_job_that_blocks_its_thread_past_the_heartbeat_stays_one_job() {
    const RUDE: usize = 3;
    const QUICK: usize = 10;
    let url = queuey_broker_tests::shared_broker();
    queue_set!(Own { Work, Other });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Work, name = "rude")]
    struct Rude;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Other, name = "quick")]
    struct Quick;
    let (admin, runs) = (Admin::new(&url), Runs::default());
    let (backend, events) = connect(&url, RabbitMqOptions::default().heartbeat(SECOND)).await;
    let producer = Producer::<Own>::new(backend.clone()).await.unwrap();
    let mut enqueued = producer.enqueue_many(&[const { Rude }; RUDE]).await;
    enqueued.extend(producer.enqueue_many(&[const { Quick }; QUICK]).await);
    assert!(enqueued.iter().all(Result::is_ok), "{enqueued:?}");
    let rude = FnHandler::<Rude, _>::with(runs.clone(), async |runs, _, ctx: JobContext| {
        count(runs, &ctx).await;
        std::thread::sleep(4 * SECOND);
        Ok(())
    });
    let quick = FnHandler::<Quick, _>::with(runs.clone(), async |runs, _, ctx: JobContext| {
        count(runs, &ctx).await;
        Ok(())
    });
    let builder = Worker::<Own>::builder(backend.clone()).handler(rude).handler(quick);
    let worker = Running::start(builder).await;
    worker.until_ended(enqueued.len() as u64).await;
    eventually("it was cut off", || async { events.lost() > 0 }).await;
    for queue in Own::all() {
        eventually("all came again", || async { admin.ready(queue.name()).await == 0 }).await;
    }
    worker.stop().await;
    backend.close().await.unwrap();
    let mut left = Vec::new();
    for queue in Own::all().iter().map(QueueSet::name) {
        left.extend(admin.take_all(queue).await);
        left.extend(admin.take_all(&dead(queue)).await);
        admin.delete_all(queue, &[]).await;
    }
    let runs = runs.lock().unwrap();
    assert_eq!((left.len(), runs.len()), (0, enqueued.len()), "messages left, jobs");
    // A quick job can run again, if its acknowledgement was under way when the connection ended.
    assert!(enqueued[..RUDE].iter().flatten().all(|id| runs[id] == 1), "{runs:?}");
}

#[test]
fn publishes_that_time_out_in_an_outage_release_their_memory() {
    in_own_process(publish_in_an_outage());
}

async fn publish_in_an_outage() {
    let url = shared_broker();
    let proxy = Proxy::start(&url).await;
    let options = RabbitMqOptions::default().publish_timeout(Duration::from_millis(200));
    let (backend, events) = connect(proxy.url(), options).await;
    let work = simple_queue(queuey_broker_tests::unique("settling", "outage"));
    // Declare with a second backend, because 200 ms is too short on a busy machine.
    let (patient, _) = connect(&url, RabbitMqOptions::default()).await;
    patient.declare(std::slice::from_ref(&work)).await.unwrap();
    let payload = serde_json::value::to_raw_value(&"x".repeat(5_000)).unwrap();
    let jobs: Vec<_> =
        (0..1_000).map(|_| queuey::Envelope::raw("job", &work.name, payload.clone())).collect();
    proxy.refuse_new().await;
    proxy.cut();
    // A publish that is sent before the loss is noticed fails as unconfirmed.
    until("the loss is noticed", || events.lost() > 0).await;
    let before = memory("self", "VmRSS").unwrap();
    for _ in 0..if is_long() { 100 } else { 30 } {
        let results = backend.publish_many(&jobs).await;
        assert!(
            results.iter().all(|result| matches!(result, Err(queuey::Error::NotConnected))),
            "{:?}",
            results[0]
        );
    }
    // A leak would be 5 MB per call.
    let more = memory("self", "VmRSS").unwrap().saturating_sub(before);
    assert!(more < 75, "{more} MiB more");
    proxy.accept_new().await;
    until_health(&backend, "it is connected", |health| health.connected).await;
    crate::fixtures::backend_and_jobs::clear(&backend, &Admin::new(&url), &[&work.name], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_is_silent_for_some_seconds_makes_no_job_run_twice() {
    queue_set!(Few { Work: |queue| queue.prefetch(1).retry(RetryPolicy::fixed(2, SECOND)) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Few::Work, name = "fails once")]
    struct FailsOnce;
    let url = shared_broker();
    let (proxy, runs) = (Arc::new(Proxy::start(&url).await), Runs::default());
    let (backend, events) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let state = (runs.clone(), proxy.clone());
    let handler = FnHandler::<FailsOnce, _>::with(
        state,
        async |(runs, proxy): (Runs, Arc<Proxy>), _, ctx: JobContext| {
            count(runs, &ctx).await;
            if ctx.attempt > 1 {
                return Ok(());
            }
            proxy.stall();
            Err(JobError::retryable_msg("at first"))
        },
    );
    let worker = Running::start(Worker::<Few>::builder(backend.clone()).handler(handler)).await;
    // Enqueue over a direct connection, so that the stall cannot delay the confirm.
    let (producing, _) = connect(&url, RabbitMqOptions::default()).await;
    Producer::<Few>::new(producing).await.unwrap().enqueue(&FailsOnce).await.unwrap();
    until("it has failed", || most_runs(&runs) == 1).await;
    // Longer than the subscribe timeout, and shorter than the publish timeout.
    tokio::time::sleep(10 * SECOND).await;
    proxy.resume();
    worker.until_ended(1).await;
    tokio::time::sleep(3 * SECOND).await;
    assert_eq!((most_runs(&runs), worker.stats().succeeded, events.lost()), (2, 1, 0));
    worker.stop().await;
    crate::fixtures::backend_and_jobs::clear(&backend, &Admin::new(&url), &[Few::Work.name()], &[SECOND])
        .await;
}
