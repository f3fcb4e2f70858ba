//! Health and cancelling while a worker's node is frozen or cut off. The workers have the default options.

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use queuey::{WorkerBuilder, prelude::*, queue_settings::QueueKind::Quorum};
use queuey_broker_tests::{Cluster, Ledger, Node, Running, is_long, queue_set, until};
use tokio::time::sleep;
use uuid::Uuid;

use crate::{SECOND, until_health_names};

/// Duration of a job. A worker runs one job at a time, so its other jobs wait in the prefetch.
const JOB_TIME: Duration = Duration::from_millis(500);

const NAME: &str = "the worker";
const NO_STARTS: [Duration; 0] = [];

queue_set!(Set { Work: |queue| queue.kind(Quorum).prefetch(16) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "call")]
struct Call;

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_reports_a_frozen_or_cut_off_node_and_keeps_cancellations() {
    let cluster = Cluster::start_with_proxies().await;
    let [home, second, third] = cluster.members() else { panic!("three members") };
    let scene = Scene::at(home).await;
    // The first worker's node leads the streams.
    scene.start_worker(home, None).await.stop().await;

    let worker = scene.start_worker(second, None).await;
    for _ in 0..if is_long() { 10 } else { 3 } {
        scene.cancel_during_a_freeze(&worker, second).await;
    }
    assert!(worker.stats().cancelled > 0);
    scene.enqueue(4).await;
    second.pause().await;
    until_health_names(&worker, "frozen").await;
    second.resume().await;
    until("all jobs have run", || scene.runs.ledger.open() == 0).await;
    worker.stop().await;

    // A worker with one address notices only that the queue's leader is on the other side.
    let follower =
        if cluster.leader_of(Set::Work.name()).await.url() == second.url() { third } else { second };
    let worker = scene.start_worker(follower, None).await;
    cluster.cut_off(follower).await;
    until_health_names(&worker, "cut off").await;
    cluster.heal().await;
    until("health recovers", || {
        worker.handle.health().checks.iter().all(|check| !check.detail.contains("cut off"))
    })
    .await;
    worker.stop().await;

    let worker = scene.start_worker(second, Some(third)).await;
    scene.cancel_during_a_partition(&worker, &cluster).await;
    worker.stop().await;
    scene.runs.ledger.assert_balanced(&[]);
}

/// Before RabbitMQ 4.3, each bind waits until the cluster drops the frozen node.
#[tokio::test(flavor = "multi_thread")]
async fn a_worker_leaves_a_frozen_node_and_runs_jobs_before_the_cluster_drops_it() {
    let cluster = Cluster::start().await;
    let [home, second, third] = cluster.members() else { panic!("three members") };
    let scene = Scene::at(home).await;
    let worker = Running::start(scene.worker(second, Some(third)).await).await;
    scene.enqueue(1).await;

    let frozen = cluster.connected_to(&format!("{NAME} (consume)")).await;
    frozen.pause().await;
    // The broker fills the prefetch of the consumer on the frozen node.
    scene.enqueue(20).await;
    assert_no_node_is_dropped(home).await;
    frozen.resume().await;
    until("all jobs have run", || scene.runs.ledger.open() == 0).await;
    worker.stop().await;
}

/// Retries take the same path, and would fill a worker's prefetch while they wait.
#[tokio::test(flavor = "multi_thread")]
async fn a_producer_leaves_a_frozen_node_and_delays_jobs_before_the_cluster_drops_it() {
    let cluster = Cluster::start().await;
    let [home, second, third] = cluster.members() else { panic!("three members") };
    let scene = Scene::at(home).await;
    let worker = Running::start(scene.worker(home, None).await).await;
    let options = RabbitMqOptions::default().connection_name("mover").with_addresses([third.url()]);
    let backend = RabbitMqBackend::with_options(second.url(), options.publish_timeout(100 * SECOND));
    let mover = Producer::<Set>::new(Arc::new(backend.await.unwrap())).await.unwrap();
    let run_delayed = async |producer: &Producer<Set>| {
        scene.runs.ledger.enqueued(producer.enqueue_after(&Call, 3 * SECOND).await.unwrap());
        until("the job has run", || scene.runs.ledger.open() == 0).await;
    };
    // The node of the first delay leads the levels.
    run_delayed(&scene.producer).await;
    run_delayed(&mover).await;

    cluster.connected_to("mover").await.pause().await;
    // The first job is already on its way when the connection is lost.
    run_delayed(&mover).await;
    run_delayed(&mover).await;
    assert_no_node_is_dropped(home).await;
    worker.stop().await;
}

async fn assert_no_node_is_dropped(home: &Node) {
    assert_eq!(home.ctl(&["eval", "length(nodes())."]).await.trim(), "2", "the node is dropped already");
}

struct Scene {
    producer: Producer<Set>,
    runs: Arc<Runs>,
}

#[derive(Default)]
struct Runs {
    ledger: Ledger,
    starts: Mutex<Vec<(Uuid, Instant)>>,
}

impl Scene {
    async fn at(home: &Node) -> Self {
        let producer = Producer::<Set>::new(queuey::connect(home.url()).await.unwrap()).await.unwrap();
        Scene { producer, runs: Arc::default() }
    }

    async fn start_worker(&self, node: &Node, other: Option<&Node>) -> Running {
        let worker = Running::start(self.worker(node, other).await.control(true)).await;
        until("the worker is ready", || worker.handle.health().ready).await;
        worker
    }

    async fn worker(&self, node: &Node, other: Option<&Node>) -> WorkerBuilder<Set> {
        let options = RabbitMqOptions::default().connection_name(NAME).with_addresses(other.map(Node::url));
        let backend = Arc::new(RabbitMqBackend::with_options(node.url(), options).await.unwrap());
        let handler = FnHandler::<Call, _>::with(self.runs.clone(), async |runs: Arc<Runs>, _, ctx| {
            runs.starts.lock().unwrap().push((ctx.job_id, Instant::now()));
            sleep(JOB_TIME).await;
            runs.ledger.finished(ctx.job_id);
            Ok(())
        });
        Worker::builder(backend).concurrency(1).handler(handler)
    }

    async fn cancel_during_a_freeze(&self, worker: &Running, node: &Node) {
        let (ended, jobs) = (worker.ended(), self.enqueue(15).await);
        node.pause().await;
        let thaw = async {
            sleep(3 * SECOND).await;
            node.resume().await;
        };
        let (returned, ()) = tokio::join!(self.cancel(&jobs), thaw);
        worker.until_ended(ended + 15).await;
        assert_eq!(self.starts_after(&jobs, returned), NO_STARTS, "cancelled jobs have started");
    }

    /// The worker reads the cancel log from its node's replica, which seems complete until the worker leaves.
    async fn cancel_during_a_partition(&self, worker: &Running, cluster: &Cluster) {
        let node = cluster.connected_to(&format!("{NAME} (consume)")).await;
        let mut prefetched = self.enqueue(15).await;
        cluster.cut_off(node).await;
        let began = Instant::now();
        let (returned, ()) = tokio::join!(self.cancel(&prefetched), until_health_names(worker, "cut off"));
        // The broker still delivers some jobs to the consumer on the other side.
        let mut later = Vec::new();
        while self.starts_after(&later, began).is_empty() {
            assert!(began.elapsed() < 50 * SECOND, "the worker stays on its node");
            later.push(self.enqueue_one().await);
            sleep(JOB_TIME).await;
        }
        println!("a new job starts {:.1?} after the cut", began.elapsed());
        println!("starts after the cancellation: {:.1?}", self.starts_after(&prefetched, returned));
        let (moved, cancelled, job) = (Instant::now(), worker.stats().cancelled, Uuid::now_v7());
        self.runs.ledger.enqueued(job);
        self.cancel(&[job]).await;
        self.producer.enqueue_with(&Call, EnqueueOptions::now().job_id(job)).await.unwrap();
        cluster.heal().await;
        until("the old node's jobs end", || self.runs.ledger.open() == 0).await;
        until("a job is discarded", || worker.stats().cancelled > cancelled).await;
        prefetched.push(job);
        assert_eq!(self.starts_after(&prefetched, moved), NO_STARTS, "cancelled jobs have started");
    }

    /// Enqueues jobs, and waits for a start.
    async fn enqueue(&self, count: usize) -> Vec<Uuid> {
        let (began, mut jobs) = (Instant::now(), Vec::new());
        for _ in 0..count {
            jobs.push(self.enqueue_one().await);
        }
        until("a job starts", || !self.starts_after(&jobs, began).is_empty()).await;
        jobs
    }

    async fn enqueue_one(&self) -> Uuid {
        let job = self.producer.enqueue(&Call).await.unwrap();
        self.runs.ledger.enqueued(job);
        job
    }

    /// Cancels jobs, and returns the time at which the call has returned.
    async fn cancel(&self, jobs: &[Uuid]) -> Instant {
        self.producer.cancel_many(jobs).await.unwrap();
        for job in jobs {
            self.runs.ledger.finished(*job);
        }
        Instant::now()
    }

    /// Returns the time from `since` to each later start of one of `jobs`.
    fn starts_after(&self, jobs: &[Uuid], since: Instant) -> Vec<Duration> {
        let starts = self.runs.starts.lock().unwrap();
        let of_jobs = starts.iter().filter(|(job, _)| jobs.contains(job));
        of_jobs.filter_map(|(_, at)| at.checked_duration_since(since)).collect()
    }
}
