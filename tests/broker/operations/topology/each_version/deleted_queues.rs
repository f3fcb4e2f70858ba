//! Tests of queues that are deleted repeatedly, during a pause or during shutdown.

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use lapin::types::AMQPValue;
use queuey::{prelude::*, rabbitmq_settings::ConnectionEvent};
use queuey_broker_tests::{Admin, Proxy, Running, captured, eventually, queue_set, shared_broker, until};
use tokio::sync::Semaphore;

use crate::fixtures::backend_and_jobs::{Events, SECOND, SLACK, clear, connect, is_long, table};

/// Interval between deletions.
const PAUSE: Duration = Duration::from_millis(200);

/// Deletes a queue in an endless loop.
async fn keep_deleting(admin: &Admin, queue: &str) {
    loop {
        admin.delete(queue).await;
        tokio::time::sleep(PAUSE).await;
    }
}

fn cancelled(events: &Events, name: &str) -> usize {
    events.count(|event| matches!(event, ConnectionEvent::ConsumerCancelled { queue } if queue == name))
}

mod again_and_again {
    use super::*;

    queue_set!(Set { Deleted: |queue| queue.max_priority(3), Other });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Deleted, name = "lost")]
    struct OnDeleted;

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Other, name = "kept")]
    struct OnOther;

    /// Returns the maximum number of subscribe attempts within `time`. The first is immediate. The others
    /// wait at least half of 500 ms, 1 s, 2 s… up to 5 s.
    fn most_attempts(time: Duration) -> usize {
        let (mut at, mut wait, mut attempts) = (Duration::ZERO, SECOND / 4, 1);
        while at <= time {
            (at, wait, attempts) = (at + wait, (wait * 2).min(SECOND * 5 / 2), attempts + 1);
        }
        attempts
    }

    /// Runs one job at a time on the other queue until `is_over`. Returns the highest latency.
    async fn work_on(producer: &Producer<Set>, worker: &Running, is_over: impl Fn() -> bool) -> Duration {
        let mut slowest = Duration::ZERO;
        while !is_over() {
            let (ended, enqueued) = (worker.stats().succeeded, Instant::now());
            producer.enqueue(&OnOther).await.unwrap();
            worker.until_ended(ended + 1).await;
            slowest = slowest.max(enqueued.elapsed());
            tokio::time::sleep(SECOND / 50).await;
        }
        slowest
    }

    /// Runs on one thread, so that the log can be captured.
    #[tokio::test]
    async fn a_repeatedly_deleted_queue_is_retried_with_backoff_and_blocks_no_other_queue() {
        let url = shared_broker();
        let (log, _guard) = captured();
        let (admin, proxy) = (Admin::new(&url), Proxy::start(&url).await);
        let (backend, events) = connect(proxy.url(), RabbitMqOptions::default()).await;
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let builder = Worker::<Set>::builder(backend.clone())
            .handler(FnHandler::<OnDeleted, _>::new(async |_, _| Ok(())))
            .handler(FnHandler::<OnOther, _>::new(async |_, _| Ok(())));
        let worker = Running::start(builder).await;
        let (deleted, other) = (Set::Deleted.name(), Set::Other.name());
        eventually("it is subscribed", || async { backend.health().await.consuming.len() == 2 }).await;
        let subscribes =
            || proxy.frames().iter().filter(|frame| frame.to_string().contains(">basic.consume#")).count();
        // Exclude the other queue, which logs every job.
        let lines = || log.text().lines().filter(|line| !line.contains(other)).count();
        let (subscribed, logged, start) = (subscribes(), lines(), Instant::now());
        let time = if is_long() { 10 * SECOND } else { 5 * SECOND };
        // On a slow broker, continue until the consumer has been cancelled twice.
        let is_over = || start.elapsed() >= time && cancelled(&events, deleted) >= 2;
        let slowest = tokio::select! {
            slowest = work_on(&producer, &worker, is_over) => slowest,
            () = keep_deleting(&admin, deleted) => unreachable!("it goes on for ever"),
        };
        let took = start.elapsed();
        let (attempts, lines) = (subscribes() - subscribed, lines() - logged);
        println!("{attempts} attempts and {lines} lines in {took:?}; the slowest job took {slowest:?}");
        let most = most_attempts(took);
        assert!((2..=most).contains(&attempts), "{attempts} attempts in {took:?}, {most} are the most");
        assert!((2..=2 * most).contains(&lines), "{}", log.text());
        assert!(lines as f64 / 5.0 < took.as_secs_f64(), "{lines} lines in {took:?}");
        assert!(slowest < SLACK, "a job of the other queue took {slowest:?}");
        assert!(cancelled(&events, deleted) >= 2);
        assert_eq!((cancelled(&events, other), events.lost()), (0, 0));

        eventually("it is consumed again", || async {
            admin.queue(deleted).await.is_some_and(|queue| queue.consumers == 1)
        })
        .await;
        // This declare succeeds only if the queue was recreated with the same arguments.
        let arguments = [
            ("x-max-priority", AMQPValue::LongInt(3)),
            ("x-queue-type", AMQPValue::LongString("classic".into())),
        ];
        admin.declare(deleted, table(&arguments)).await.unwrap();
        let (stranger, _) = connect(&url, RabbitMqOptions::default()).await;
        let ended = worker.stats().succeeded;
        producer.enqueue(&OnDeleted).await.unwrap();
        Producer::<Set>::new(stranger.clone()).await.unwrap().enqueue(&OnDeleted).await.unwrap();
        worker.until_ended(ended + 2).await;
        worker.stop().await;
        stranger.close().await.unwrap();
        clear(&backend, &admin, &[deleted, other], &[]).await;
    }
}

mod paused {
    use super::*;

    queue_set!(Set { Taken });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Taken, name = "task")]
    struct Task;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_queue_paused_while_suspended_stays_paused_when_it_is_recreated() {
        let url = shared_broker();
        let (admin, name) = (Admin::new(&url), Set::Taken.name());
        let (backend, events) = connect(&url, RabbitMqOptions::default()).await;
        let resumed = || {
            events.count(|event| matches!(event, ConnectionEvent::ConsumerResumed { queue } if queue == name))
        };
        let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
        let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
        let consumers = async || admin.queue(name).await.map_or(0, |queue| queue.consumers);
        eventually("it is consumed", async || consumers().await == 1).await;
        // Repeat if the worker won the race: it may have just redeclared the queue, and then consumes this
        // one.
        while admin.declare(name, table(&[("x-max-length", 1.into())])).await.is_err() || {
            tokio::time::sleep(SECOND).await;
            consumers().await > 0
        } {
            admin.delete(name).await;
        }
        eventually("it is missed", async || !backend.health().await.suspended.is_empty()).await;
        worker.handle.pause(Set::Taken).unwrap();
        tokio::time::sleep(SECOND / 2).await;
        let before = resumed();
        admin.delete(name).await;
        backend.declare(&[Set::Taken.config()]).await.unwrap();
        // Sleep longer than the maximum resubscribe backoff.
        tokio::time::sleep(SECOND * 7).await;
        assert_eq!((consumers().await, resumed()), (0, before));
        worker.handle.resume(Set::Taken).unwrap();
        eventually("it is consumed again", async || consumers().await == 1).await;
        worker.stop().await;
        clear(&backend, &admin, &[name], &[]).await;
    }
}

mod while_stopping {
    use super::*;

    queue_set!(Set { Deleted: |queue| queue.retry(RetryPolicy::fixed(3, SECOND)), Other });

    #[derive(Debug, Clone, Copy, Serialize, Deserialize)]
    enum How {
        Succeeds,
        Fails,
        IsFatal,
    }

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Deleted, name = "lost")]
    struct OnDeleted(How);

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Other, name = "kept")]
    struct OnOther;

    /// Blocks handlers until the test adds permits.
    type Gate = Arc<Semaphore>;

    async fn pass(gate: &Gate) {
        gate.acquire().await.expect("it is never closed").forget();
    }

    /// Cases, as (delete the queue right before shutdown, keep deleting it during shutdown).
    const MOMENTS: [(bool, bool); 3] = [(true, false), (false, true), (true, true)];

    #[tokio::test(flavor = "multi_thread")]
    async fn a_worker_stops_even_if_its_queue_is_deleted_during_shutdown() {
        let url = shared_broker();
        let admin = Admin::new(&url);
        for moment in MOMENTS {
            stop_at(&url, &admin, moment).await;
        }
    }

    async fn stop_at(url: &str, admin: &Admin, (is_before, is_during): (bool, bool)) {
        let (deleted, other) = (Set::Deleted.name(), Set::Other.name());
        let (gate, ended) = (Gate::new(Semaphore::new(0)), Arc::new(Mutex::new(Vec::new())));
        let (backend, events) = connect(url, RabbitMqOptions::default()).await;
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let state = (gate.clone(), ended.clone());
        let on_deleted =
            FnHandler::<OnDeleted, _>::with(gate.clone(), async |gate: Gate, job: OnDeleted, _| {
                pass(&gate).await;
                match job.0 {
                    How::Succeeds => Ok(()),
                    How::Fails => Err(JobError::retryable_msg("not yet")),
                    How::IsFatal => Err(JobError::fatal_msg("broken")),
                }
            });
        let on_other = FnHandler::<OnOther, _>::with(
            state,
            async |(gate, ended): (Gate, Arc<Mutex<Vec<Instant>>>), _, _| {
                pass(&gate).await;
                ended.lock().unwrap().push(Instant::now());
                Ok(())
            },
        );
        let builder = Worker::<Set>::builder(backend.clone()).handler(on_deleted).handler(on_other);
        let worker = Running::start(builder).await;
        for how in [How::Succeeds, How::Fails, How::IsFatal] {
            producer.enqueue(&OnDeleted(how)).await.unwrap();
        }
        producer.enqueue(&OnOther).await.unwrap();
        until("all are in hand", || worker.stats().in_flight == 4).await;
        if is_before {
            admin.delete(deleted).await;
        }
        worker.handle.shutdown();
        let deleting = async {
            match is_during {
                true => keep_deleting(admin, deleted).await,
                false => std::future::pending().await,
            }
        };
        let stopping = async {
            // Let some deletions happen while the jobs are still running.
            tokio::time::sleep(5 * PAUSE).await;
            gate.add_permits(4);
            worker.join().await.expect("it stops without an error")
        };
        let report = tokio::select! {
            report = tokio::time::timeout(30 * SECOND + SLACK, stopping) => report.expect("it stops"),
            () = deleting => unreachable!("it goes on for ever"),
        };
        println!("before: {is_before}, during: {is_during}: {report:?}");
        assert_eq!(ended.lock().unwrap().len(), 1, "the job of the other queue ran once");
        assert_eq!(report.returned, 0);
        assert_eq!((cancelled(&events, other), events.lost()), (0, 0));
        assert_eq!(admin.ready(other).await, 0, "it was acknowledged");
        clear(&backend, admin, &[deleted, other], &[SECOND]).await;
    }
}
