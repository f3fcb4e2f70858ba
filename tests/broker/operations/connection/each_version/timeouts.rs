//! Tests of timeouts: jobs that exceed the ack timeout, and brokers that stop replying.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use queuey::prelude::*;
use queuey_broker_tests::{
    Admin, Ledger, Node, Proxy, Running, eventually, queue_set, require_4_3, shared_broker, unique, until,
};
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, connect, job};

mod run {
    use super::*;

    /// Ack timeout in seconds.
    const LIMIT: u32 = 5;

    /// Starts a node with a consumer timeout of `LIMIT` seconds, checked every second.
    async fn impatient() -> Node {
        let options = Node::options()
            .conf(&format!("consumer_timeout = {}", LIMIT * 1_000))
            .advanced("[{rabbit, [{channel_tick_interval, 1000}]}].");
        options.start().await
    }

    queue_set!(Set {
        Long: |queue| queue.kind(QueueKind::Quorum).prefetch(5).ack_timeout(LIMIT * SECOND),
        Busy,
    });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Long, name = "long")]
    struct Long {
        outlasts: bool,
    }

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Busy, name = "short")]
    struct Short;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_job_that_exceeds_the_ack_timeout_runs_again_and_blocks_no_other_job() {
        let node = impatient().await;
        let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let runs = Arc::new(AtomicUsize::new(0));
        let long = FnHandler::<Long, _>::with(runs.clone(), async |runs: Arc<AtomicUsize>, job: Long, _| {
            if job.outlasts && runs.fetch_add(1, SeqCst) == 0 {
                tokio::time::sleep(3 * LIMIT * SECOND).await;
            }
            Ok(())
        });
        let builder = Worker::<Set>::builder(backend.clone())
            .handler(long.timeout(Duration::MAX))
            .handler(FnHandler::<Short, _>::new(async |_, _| Ok(())));
        let worker = Running::start(builder).await;
        let ended = |queue: Set| worker.stats().queues[queue.name()].succeeded;
        for outlasts in [true, false, false, false, false] {
            producer.enqueue(&Long { outlasts }).await.unwrap();
        }
        let mut short = 0;
        while runs.load(SeqCst) < 2 {
            producer.enqueue(&Short).await.unwrap();
            short += 1;
            until("the other queue goes on", || ended(Set::Busy) == short).await;
        }
        // The second run overlaps the first, which shows that the queue is consumed again.
        until("all have ended", || ended(Set::Long) >= 5).await;
        producer.enqueue(&Long { outlasts: false }).await.unwrap();
        until("and the next one", || ended(Set::Long) >= 6).await;
        worker.stop().await;
        backend.close().await.unwrap();
        let admin = Admin::new(node.url());
        assert_eq!((admin.ready(Set::Long.name()).await, admin.ready(Set::Busy.name()).await), (0, 0));
        let log = node.log().await;
        assert!(!log.contains("unknown delivery tag"), "the late acknowledgement did harm");
    }

    queue_set!(Unset { Long: |queue| queue.kind(QueueKind::Quorum) });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Unset::Long, name = "lasts")]
    struct Lasts;

    /// RabbitMQ 4.3 takes the timeout from the consumer, older versions from the node.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_shorter_timeout_of_the_node_runs_no_job_twice() {
        let node = Node::options().conf("consumer_timeout = 1000").start().await;
        require_4_3(node.url());
        let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
        let runs = Arc::new(AtomicUsize::new(0));
        let handler = FnHandler::<Lasts, _>::with(runs.clone(), async |runs: Arc<AtomicUsize>, _, _| {
            runs.fetch_add(1, SeqCst);
            tokio::time::sleep(4 * SECOND).await;
            Ok(())
        });
        let worker = Running::start(Worker::<Unset>::builder(backend.clone()).handler(handler)).await;
        Producer::<Unset>::new(backend.clone()).await.unwrap().enqueue(&Lasts).await.unwrap();
        worker.until_ended(1).await;
        worker.stop().await;
        backend.close().await.unwrap();
        assert_eq!(runs.load(SeqCst), 1);
        assert_eq!(Admin::new(node.url()).ready(Unset::Long.name()).await, 0);
    }

    queue_set!(Paused { Work: |queue| queue.retry(RetryPolicy::fixed(3, SECOND)) });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Paused::Work, name = "fails")]
    struct Fails;

    /// Up to 4.2 the broker closes the channel, which the paused worker no longer reads.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_job_that_the_broker_requeues_during_a_pause_is_not_also_retried() {
        let node = impatient().await;
        let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
        let runs = Arc::new(AtomicUsize::new(0));
        let handler = FnHandler::<Fails, _>::with(runs.clone(), async |runs: Arc<AtomicUsize>, _, _| {
            if runs.fetch_add(1, SeqCst) > 0 {
                return Ok(());
            }
            tokio::time::sleep(3 * LIMIT * SECOND).await;
            Err(JobError::retryable_msg("too late"))
        });
        let worker = Running::start(Worker::<Paused>::builder(backend.clone()).handler(handler)).await;
        Producer::<Paused>::new(backend.clone()).await.unwrap().enqueue(&Fails).await.unwrap();
        until("it runs", || runs.load(SeqCst) == 1).await;
        worker.handle.pause(Paused::Work).unwrap();
        tokio::time::sleep((3 * LIMIT + 1) * SECOND).await;
        worker.handle.resume(Paused::Work).unwrap();
        until("it runs again", || worker.stats().succeeded == 1).await;
        // Give an unwanted retry time to run.
        tokio::time::sleep(3 * SECOND).await;
        assert_eq!((worker.stats().succeeded, runs.load(SeqCst)), (1, 2));
        worker.stop().await;
        backend.close().await.unwrap();
    }
}

mod answer {
    use super::*;

    queue_set!(Set { Work });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_silent_network_outage_is_detected_and_the_worker_recovers() {
        let url = shared_broker();
        let (proxy, ledger) = (Proxy::start(&url).await, Arc::new(Ledger::default()));
        let (backend, events) = connect(proxy.url(), RabbitMqOptions::default().heartbeat(SECOND)).await;
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let handler =
            FnHandler::<Task, _>::with(ledger.clone(), async |ledger: Arc<Ledger>, _, ctx: JobContext| {
                ledger.started(ctx.job_id);
                tokio::time::sleep(SECOND / 2).await;
                ledger.finished(ctx.job_id);
                Ok(())
            });
        let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
        ledger.enqueued(producer.enqueue(&Task).await.unwrap());
        until("it runs", || ledger.runs() == 1).await;
        proxy.stall();
        let enqueueing = producer.enqueue(&Task);
        let outage = async {
            // Both connections must detect the loss while the proxy is still stalled.
            until("the loss is noticed", || events.lost() >= 2).await;
            proxy.resume();
        };
        let (enqueued, ()) = tokio::join!(enqueueing, outage);
        match enqueued {
            Ok(job) => ledger.enqueued(job),
            Err(error) => assert!(matches!(error, queuey::Error::Unconfirmed { .. }), "{error}"),
        }
        ledger.enqueued(producer.enqueue(&Task).await.unwrap());
        until("all have ended", || ledger.open() == 0).await;
        worker.stop().await;
        backend.close().await.unwrap();
        Admin::new(&url).delete_all(Set::Work.name(), &[]).await;
    }

    /// The heartbeat is ten minutes, so only the liveness probe can detect the stall.
    #[tokio::test(flavor = "multi_thread")]
    async fn an_unresponsive_broker_causes_a_failover_or_shows_in_health() {
        let url = shared_broker();
        let options = || RabbitMqOptions::default().heartbeat(600 * SECOND);
        let alone = Proxy::start(&url).await;
        let both = [Proxy::start(&url).await, Proxy::start(&url).await];
        let (single, kept) = connect(alone.url(), options()).await;
        let (double, moved) = connect(both[0].url(), options().with_addresses([both[1].url()])).await;
        let [frozen, other] = if both[0].open() > 0 { [&both[0], &both[1]] } else { [&both[1], &both[0]] };
        frozen.stall();
        alone.stall();
        until("the other address is used", || other.open() > 0 && moved.lost() == 1).await;
        eventually("health shows it", async || {
            let health = single.health().await;
            !health.connected && health.reconnecting.is_some_and(|why| why.reason.contains("not answered"))
        })
        .await;
        alone.resume();
        eventually("it is well again", async || single.health().await.connected).await;
        assert_eq!(kept.lost(), 0);
        single.close().await.unwrap();
        double.close().await.unwrap();
    }

    /// On a slow network, sending a large body can take longer than the timeout for a broker's reply.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_large_publish_over_a_slow_network_keeps_its_connection() {
        let url = shared_broker();
        let both = [Proxy::start(&url).await, Proxy::start(&url).await];
        let options = RabbitMqOptions::default().heartbeat(600 * SECOND).with_addresses([both[1].url()]);
        let (backend, events) = connect(both[0].url(), options).await;
        let queue = simple_queue(unique("too_long", "slow"));
        backend.declare(std::slice::from_ref(&queue)).await.unwrap();
        // Open the channel that the large publish will use.
        backend.publish(&job(&queue, "small"), None).await.unwrap();
        let large = job(&queue, &"x".repeat(1_000_000));
        both.iter().for_each(Proxy::stall);
        let slow_network = async {
            tokio::time::sleep(14 * SECOND).await;
            both.iter().for_each(Proxy::resume);
        };
        let (published, ()) = tokio::join!(backend.publish(&large, None), slow_network);
        published.unwrap();
        assert_eq!(events.lost(), 0);
        backend.close().await.unwrap();
        Admin::new(&url).delete_all(&queue.name, &[]).await;
    }
}
