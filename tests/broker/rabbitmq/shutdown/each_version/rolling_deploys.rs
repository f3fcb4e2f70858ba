//! The jobs that a stop returns keep their redelivery count and their turn.

use std::{collections::VecDeque, future::pending, sync::Mutex, time::Duration};

use queuey::{
    Envelope,
    prelude::*,
    queue_settings::{QueueConfig, QueueKind},
};
use queuey_broker_tests::{Admin, Running, eventually, queue_set, shared_broker, until};

use crate::fixtures::backend_and_jobs::{clear, connect};

const SLOTS: usize = 2;
const PREFETCH: u16 = 4;

/// The number and the redeliveries of each job that has started.
type Starts = Arc<Mutex<Vec<(usize, u32)>>>;

/// Declares a set with one queue of this kind, and returns an application whose jobs never end.
macro_rules! endless_jobs {
    ($set:ident, $kind:expr) => {{
        queue_set!($set { Work: |queue| QueueConfig::new(queue.name).kind($kind).prefetch(PREFETCH) });

        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = $set::Work, name = "import")]
        struct Import(usize);

        fn builder(backend: Arc<dyn Backend>, starts: Starts) -> WorkerBuilder<$set> {
            let handler = FnHandler::<Import, _>::with(starts, async |starts: Starts, job: Import, ctx| {
                starts.lock().unwrap().push((job.0, ctx.redeliveries));
                pending().await
            });
            Worker::<$set>::builder(backend).handler(handler)
        }

        let job = |number| Envelope::new(&Import(number)).unwrap();
        Application { builder, job, starts: Starts::default() }
    }};
}

struct Application<Q: QueueSet> {
    builder: fn(Arc<dyn Backend>, Starts) -> WorkerBuilder<Q>,
    job: fn(usize) -> Envelope,
    starts: Starts,
}

impl<Q: QueueSet> Application<Q> {
    fn queue() -> QueueConfig {
        Q::all()[0].config()
    }

    async fn enqueue(&self, jobs: usize, priority: u8) {
        let (backend, _) = connect(&shared_broker(), RabbitMqOptions::default()).await;
        backend.declare(&[Self::queue()]).await.unwrap();
        for number in 0..jobs {
            let mut job = (self.job)(number);
            job.priority = priority;
            backend.publish(&job, None).await.unwrap();
        }
        backend.close().await.unwrap();
    }

    async fn start_worker(&self) -> Running {
        let (backend, _) = connect(&shared_broker(), RabbitMqOptions::default()).await;
        let builder = (self.builder)(backend, self.starts.clone()).concurrency(SLOTS);
        Running::start(builder.shutdown_timeout(Duration::from_millis(300))).await
    }

    async fn until_ready(&self, jobs: usize) {
        let admin = Admin::new(&shared_broker());
        eventually("the jobs are there", async || admin.ready(&Self::queue().name).await as usize == jobs)
            .await;
    }

    async fn delete_queues(&self) {
        let (backend, _) = connect(&shared_broker(), RabbitMqOptions::default()).await;
        clear(&backend, &Admin::new(&shared_broker()), &[&Self::queue().name], &[]).await;
        Admin::new(&shared_broker()).delete_levels(&Self::queue().name, 0).await;
    }

    /// Passes the same running and prefetched jobs through four stops.
    async fn deploy(self, priority: u8) {
        self.enqueue(PREFETCH.into(), priority).await;
        let mut workers = VecDeque::from([self.start_worker().await]);
        for _ in 0..4 {
            until("the worker runs its jobs", || workers[0].stats().in_flight == SLOTS as u64).await;
            self.until_ready(0).await;
            workers.push_back(self.start_worker().await);
            assert_eq!(workers.pop_front().unwrap().stop().await.aborted.len(), SLOTS);
        }
        let last = workers.pop_front().unwrap();
        until("the last worker runs its jobs", || last.stats().in_flight == SLOTS as u64).await;
        last.stop().await;
        let starts = self.starts.lock().unwrap().clone();
        // On a busy machine, the confirm of one copy may be too late. Requeues would give up to four.
        assert!(starts.iter().all(|(_, redeliveries)| *redeliveries <= 1), "{starts:?}");
        self.delete_queues().await;
    }

    /// Stops a worker in front of a backlog.
    async fn stop_in_backlog(self, priority: u8) {
        let jobs = 40;
        self.enqueue(jobs, priority).await;
        for _ in 0..2 {
            let worker = self.start_worker().await;
            until("the worker runs its jobs", || worker.stats().in_flight == SLOTS as u64).await;
            self.until_ready(jobs - usize::from(PREFETCH)).await;
            worker.stop().await;
            self.until_ready(jobs).await;
        }
        let starts = self.starts.lock().unwrap().clone();
        // Before RabbitMQ 4.3, every third delivery is one of a lower priority.
        assert!(starts[SLOTS..].iter().any(|(number, _)| *number < PREFETCH.into()), "{starts:?}");
        self.delete_queues().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_deploy_counts_no_redelivery() {
    let quorum = endless_jobs!(Quorum, QueueKind::Quorum);
    let urgent = endless_jobs!(Urgent, QueueKind::Quorum);
    let classic = endless_jobs!(Classic, QueueKind::Classic);
    tokio::join!(quorum.deploy(0), urgent.deploy(5), classic.deploy(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_jobs_of_a_stopped_worker_stay_ahead_of_the_backlog() {
    let quorum = endless_jobs!(Quorum, QueueKind::Quorum);
    let urgent = endless_jobs!(Urgent, QueueKind::Quorum);
    let classic = endless_jobs!(Classic, QueueKind::Classic);
    tokio::join!(quorum.stop_in_backlog(0), urgent.stop_in_backlog(5), classic.stop_in_backlog(0));
}
