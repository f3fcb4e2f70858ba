//! Tests of queues without any setting.

use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use queuey::prelude::*;
use queuey_broker_tests::{
    Admin, Ledger, Node, Running, broker_version, captured, queue_set, shared_broker, until,
};
use tokio::time::sleep;
use uuid::Uuid;

use crate::fixtures::backend_and_jobs::{SECOND, job, next};

const KILLS: usize = 20;
const JOBS_PER_KILL: usize = 1_000;

/// Time limit for the last jobs. After a crash, the broker may repeat a move between queues only after 3 minutes.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(400);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    Orders,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "order")]
struct Order;

/// Enqueues a job until the broker confirms it. Every third job has a delay of 7 s or less.
async fn enqueue(producer: &Producer<Shop>, ledger: &Ledger, number: usize) {
    let (id, mut options) = (Uuid::now_v7(), EnqueueOptions::now());
    if number.is_multiple_of(3) {
        let delay = SECOND * (7 - number % 7) as u32;
        ledger.delayed(id, delay);
        options = EnqueueOptions::after(delay);
    }
    loop {
        // The pause spreads the jobs over seconds, so that delays end while the broker is killed.
        sleep(Duration::from_millis(40)).await;
        match producer.enqueue_with(&Order, options.clone().job_id(id)).await {
            Ok(_) => return ledger.enqueued(id),
            Err(error) => ledger.not_enqueued(id, &error),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: scripts/test --all"]
async fn twenty_kills_of_the_broker_lose_no_job_and_start_none_early() {
    let node = Node::start().await;
    let (ledger, start) = (Arc::new(Ledger::default()), Instant::now());
    let handler = FnHandler::<Order, _>::with(ledger.clone(), async |ledger, _, ctx: JobContext| {
        ledger.began(&ctx);
        sleep(Duration::from_millis(5)).await;
        ledger.finished(ctx.job_id);
        Ok(())
    });
    let connect = async || queuey::connect(node.url()).await.unwrap();
    let worker = Running::start(Worker::<Shop>::builder(connect().await).handler(handler)).await;
    let producer = Producer::<Shop>::new(connect().await).await.unwrap();
    // The first job declares the delay levels, which older brokers write to disk only later.
    enqueue(&producer, &ledger, 0).await;
    node.flush().await;
    let mut open_at_kills = Vec::new();
    for round in 1..=KILLS {
        let (numbers, ended) = (ledger.len()..round * JOBS_PER_KILL, ledger.ended());
        let kill_at = numbers.start + fastrand::usize(300..900);
        let enqueuing =
            stream::iter(numbers).for_each_concurrent(16, |number| enqueue(&producer, &ledger, number));
        let killing = async {
            until("jobs are enqueued and run", || ledger.len() >= kill_at && ledger.ended() > ended).await;
            node.kill9().await;
            open_at_kills.push(ledger.open());
            node.restart().await;
        };
        tokio::join!(enqueuing, killing);
    }
    let last_enqueue = Instant::now();
    while ledger.open() > 0 && last_enqueue.elapsed() < DRAIN_TIMEOUT {
        sleep(SECOND / 10).await;
    }
    worker.stop().await;
    let (repeated, errors, drained) = (ledger.assert_balanced(&[]), ledger.errors(), last_enqueue.elapsed());
    println!("{repeated} jobs ended again; unconfirmed and failed enqueues: {errors:?}");
    println!("open jobs at each kill: {open_at_kills:?}; {:?} in all, {drained:?} to drain", start.elapsed());
    assert_eq!(ledger.len(), KILLS * JOBS_PER_KILL);
    node.remove();
}

/// Ends the broker while 5,000 confirmed jobs become due, and checks that all of them run.
async fn end_the_broker_while_jobs_become_due(end: impl AsyncFn(&Node)) {
    let node = Node::start().await;
    let ledger = Arc::new(Ledger::default());
    let producer = Producer::<Shop>::new(queuey::connect(node.url()).await.unwrap()).await.unwrap();
    // All jobs become due within a second, in the last level.
    let due = std::time::SystemTime::now() + 20 * SECOND;
    let enqueue =
        async |_| ledger.enqueued(producer.enqueue_with(&Order, EnqueueOptions::at(due)).await.unwrap());
    stream::iter(0..5_000).for_each_concurrent(200, enqueue).await;
    let admin = Admin::new(node.url());
    while admin.ready(Shop::Orders.name()).await == 0 {
        sleep(SECOND / 100).await;
    }
    end(&node).await;
    node.restart().await;
    let handler = FnHandler::<Order, _>::with(ledger.clone(), async |ledger, _, ctx: JobContext| {
        ledger.began(&ctx);
        ledger.finished(ctx.job_id);
        Ok(())
    });
    let worker = Worker::<Shop>::builder(queuey::connect(node.url()).await.unwrap()).handler(handler);
    let (worker, start) = (Running::start(worker).await, Instant::now());
    while ledger.open() > 0 && start.elapsed() < DRAIN_TIMEOUT {
        sleep(SECOND / 10).await;
    }
    worker.stop().await;
    println!("{} jobs ran twice, and the last ran after {:?}", ledger.assert_balanced(&[]), start.elapsed());
    node.remove();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: scripts/test --all"]
async fn jobs_that_become_due_during_a_kill_or_a_stop_of_the_broker_all_run() {
    let terminate = r#"spawn(fun() -> os:cmd("kill -TERM " ++ os:getpid()) end)."#;
    for _ in 0..3 {
        end_the_broker_while_jobs_become_due(async |node| node.kill9().await).await;
        end_the_broker_while_jobs_become_due(async |node| {
            node.ctl(&["eval", terminate]).await;
            node.stop().await;
        })
        .await;
    }
}

mod each_version {
    use queuey::{Error, error_details::BuildError};

    use super::*;

    #[tokio::test]
    async fn a_worker_is_built_only_if_the_broker_tells_the_declared_priorities_apart() {
        queue_set!(Set {
            Plain: |queue| QueueConfig::new(queue.name),
            Two: |queue| QueueConfig::new(queue.name).max_priority(9),
            Three: |queue| QueueConfig::new(queue.name),
            Low: |queue| QueueConfig::new(queue.name).max_priority(3),
            Classic,
        });
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = [Set::Plain, Set::Two, Set::Three, Set::Low, Set::Classic], name = "usual")]
        struct Usual;
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = [Set::Two, Set::Three, Set::Classic], name = "urgent", priority = 5)]
        struct Urgent;
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = [Set::Three, Set::Classic], name = "first", priority = 9)]
        struct First;
        let url = shared_broker();
        let (admin, backend) = (Admin::new(&url), queuey::connect(&url).await.unwrap());
        let builder = Worker::<Set>::builder(backend.clone()).allow_missing_handlers();
        let refused = match builder.handler(FnHandler::<Usual, _>::new(async |_, _| Ok(()))).build().await {
            Ok(_) => Vec::new(),
            Err(Error::Build(errors)) => errors,
            Err(other) => panic!("{other}"),
        };
        let alike = |error: &BuildError| match error {
            BuildError::Priorities { queue, priorities, .. } => (Set::from_name(queue).unwrap(), *priorities),
            other => panic!("{other}"),
        };
        let expected = match broker_version(&url) {
            (3, _) => vec![(Set::Two, (0, 5)), (Set::Three, (0, 5)), (Set::Low, (0, 3))],
            (4, ..3) => vec![(Set::Three, (5, 9)), (Set::Low, (0, 3))],
            _ => vec![],
        };
        assert_eq!(Vec::from_iter(refused.iter().map(alike)), expected);
        // A refused start creates no queue, so that it can still become a classic one.
        assert_eq!(admin.exists(Set::Three.name()).await, refused.is_empty());
        backend.close().await.unwrap();
        for queue in Set::all() {
            admin.delete_all(queue.name(), &[]).await;
            admin.delete_levels(queue.name(), 0).await;
        }
    }

    #[tokio::test]
    async fn a_quorum_queue_delivers_by_priority_and_an_older_broker_causes_a_warning() {
        queue_set!(Set { Work: |queue| QueueConfig::new(queue.name) });
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "ranked")]
        struct Ranked(u8);
        let url = shared_broker();
        let (log, _guard) = captured();
        let backend = queuey::connect(&url).await.unwrap();
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let warnings = || log.lines_with(&["WARN", "priorities", Set::Work.name()]);
        // A relay publishes such a job after the pause of its key.
        backend.publish(&job(&Set::Work.config(), "deferred").deferred(10), None).await.unwrap();
        assert_eq!(warnings(), 0, "{}", log.text());
        let admin = Admin::new(&url);
        admin.take_all(Set::Work.name()).await;

        let priorities = [0, 3, 10, 1, 5, 4, 9, 0];
        for priority in priorities {
            producer.enqueue_with(&Ranked(priority), EnqueueOptions::now().priority(priority)).await.unwrap();
        }
        // The broker would give a job without a priority the priority 4.
        producer.enqueue(&Ranked(0)).await.unwrap();
        let mut stream = backend.consume(&Set::Work.config()).await.unwrap();
        let mut delivered = Vec::new();
        while delivered.len() <= priorities.len() {
            let delivery = next(&mut stream).await;
            delivered.push(delivery.envelope().decode::<Ranked>().unwrap().0);
            delivery.ack().await.unwrap();
        }
        assert_eq!(log.lines_with(&["the broker is RabbitMQ"]), 1, "{}", log.text());
        match broker_version(&url) {
            (4, 3) => assert_eq!((delivered, warnings()), (vec![10, 9, 5, 4, 3, 1, 0, 0, 0], 0)),
            (3, _) | (4, ..3) => assert_eq!(warnings(), 1, "{}", log.text()),
            _ => {}
        }
        drop(stream);
        backend.close().await.unwrap();
        admin.delete_all(Set::Work.name(), &[]).await;
        admin.delete_levels(Set::Work.name(), 0).await;
    }
}
