//! Tests that workers keep an `expires` policy from deleting their queues.

use std::{
    collections::BTreeSet,
    sync::{
        Mutex,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use queuey::prelude::*;
use queuey_broker_tests::{Admin, Node, Running, broker_version, eventually, require, until};
use queuey_rabbitmq::topology::delay_level_name;
use tokio::time::sleep;

use crate::fixtures::backend_and_jobs::{SECOND, connect, job};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "renewal")]
enum Set {
    #[queue(drains = "old")]
    Work,
    #[queue(shards = 2)]
    Ordered,
    #[queue(kind = "classic")]
    Classic,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
enum Task {
    Succeeds,
    Dies,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Ordered, name = "keyed", key = account)]
struct Keyed {
    account: u8,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Classic, name = "plain")]
struct Plain;

/// A delay whose two levels are both unused for longer than the expiry.
const DELAY: Duration = Duration::from_secs(16 + 8);

/// A delay that outlasts the test, in one level.
const LONG_DELAY: Duration = Duration::from_secs(1 << 12);

/// More renewals than the default delivery limit of a level.
const MIN_ROUNDS: u32 = 25;

/// The start times of the tasks that have succeeded.
type Runs = Arc<Mutex<Vec<Instant>>>;

async fn start_worker(backend: &Arc<RabbitMqBackend>) -> (Running, Runs) {
    let runs = Runs::default();
    let recorded = runs.clone();
    let task = FnHandler::<Task, _>::new(move |task, _: JobContext| {
        std::future::ready(match task {
            Task::Succeeds => {
                recorded.lock().unwrap().push(Instant::now());
                Ok(())
            }
            Task::Dies => Err(JobError::fatal("broken")),
        })
    });
    let builder = Worker::<Set>::builder(backend.clone())
        .handler(task)
        .handler(FnHandler::<Keyed, _>::new(async |_, _: JobContext| Ok(())))
        .handler(FnHandler::<Plain, _>::new(async |_, _: JobContext| Ok(())));
    (Running::start(builder).await, runs)
}

async fn node_with_renewals() -> Node {
    let node = Node::start().await;
    require(broker_version(node.url()) >= (4, 0), "RabbitMQ 4.0");
    node
}

/// Returns the broker's warnings and errors from this position of its log on.
async fn complaints(node: &Node, from: usize) -> Vec<String> {
    let is_loud = |line: &&str| line.contains("[warning]") || line.contains("[error]");
    node.log().await[from..].lines().filter(is_loud).map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn under_an_expiry_no_job_or_dead_letter_is_lost_and_none_is_early() {
    let node = node_with_renewals().await;
    node.ctl(&["set_policy", "expiry", "^renewal", r#"{"expires": 15000}"#, "--apply-to", "queues"]).await;
    let admin = Admin::new(node.url());
    // The worker creates only the lowest levels, and knows nothing of the others.
    let (other, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let [old, unserved] = ["renewal.old", "renewal.unserved"].map(QueueConfig::new);
    other.declare(std::slice::from_ref(&old)).await.unwrap();
    let (backend, events) = connect(node.url(), RabbitMqOptions::default()).await;
    let (worker, runs) = start_worker(&backend).await;
    let rounds = AtomicU32::new(0);
    let renewing = async {
        loop {
            let began = Instant::now();
            backend.renew_queues().await;
            // A queue expires if two rounds are too far apart, so the output of a failure shows their times.
            println!("round {} took {:?}", rounds.fetch_add(1, Relaxed), began.elapsed());
            sleep(SECOND / 2).await;
        }
    };
    let checking = async {
        for queue in [Set::Ordered, Set::Classic] {
            worker.handle.pause(queue).unwrap();
        }
        until("the queues are paused", || worker.handle.paused().len() == 2).await;
        let producer = Producer::<Set>::new(other.clone()).await.unwrap();
        producer.enqueue(&Task::Dies).await.unwrap();
        producer.enqueue_after(&Keyed { account: 1 }, SECOND).await.unwrap();
        producer.enqueue_after(&Plain, SECOND).await.unwrap();
        other.publish(&job(&old, "waits"), Some(LONG_DELAY)).await.unwrap();
        let enqueued_at = Instant::now();
        for _ in 0..5 {
            producer.enqueue_after(&Task::Succeeds, DELAY).await.unwrap();
        }
        let renewed = BTreeSet::from_iter(node.queues().await);
        assert!(renewed.contains("renewal.ordered.delay.000"), "{renewed:?}");
        let log_start = node.log().await.len();

        // These queues are the youngest, so all others would expire before them.
        other.declare(std::slice::from_ref(&unserved)).await.unwrap();
        other.publish(&job(&unserved, "is lost"), Some(LONG_DELAY)).await.unwrap();
        until("the delay is over", || runs.lock().unwrap().len() == 5).await;
        until("there were enough renewals", || rounds.load(Relaxed) >= MIN_ROUNDS).await;
        eventually("the queues without a worker have expired", async || {
            node.queues().await.iter().all(|name| !name.starts_with(&unserved.name))
        })
        .await;

        assert_eq!(BTreeSet::from_iter(node.queues().await), renewed);
        assert!(runs.lock().unwrap().iter().all(|at| *at >= enqueued_at + DELAY), "a job was early");
        for queue in ["renewal.work.dead".to_owned(), delay_level_name(&old.name, 12)] {
            let kept = admin.take_all(&queue).await;
            assert_eq!(Vec::from_iter(kept.iter().map(|it| it.redelivered)), [false], "{queue}");
        }
        assert_eq!(complaints(&node, log_start).await, [""; 0]);
    };
    tokio::select! {
        () = renewing => {}
        () = checking => {}
    }
    assert_eq!((worker.ended(), backend.health().await.failed_renewal, events.lost()), (6, None, 0));
    for queue in [Set::Ordered, Set::Classic] {
        worker.handle.resume(queue).unwrap();
    }
    worker.until_ended(8).await;
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_renewal_degrades_health_only_if_every_worker_needs_the_permission() {
    let node = node_with_renewals().await;
    let allow_reading = async |read: &str| node.ctl(&["set_permissions", "guest", ".*", ".*", read]).await;
    let documented = r"^renewal\.(old|(work|classic|ordered)(\.delay\..*|\.s2\..*)?)$";
    allow_reading(documented).await;
    let log_start = node.log().await.len();
    let (backend, events) = connect(node.url(), RabbitMqOptions::default()).await;
    let (worker, runs) = start_worker(&backend).await;
    eventually("the worker tries a renewal by itself", async || {
        complaints(&node, log_start).await.iter().any(|line| line.contains("renewal.classic.dead"))
    })
    .await;
    let check_after_renewal = async || {
        backend.renew_queues().await;
        worker.handle.health().checks.into_iter().find(|check| check.name == "renewal")
    };
    backend.renew_queues().await;
    assert_eq!(backend.health().await.failed_renewal, None);

    allow_reading(&documented.replace(r"\.delay\..*|", "")).await;
    eventually("health is degraded", async || check_after_renewal().await.is_some()).await;
    let detail = check_after_renewal().await.unwrap().detail;
    for words in [".delay.00", "read access", "grant that permission"] {
        assert!(detail.contains(words), "{detail}");
    }
    let health = worker.handle.health();
    assert!(health.live && health.ready, "{health:?}");
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Task::Succeeds).await.unwrap();
    until("the job runs", || runs.lock().unwrap().len() == 1).await;

    allow_reading(documented).await;
    eventually("health recovers", async || check_after_renewal().await.is_none()).await;
    assert_eq!(events.lost(), 0);
    worker.stop().await;
}
