//! The order in which a backlog starts while its jobs become slower and faster.

use std::{sync::Mutex, time::Duration};

use queuey::{prelude::*, queue_settings::QueueKind};
use queuey_broker_tests::{
    Admin, Direction, Proxy, Running, eventually, queue_set, require_4_3, shared_broker, until,
};
use tokio::{sync::watch, time::sleep};

use crate::fixtures::backend_and_jobs::{clear, connect};

queue_set!(Set {
    Hiccups: |queue| QueueConfig::new(queue.name),
    Quorum: |queue| QueueConfig::new(queue.name).concurrency(4),
    Classic: |queue| QueueConfig::new(queue.name).concurrency(4).kind(QueueKind::Classic),
});

#[derive(Serialize, Deserialize)]
struct Mail<const QUEUE: usize>(usize);

impl<const QUEUE: usize> Job for Mail<QUEUE> {
    type Queue = Set;
    const NAME: &'static str = "mail";
    const QUEUE: Set = [Set::Hiccups, Set::Quorum, Set::Classic][QUEUE];
}

/// A backlog with a worker, whose handlers wait while their service is down.
struct Backlog<const QUEUE: usize> {
    admin: Admin,
    proxy: Proxy,
    backend: Arc<RabbitMqBackend>,
    worker: Running,
    is_up: watch::Sender<bool>,
    /// The numbers of the jobs, in the order of their starts.
    started: Arc<Mutex<Vec<usize>>>,
}

impl<const QUEUE: usize> Backlog<QUEUE> {
    async fn start(url: &str, jobs: usize, job_time: Duration) -> Self {
        let (backend, _) = connect(url, RabbitMqOptions::default()).await;
        backend.declare(&[Mail::<QUEUE>::QUEUE.config()]).await.unwrap();
        let producer = Producer::<Set>::new_undeclared(backend.clone());
        // Only jobs that are confirmed in turn have an order.
        for first in (0..jobs).step_by(20) {
            producer.try_enqueue_many(&Vec::from_iter((first..first + 20).map(Mail::<QUEUE>))).await.unwrap();
        }
        let is_up = watch::Sender::new(true);
        let started = Arc::<Mutex<Vec<usize>>>::default();
        let state = (started.clone(), is_up.subscribe(), job_time);
        let handler = FnHandler::with(
            state,
            async |(started, mut is_up, job_time), job: Mail<QUEUE>, _: JobContext| {
                started.lock().unwrap().push(job.0);
                is_up.wait_for(|is_up| *is_up).await.unwrap();
                sleep(job_time).await;
                Ok(())
            },
        );
        let proxy = Proxy::start(url).await;
        let (proxied, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
        let builder = Worker::<Set>::builder(proxied).queues(&[Mail::<QUEUE>::QUEUE]).handler(handler);
        let worker = Running::start(builder.close_backend_on_shutdown(true)).await;
        Backlog { admin: Admin::new(url), proxy, backend, worker, is_up, started }
    }

    /// Waits for the end of all jobs, and returns their numbers in the order of their starts.
    async fn finish(self, jobs: usize) -> Vec<usize> {
        let queue = Mail::<QUEUE>::QUEUE.name();
        self.worker.until_ended(jobs as u64).await;
        self.worker.stop().await;
        clear(&self.backend, &self.admin, &[queue], &[]).await;
        self.admin.delete_levels(queue, 0).await;
        self.started.lock().unwrap().clone()
    }
}

/// Returns the largest number of later jobs that have started before one job.
fn most_overtakers(started: &[usize]) -> usize {
    let overtakers = |at: usize| started[..at].iter().filter(|other| **other > started[at]).count();
    (0..started.len()).map(overtakers).max().unwrap()
}

/// Lets the service of a worker with a reserve fail until the worker has returned that reserve.
async fn return_a_surplus<const QUEUE: usize>(url: &str) {
    const JOBS: usize = 1_500;
    const URGENT: usize = JOBS;
    let backlog = Backlog::<QUEUE>::start(url, JOBS, Duration::from_millis(20)).await;
    let queue = Mail::<QUEUE>::QUEUE.name();
    backlog.proxy.set_latency(Direction::ToClient, Duration::from_millis(200));
    let held = async || {
        (JOBS as u64 - u64::from(backlog.admin.ready(queue).await)).saturating_sub(backlog.worker.ended())
    };
    eventually("the worker has a reserve", async || held().await > 40).await;
    backlog.is_up.send_replace(false);
    let producer = Producer::<Set>::new_undeclared(backlog.backend.clone());
    producer.enqueue_with(&Mail::<QUEUE>(URGENT), EnqueueOptions::now().priority(2)).await.unwrap();
    until("the worker returns jobs", || backlog.worker.stats().requeued > 0).await;
    eventually("the worker has no surplus", async || held().await <= 12).await;
    let before = backlog.started.lock().unwrap().len();
    backlog.proxy.set_latency(Direction::ToClient, Duration::ZERO);
    backlog.is_up.send_replace(true);

    let started = backlog.finish(JOBS + 1).await;
    let urgent = started.iter().position(|job| *job == URGENT).unwrap();
    assert!(urgent <= before + 20, "{} jobs start before the urgent job", urgent - before);
    let overtakers = most_overtakers(&started);
    assert!(overtakers <= 300, "one job is overtaken by {overtakers}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_returned_surplus_stays_between_urgent_jobs_and_the_backlog_of_a_quorum_queue() {
    let url = shared_broker();
    require_4_3(&url);
    return_a_surplus::<1>(&url).await;
}

mod each_version {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_service_that_slows_down_five_times_costs_no_job_its_place() {
        const JOBS: usize = 3_000;
        let backlog = Backlog::<0>::start(&shared_broker(), JOBS, Duration::from_millis(50)).await;
        for round in 1..=5 {
            backlog.worker.until_ended(round * 400).await;
            backlog.is_up.send_replace(false);
            sleep(Duration::from_millis(1_500)).await;
            backlog.is_up.send_replace(true);
        }
        let overtakers = most_overtakers(&backlog.finish(JOBS).await);
        println!("one job is overtaken by {overtakers}");
        assert!(overtakers <= 300, "one job is overtaken by {overtakers}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_returned_surplus_keeps_its_place_in_a_classic_queue() {
        return_a_surplus::<2>(&shared_broker()).await;
    }
}
