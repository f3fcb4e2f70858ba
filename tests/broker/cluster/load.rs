//! Runs jobs with every outcome on a cluster while nodes fail.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use queuey::{Error, prelude::*};
use queuey_broker_tests::{Admin, Cluster, Ledger, Node, Running, node_release, queue_set, until};
use tokio::time::{interval_at, sleep, timeout, timeout_at};
use uuid::Uuid;

use crate::{LONG_OUTAGE, SECOND, until_health_names};

/// Time without progress after which missing jobs count as lost. A delay level repeats an unconfirmed job
/// after three minutes, and sometimes only at its second check.
const PATIENCE: Duration = Duration::from_secs(400);
/// Time within which a new job must run after a fault.
const RESUME_TIMEOUT: Duration = Duration::from_secs(120);
/// Number of producers. Each enqueues one job per second, so that delayed jobs become due continuously.
const PRODUCERS: u32 = 25;
const RETRIES: [Duration; 2] = [SECOND, Duration::from_secs(2)];
/// Name of the test's connections on the broker.
const NAME: &str = "the load";

queue_set!(Set { Safe: |queue| queue.kind(QueueKind::Quorum).retry(RetryPolicy::steps(3, RETRIES)), Plain });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Safe, name = "safe_task")]
struct SafeTask(How);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Plain, name = "plain_task")]
struct PlainTask(How);

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum How {
    Succeeds,
    /// Enqueued with a delay of this many seconds.
    IsDelayed(u32),
    FailsTwice,
    DefersOnce,
    IsFatal,
    IsExhausted,
}

impl How {
    /// Returns the behavior of job `number`. Jobs on a classic queue are never delayed, because the broker
    /// drops jobs that become due while the queue's node is down.
    fn of(number: usize, kind: QueueKind) -> Self {
        match number % 20 {
            0 => How::IsFatal,
            _ if kind == QueueKind::Classic => How::Succeeds,
            1 => How::IsExhausted,
            2..6 => How::FailsTwice,
            6..9 => How::DefersOnce,
            late @ 9..14 => How::IsDelayed(late as u32 - 8),
            _ => How::Succeeds,
        }
    }

    /// Returns the expected dead-letter cause, or `None` if the job should succeed.
    fn cause(self) -> Option<DeadLetterCause> {
        match self {
            How::IsFatal => Some(DeadLetterCause::Fatal),
            How::IsExhausted => Some(DeadLetterCause::Exhausted),
            _ => None,
        }
    }
}

/// A failure to inject into the cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Fault {
    /// Kills a node and restarts it after this time.
    Crash(Which, Duration),
    /// Freezes a node for this time. Its connections stay open but get no replies.
    Freeze(Which, Duration),
    /// Cuts a node off from the other nodes, until a new job has run and for at least this time.
    Partition(Which, Duration),
    /// Raises the disk alarm of a node for this time.
    DiskAlarm(Which, Duration),
    /// Restarts all nodes gracefully, one at a time.
    RestartEach,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Which {
    /// The node that leads the quorum queue or hosts the classic queue. The test connects to another node.
    Leader,
    /// The node of the publishing connection, on which the delay queues were declared.
    Ours,
    /// The node of the consuming connections.
    Consumer,
    /// The node whose address the test lacks.
    Unused,
}

/// Runs jobs on a new cluster while injecting `faults`. Asserts that every job has its expected outcome, that
/// none runs early, and that the quorum queue keeps working while the node is down.
pub(crate) async fn load(kind: QueueKind, faults: &[Fault]) {
    let start = Instant::now();
    let has_partition = faults.iter().any(|fault| matches!(fault, Fault::Partition(..)));
    let cluster = if has_partition { Cluster::start_with_proxies().await } else { Cluster::start().await };
    println!("a cluster in {:.1?}", start.elapsed());
    run_load(Scene::set(cluster, kind).await, faults).await;
}

async fn run_load(scene: Scene, faults: &[Fault]) {
    let (start, kind) = (Instant::now(), scene.kind);
    let (jobs, is_over) = (150, AtomicBool::new(false));
    let inject = async {
        until("jobs flow", || scene.ledger.len() >= jobs).await;
        for fault in faults {
            println!("injecting {fault:?}");
            scene.suffer(*fault).await;
        }
        is_over.store(true, Relaxed);
    };
    tokio::join!(inject, scene.enqueue_all(jobs, &is_over));
    println!("{kind:?}, {faults:?}: {} jobs enqueued after {:.1?}", scene.ledger.len(), start.elapsed());
    scene.until_ended(&scene.open()).await;
    scene.end().await;
    println!("{kind:?}, {faults:?}: over after {:.1?}", start.elapsed());
}

/// A worker and a producer, connected to two nodes of three.
struct Scene {
    cluster: Cluster,
    kind: QueueKind,
    producer: Producer<Set>,
    worker: Running,
    ledger: Arc<Ledger>,
    /// Behavior of each job, including jobs whose enqueue failed.
    tasks: Mutex<HashMap<Uuid, How>>,
}

impl Scene {
    async fn set(cluster: Cluster, kind: QueueKind) -> Self {
        let [first, second, home] = cluster.members() else { panic!("three members") };
        // The node on which a queue is declared becomes its leader.
        let elsewhere = Arc::new(RabbitMqBackend::connect(home.url()).await.unwrap());
        Producer::<Set>::new(elsewhere.clone()).await.unwrap();
        elsewhere.close().await.unwrap();
        let options = RabbitMqOptions::default().connection_name(NAME).heartbeat(5 * SECOND);
        let options = options.with_addresses([second.url()]);
        let backend = Arc::new(RabbitMqBackend::with_options(first.url(), options).await.unwrap());
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let ledger = Arc::new(Ledger::default());
        let worker = Running::start(worker(backend, &ledger)).await;
        Scene { cluster, kind, producer, worker, ledger, tasks: Mutex::default() }
    }

    /// Enqueues at least `jobs` jobs, and continues until `is_over` is set.
    async fn enqueue_all(&self, jobs: usize, is_over: &AtomicBool) {
        let (next, start) = (AtomicUsize::new(0), tokio::time::Instant::now());
        let enqueue_some = async |producer| {
            let mut second = interval_at(start + producer * SECOND / PRODUCERS, SECOND);
            while let number = next.fetch_add(1, Relaxed)
                && (number < jobs || !is_over.load(Relaxed))
            {
                second.tick().await;
                let enqueued = self.enqueue(self.kind, How::of(number, self.kind));
                timeout(PATIENCE, enqueued).await.expect("a job is enqueued in the end");
            }
        };
        join_all((0..PRODUCERS).map(enqueue_some)).await;
    }

    /// Enqueues a job, retrying until it succeeds.
    async fn enqueue(&self, kind: QueueKind, how: How) -> Uuid {
        loop {
            match self.try_enqueue(kind, how).await {
                Some(job) => return job,
                None => sleep(SECOND / 10).await,
            }
        }
    }

    /// Enqueues a job under a new id, so that attempts are distinguishable. Returns `None` on failure.
    async fn try_enqueue(&self, kind: QueueKind, how: How) -> Option<Uuid> {
        let job = Uuid::now_v7();
        self.tasks.lock().unwrap().insert(job, how);
        let options = match how {
            How::IsDelayed(seconds) => {
                self.ledger.delayed(job, seconds * SECOND);
                EnqueueOptions::after(seconds * SECOND)
            }
            _ => EnqueueOptions::now(),
        };
        let enqueued = match kind {
            QueueKind::Quorum => self.producer.enqueue_with(&SafeTask(how), options.job_id(job)).await,
            _ => self.producer.enqueue_with(&PlainTask(how), options.job_id(job)).await,
        };
        match &enqueued {
            Ok(_) => self.ledger.enqueued(job),
            // The broker nacks in-flight publishes to a classic queue whose node fails. They may still be on
            // the queue when the node returns.
            Err(Error::Refused { .. }) if kind == QueueKind::Classic => {
                self.ledger.not_enqueued(job, &Error::Unconfirmed { job_id: job });
            }
            Err(error) => self.ledger.not_enqueued(job, error),
        }
        enqueued.ok()
    }

    /// Injects `fault`, and returns once all nodes run again.
    async fn suffer(&self, fault: Fault) {
        match fault {
            Fault::Crash(which, away) => {
                let node = self.node(which).await;
                node.kill9().await;
                let had = self.open();
                self.go_on(away).await;
                // Before 4.3, a delay level may stall for minutes; see docs/operating/clusters.md.
                if away >= LONG_OUTAGE && node_release() == "4.3" {
                    assert_eq!(self.until_ended(&had).await, 0, "jobs wait for the node");
                }
                node.restart().await;
            }
            Fault::Freeze(which, away) => {
                let node = self.node(which).await;
                node.pause().await;
                self.go_on(away).await;
                node.resume().await;
            }
            Fault::Partition(which, away) => {
                self.cluster.cut_off(self.node(which).await).await;
                self.go_on(away).await;
                self.cluster.heal().await;
                self.go_on(5 * SECOND).await;
            }
            Fault::DiskAlarm(which, time) => {
                let node = self.node(which).await;
                node.disk_alarm(true).await;
                until_health_names(&self.worker, "low on disk").await;
                sleep(time).await;
                node.disk_alarm(false).await;
                self.go_on(2 * SECOND).await;
            }
            Fault::RestartEach => {
                for node in self.cluster.members() {
                    node.stop().await;
                    self.go_on(Duration::ZERO).await;
                    node.restart().await;
                }
            }
        }
    }

    async fn node(&self, which: Which) -> &Node {
        let queue = if self.kind == QueueKind::Quorum { Set::Safe } else { Set::Plain };
        match which {
            Which::Leader => self.cluster.leader_of(queue.name()).await,
            Which::Ours => self.cluster.connected_to(&format!("{NAME} (publish)")).await,
            Which::Consumer => self.cluster.connected_to(&format!("{NAME} (consume)")).await,
            Which::Unused => &self.cluster.members()[2],
        }
    }

    /// Checks that a new job runs on the quorum queue, and waits for at least `away`.
    async fn go_on(&self, away: Duration) {
        let (start, had) = (Instant::now(), self.open());
        // The broker delivers some jobs to a consumer on an unreachable node, until its prefetch is full.
        let mut new = Vec::new();
        while !new.iter().any(|job| self.ledger.has_ended(*job)) {
            let enqueued = timeout_at((start + RESUME_TIMEOUT).into(), async {
                new.push(self.enqueue(QueueKind::Quorum, How::Succeeds).await);
                sleep(SECOND / 5).await;
            });
            enqueued.await.expect("a new job runs");
        }
        println!("a new job has run after {:.1?}", start.elapsed());
        sleep(away.saturating_sub(start.elapsed())).await;
        let late = had.iter().filter(|job| !self.ledger.has_ended(**job)).count();
        println!("of {} open jobs, {late} did not end within {:.1?}", had.len(), start.elapsed());
    }

    /// Returns the enqueued jobs that are unfinished.
    fn open(&self) -> Vec<Uuid> {
        let tasks = self.tasks.lock().unwrap();
        tasks
            .keys()
            .copied()
            .filter(|job| self.ledger.is_enqueued(*job) && !self.ledger.has_ended(*job))
            .collect()
    }

    /// Waits until `jobs` finish or progress stops. Returns the number of unfinished jobs.
    async fn until_ended(&self, jobs: &[Uuid]) -> usize {
        let open = || jobs.iter().filter(|job| !self.ledger.has_ended(**job)).count();
        let (mut last, mut since) = (open(), Instant::now());
        while last > 0 && since.elapsed() < PATIENCE {
            sleep(SECOND / 20).await;
            if open() != last {
                (last, since) = (open(), Instant::now());
            }
        }
        last
    }

    async fn end(self) {
        let Scene { cluster, producer, worker, ledger, tasks, .. } = self;
        let failures = worker.stats().settle_failures;
        worker.stop().await;
        producer.backend().close().await.unwrap();
        let admin = Admin::new(cluster.members()[0].url());
        let mut dead = HashMap::new();
        for queue in Set::all() {
            dead.extend(admin.take_dead_letters(queue.name()).await);
        }
        let ((unconfirmed, refused), runs) = (ledger.errors(), ledger.runs());
        println!(
            "{runs} runs, {} dead letters, {} jobs open, {unconfirmed} enqueues unconfirmed, {refused} refused, {failures} \
             settlements failed",
            dead.len(),
            ledger.open(),
        );
        println!("{} jobs ended more than once", ledger.assert_balanced(&[]));
        assert_ended_as_they_should(&tasks.into_inner().unwrap(), &ledger, &dead);
    }
}

/// Asserts that exactly the expected jobs are dead letters, with the expected causes.
fn assert_ended_as_they_should(tasks: &HashMap<Uuid, How>, ledger: &Ledger, dead: &HashMap<Uuid, String>) {
    let mut wrong = BTreeMap::new();
    for (job, how) in tasks {
        let (expected, found) = (how.cause().map(DeadLetterCause::as_str), dead.get(job).map(String::as_str));
        // A job whose enqueue failed may be absent.
        let is_there = found.is_some() || ledger.is_enqueued(*job);
        if is_there && expected != found {
            wrong.insert(*job, (*how, found));
        }
    }
    assert!(wrong.is_empty(), "{} jobs ended otherwise: {wrong:?}", wrong.len());
}

fn worker(backend: Arc<RabbitMqBackend>, ledger: &Arc<Ledger>) -> WorkerBuilder<Set> {
    let dead = ledger.clone();
    let hook = FnDeadLetterHook::new(move |letter: DeadLetter| {
        dead.dead(letter.envelope.job_id);
        std::future::ready(())
    });
    Worker::<Set>::builder(backend)
        .handler(FnHandler::<SafeTask, _>::with(ledger.clone(), async |ledger, task: SafeTask, ctx| {
            run(&ledger, task.0, &ctx)
        }))
        .handler(FnHandler::<PlainTask, _>::with(ledger.clone(), async |ledger, task: PlainTask, ctx| {
            run(&ledger, task.0, &ctx)
        }))
        .on_dead_letter(hook)
}

fn run(ledger: &Ledger, how: How, ctx: &JobContext) -> JobResult {
    ledger.began(ctx);
    let retry = RETRIES.get(ctx.attempt as usize - 1);
    match (how, retry) {
        (How::IsFatal, _) => return Err(JobError::fatal_msg("at once")),
        (How::IsExhausted | How::FailsTwice, Some(wait)) => {
            ledger.waits(ctx, *wait);
            return Err(JobError::retryable_msg("at first"));
        }
        (How::IsExhausted, None) => return Err(JobError::retryable_msg("always")),
        (How::DefersOnce, _) if ctx.deferrals == 0 => {
            ledger.waits(ctx, 3 * SECOND);
            return Err(JobError::deferred(3 * SECOND));
        }
        _ => ledger.finished(ctx.job_id),
    }
    Ok(())
}
