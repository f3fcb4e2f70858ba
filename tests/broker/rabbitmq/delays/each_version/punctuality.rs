//! Plain retries that share their delay levels with deferred and urgent jobs.

use std::{
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use queuey::{prelude::*, queue_settings::QueueKind, worker_monitoring::CheckState};
use queuey_broker_tests::{
    Admin, Captured, Running, broker_version, captured, queue_set, shared_broker, until,
};

use crate::fixtures::backend_and_jobs::{clear, connect};

const RETRIES: usize = 60;

/// The delay of each job, which is that of one level.
const DELAY: Duration = Duration::from_secs(4);

queue_set!(Set {
    Punctual: |queue| QueueConfig::new(queue.name),
    Default: |queue| QueueConfig::new(queue.name),
    Classic: |queue| QueueConfig::new(queue.name).kind(QueueKind::Classic),
});

// Each queue has its own job type.
const PUNCTUAL: usize = 0;
const DEFAULT: usize = 1;
const CLASSIC: usize = 2;

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Task<const CASE: usize> {
    /// A job that defers itself again and again.
    Poll,
    /// A delayed job of priority 9 that enqueues the next one.
    Urgent,
    FailOnce,
}

impl<const CASE: usize> Job for Task<CASE> {
    type Queue = Set;
    const NAME: &'static str = "task";
    const QUEUE: Set = [Set::Punctual, Set::Default, Set::Classic][CASE];
}

#[derive(Default)]
struct Runs {
    retries: AtomicUsize,
    /// Runs of the other jobs between the first and the last retry.
    between_retries: AtomicUsize,
    /// Runs of the other jobs that lack the priority of their envelope.
    demoted: AtomicUsize,
}

async fn run<const CASE: usize>(
    (runs, producer): (Arc<Runs>, Producer<Set>),
    task: Task<CASE>,
    ctx: JobContext,
) -> JobResult {
    if let Task::FailOnce = task {
        if ctx.attempt == 1 {
            return Err(JobError::retry_after(DELAY, "as planned"));
        }
        runs.retries.fetch_add(1, SeqCst);
        return Ok(());
    }
    if (1..RETRIES).contains(&runs.retries.load(SeqCst)) {
        runs.between_retries.fetch_add(1, SeqCst);
    }
    if ctx.priority < 9 {
        runs.demoted.fetch_add(1, SeqCst);
    }
    if let Task::Poll = task {
        return Err(JobError::deferred(DELAY));
    }
    producer.enqueue_with(&task, EnqueueOptions::after(DELAY).priority(9)).await?;
    Ok(())
}

struct Application {
    backend: Arc<RabbitMqBackend>,
    queue: Set,
    worker: Running,
    runs: Arc<Runs>,
}

impl Application {
    /// Starts five polling jobs and two urgent ones, and then the jobs that fail once.
    async fn start<const CASE: usize>(url: &str) -> Self {
        let options = RabbitMqOptions::default();
        let options = if CASE == PUNCTUAL { options.punctual_delays(true) } else { options };
        let (backend, _) = connect(url, options).await;
        let queue = Task::<CASE>::QUEUE;
        let producer = Producer::<Set>::new_undeclared(backend.clone());
        let runs = Arc::<Runs>::default();
        let handler = FnHandler::with((runs.clone(), producer.clone()), run::<CASE>);
        let builder = Worker::<Set>::builder(backend.clone()).queues(&[queue]);
        let worker = Running::start(builder.handler(handler)).await;
        for _ in 0..5 {
            producer.enqueue_with(&Task::<CASE>::Poll, EnqueueOptions::deferred(DELAY)).await.unwrap();
        }
        for _ in 0..2 {
            let options = EnqueueOptions::after(DELAY).priority(9);
            producer.enqueue_with(&Task::<CASE>::Urgent, options).await.unwrap();
        }
        // Retries that become due with those jobs would pass while the level has none of them.
        tokio::time::sleep(DELAY / 2).await;
        producer.try_enqueue_many(&[Task::<CASE>::FailOnce; RETRIES]).await.unwrap();
        Application { backend, queue, worker, runs }
    }

    /// Returns the detail of the check that reports late delays, if there is one.
    fn lateness(&self) -> Option<String> {
        let health = self.worker.handle.health();
        let check = health.checks.into_iter().find(|check| check.name == "delays")?;
        assert!(check.state == CheckState::Degraded && health.live);
        Some(check.detail)
    }

    async fn expect_punctual_retries(&self, log: &Captured) {
        until("all retries have run", || self.runs.retries.load(SeqCst) == RETRIES).await;
        // A level that goes by priority releases two of the other jobs for each retry.
        let between = self.runs.between_retries.load(SeqCst);
        println!("{between} other jobs ran between the first and the last retry");
        assert!(between < RETRIES, "{between} other jobs ran between the retries");
        assert_eq!(self.runs.demoted.load(SeqCst), 0);
        assert_eq!((self.lateness(), log.lines_with(&["punctual_delays"])), (None, 0));
    }

    async fn stop(self, url: &str) {
        self.worker.stop().await;
        let admin = Admin::new(url);
        clear(&self.backend, &admin, &[self.queue.name()], &[]).await;
        admin.delete_levels(self.queue.name(), 2).await;
    }
}

#[tokio::test]
async fn punctual_retries_wait_for_no_other_job() {
    let url = shared_broker();
    let (log, _guard) = captured();
    // A classic queue needs no option.
    for application in [Application::start::<PUNCTUAL>(&url).await, Application::start::<CLASSIC>(&url).await]
    {
        application.expect_punctual_retries(&log).await;
        application.stop(&url).await;
    }
}

#[tokio::test]
async fn retries_are_punctual_or_reported() {
    let url = shared_broker();
    let (log, _guard) = captured();
    let application = Application::start::<DEFAULT>(&url).await;
    if ((4, 0)..(4, 3)).contains(&broker_version(&url)) {
        // On a busy machine, all retries can become due while the level has no other job, and then none is late.
        let producer = Producer::<Set>::new_undeclared(application.backend.clone());
        for wave in 1.. {
            let has_run = || application.runs.retries.load(SeqCst) >= wave * RETRIES;
            until("health reports the lateness", || application.lateness().is_some() || has_run()).await;
            if application.lateness().is_some() {
                break;
            }
            assert!(wave < 5, "no retry was late");
            tokio::time::sleep(DELAY / 2).await;
            producer.try_enqueue_many(&[Task::<DEFAULT>::FailOnce; RETRIES]).await.unwrap();
        }
        let detail = application.lateness().unwrap();
        let words = [application.queue.name(), "`punctual_delays(true)`", "4.3"];
        assert!(words.iter().all(|word| detail.contains(word)), "{detail}");
        assert_eq!(log.lines_with(&[&["WARN"], &words[..]].concat()), 1);
    } else {
        application.expect_punctual_retries(&log).await;
    }
    application.stop(&url).await;
}
