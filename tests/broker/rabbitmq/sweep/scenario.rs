//! Workloads of the sweep: a producer and a worker behind a proxy, and jobs with every outcome.

use std::{
    collections::HashSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use queuey::{
    DeadLetterMode, Envelope,
    ops::{self, Filter, Replay},
    prelude::*,
};
use queuey_broker_tests::{Admin, Fault, Frame, Ledger, Proxy, eventually, until, with_hold_queues};
use queuey_rabbitmq::topology::{dead_queue_name, deferred_queue_name};
use queuey_tests::simple_queue;
use serde_json::value::to_raw_value;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::sweep::events::Events;

/// Delay of retries, deferrals and delayed jobs.
pub(crate) const WAIT: Duration = Duration::from_secs(1);

/// Timeout of a run. It is shorter than the timeouts of `until` and `eventually`, which print less detail.
const PATIENCE: Duration = Duration::from_secs(45);

/// Interval between retries of a failed operation.
const PAUSE: Duration = Duration::from_millis(50);

/// A workload: a queue kind, the behavior of each job, and an extra condition.
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    kind: QueueKind,
    jobs: &'static [How],
    beside: Beside,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum How {
    Succeeds,
    IsDelayed,
    FailsOnce,
    DefersOnce,
    IsFatal,
    IsDiscarded,
    GoesBackOnce,
    IsSlow,
}

/// An extra condition of a scenario.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Beside {
    Nothing,
    /// The jobs are enqueued by one call.
    OneCall,
    /// The queue also has a malformed message.
    NoJob,
    /// There is no dead-letter queue for the first second.
    NoPlace,
    /// All jobs were delivered and requeued once before the worker starts.
    Redelivered,
    /// Like `Redelivered`, with recurring memory alarms.
    Alarms,
    /// The worker stops once a job runs, and a second worker runs the rest.
    Stop,
    /// The connections are cut once a job runs, so that the fault can hit the recovery.
    Loss,
    /// All jobs become dead letters, then the first and the last are replayed.
    Replayed,
    /// Events wait on a source when the worker starts.
    Moved,
}

use Beside::{Alarms, Loss, Moved, NoJob, NoPlace, Nothing, OneCall, Redelivered, Replayed, Stop};
use QueueKind::{Classic, Quorum};

pub(crate) static SCENARIOS: [Scenario; 19] = [
    scenario("success", Classic, &[How::Succeeds, How::Succeeds], Nothing),
    scenario("one-call", Classic, &[How::Succeeds; 5], OneCall),
    scenario("a-delay", Classic, &[How::IsDelayed], Nothing),
    scenario("retry", Classic, &[How::FailsOnce], Nothing),
    scenario("deferral", Classic, &[How::DefersOnce], Nothing),
    scenario("dead-letter", Classic, &[How::IsFatal], Nothing),
    scenario("discard", Classic, &[How::IsDiscarded], Nothing),
    scenario("hand-back", Classic, &[How::GoesBackOnce], Nothing),
    scenario("no-job", Classic, &[How::Succeeds], NoJob),
    scenario("no-place", Classic, &[How::IsFatal, How::Succeeds], NoPlace),
    scenario("redelivery", Classic, &[How::Succeeds, How::Succeeds], Redelivered),
    scenario("alarms", Classic, &[How::Succeeds, How::FailsOnce], Alarms),
    scenario("stop", Classic, &[How::IsSlow, How::IsSlow, How::IsSlow], Stop),
    scenario("recovery", Classic, &[How::IsSlow], Loss),
    scenario("levels", Quorum, &[How::IsDelayed, How::FailsOnce], Nothing),
    scenario("quorum", Quorum, &[How::Succeeds, How::IsFatal], Redelivered),
    scenario("replay", Classic, &[How::IsFatal; 3], Replayed),
    scenario("events", Classic, &[], Moved),
    scenario("events-quorum", Quorum, &[], Moved),
];

const fn scenario(name: &'static str, kind: QueueKind, jobs: &'static [How], beside: Beside) -> Scenario {
    Scenario { name, kind, jobs, beside }
}

/// Result of one run of a scenario.
pub(crate) struct Ran {
    pub(crate) frames: Vec<Frame>,
    /// True if the fault was injected.
    pub(crate) struck: bool,
    /// Number of jobs that finished more than once.
    pub(crate) twice: usize,
}

impl Scenario {
    /// Returns true if the scenario needs the broker with recurring alarms.
    pub(crate) fn has_alarms(&self) -> bool {
        self.beside == Alarms
    }

    /// Returns true if the worker moves events from a source.
    pub(crate) fn has_events(&self) -> bool {
        self.beside == Moved
    }

    /// Runs the scenario on a new queue, and injects `fault` if given.
    pub(crate) async fn run(&self, broker: &str, fault: Option<(Frame, Fault)>) -> Ran {
        static RUNS: AtomicUsize = AtomicUsize::new(0);
        let name = format!("sweep.{}.{}", self.name, RUNS.fetch_add(1, SeqCst));
        // Queue names must be `'static`. At most a few thousand are leaked.
        let queue = Queue { name: name.leak(), kind: self.kind };
        let proxy = Proxy::start(broker).await;
        if let Some((frame, fault)) = fault {
            proxy.plan(frame, fault);
            // The connections can reconnect in any order, so plan the fault on each.
            let reconnected = 3..=4;
            if reconnected.contains(&frame.connection) {
                reconnected.for_each(|connection| proxy.plan(Frame { connection, ..frame }, fault));
            }
        }
        let (ledger, fatal) = (Arc::<Ledger>::default(), Mutex::default());
        let events = self.has_events().then(|| Events::new(queue, ledger.clone()));
        let run = Run { scenario: self, broker, proxy, queue, ledger, fatal, events };
        tokio::select! {
            ran = run.until_its_end() => ran,
            () = run.tell_where_it_stands() => panic!("it takes for ever"),
        }
    }
}

struct Run<'a> {
    scenario: &'a Scenario,
    broker: &'a str,
    proxy: Proxy,
    queue: Queue,
    ledger: Arc<Ledger>,
    /// The jobs that were enqueued to become dead letters.
    fatal: Mutex<Vec<Uuid>>,
    /// `None` if the scenario has no source.
    events: Option<Events>,
}

/// The queue of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Queue {
    pub(crate) name: &'static str,
    pub(crate) kind: QueueKind,
}

impl QueueSet for Queue {
    fn all() -> &'static [Self] {
        &[Task::QUEUE]
    }

    fn name(&self) -> &'static str {
        self.name
    }

    fn config(&self) -> QueueConfig {
        simple_queue(self.name).kind(self.kind)
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Task::QUEUE.name).then_some(Task::QUEUE)
    }
}

#[derive(Serialize, Deserialize)]
struct Task(How);

/// Implemented manually, because each run uses a different queue.
impl Job for Task {
    type Queue = Queue;
    const NAME: &'static str = "task";
    const QUEUE: Queue = Queue { name: "sweep", kind: Classic };
}

impl Run<'_> {
    /// Sleeps until the run times out, then prints the state of the jobs, the queues and the proxy.
    async fn tell_where_it_stands(&self) {
        sleep(PATIENCE).await;
        let (admin, queue) = (Admin::new(self.broker), self.queue.name);
        let hold = deferred_queue_name(queue, ".deferred", WAIT.as_millis() as u32);
        println!(
            "{queue}: {} open, {} runs, {:?} on it, {:?} held, {:?} struck, {} connections",
            self.ledger.open(),
            self.ledger.runs(),
            admin.queue(queue).await,
            admin.queue(&hold).await,
            self.proxy.struck(),
            self.proxy.open(),
        );
    }

    async fn until_its_end(&self) -> Ran {
        let admin = Admin::new(self.broker);
        let backend = self.connect(self.proxy.url()).await;
        while backend.declare(&[self.queue.config()]).await.is_err() {
            sleep(PAUSE).await;
        }
        if self.scenario.beside == NoJob {
            admin.publish(self.queue.name, b"no job", Default::default()).await;
        }
        let worked_by = match self.scenario.beside {
            // Bypass the proxy, so that the fault hits only the replay.
            Replayed => self.connect(self.broker).await,
            _ => backend.clone(),
        };
        self.enqueue_all(&worked_by).await;
        if matches!(self.scenario.beside, Redelivered | Alarms) {
            admin.look_at_all(self.queue.name).await;
        }
        if let Some(events) = &self.events {
            events.fill_source(&admin).await;
        }
        self.work(&worked_by).await;
        if let Some(events) = &self.events {
            // Duplicates may still wait. They run before this last event.
            events.publish(&admin).await;
            self.work_rest().await;
            events.assert_moved(&admin).await;
        }
        if self.scenario.beside == Replayed {
            self.replay(&backend).await;
        }
        let mut there = HashSet::new();
        for queue in [self.queue.name.to_owned(), dead_queue_name(self.queue.name, ".dead")] {
            let jobs = admin.take_all(&queue).await.into_iter().map(|job| Envelope::from_bytes(&job.body));
            there.extend(jobs.map(|job| job.map_or(Uuid::nil(), |job| job.job_id)));
        }
        assert_eq!(there.contains(&Uuid::nil()), self.scenario.beside == NoJob);
        let fatal = self.fatal.lock().unwrap().clone();
        assert!(fatal.iter().all(|job| there.contains(job)), "a dead letter was lost");
        let twice = self.ledger.assert_balanced(&[]);
        Ran { frames: self.proxy.frames(), struck: !self.proxy.struck().is_empty(), twice }
    }

    async fn connect(&self, url: &str) -> Arc<RabbitMqBackend> {
        // `DeadLetterMode::Publish` leaves the dead-letter queue undeclared.
        let dead_letters =
            if self.scenario.beside == NoPlace { DeadLetterMode::Publish } else { DeadLetterMode::Declare };
        loop {
            let options = with_hold_queues().dead_letters(dead_letters);
            match RabbitMqBackend::with_options(url, options).await {
                Ok(backend) => {
                    // A renewal's connection would change the numbers of the later connections.
                    backend.skip_renewals();
                    return Arc::new(backend);
                }
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    async fn enqueue_all(&self, backend: &RabbitMqBackend) {
        if self.scenario.beside != OneCall {
            for how in self.scenario.jobs {
                while !self.enqueue(backend, *how).await {
                    sleep(PAUSE).await;
                }
            }
            return;
        }
        let mut left: Vec<How> = self.scenario.jobs.to_vec();
        while !left.is_empty() {
            let envelopes: Vec<_> = left.iter().map(|how| self.envelope(*how)).collect();
            let published = backend.publish_many(&envelopes).await;
            let mut results = envelopes.iter().zip(published);
            left.retain(|_| {
                results.next().is_some_and(|(envelope, result)| !self.note(envelope.job_id, &result))
            });
            sleep(PAUSE).await;
        }
    }

    /// Enqueues a job under a new id, so that attempts are distinguishable. Returns false on failure.
    async fn enqueue(&self, backend: &RabbitMqBackend, how: How) -> bool {
        let envelope = self.envelope(how);
        let delay = (how == How::IsDelayed).then_some(WAIT);
        self.ledger.delayed(envelope.job_id, delay.unwrap_or_default());
        let is_enqueued = self.note(envelope.job_id, &backend.publish(&envelope, delay).await);
        if is_enqueued && how == How::IsFatal {
            self.fatal.lock().unwrap().push(envelope.job_id);
        }
        is_enqueued
    }

    fn envelope(&self, how: How) -> Envelope {
        Envelope::raw(Task::NAME, self.queue.name, to_raw_value(&how).unwrap())
    }

    /// Records an enqueue result in the ledger. Returns true if the enqueue succeeded.
    fn note(&self, job: Uuid, result: &queuey::Result<()>) -> bool {
        match result {
            Ok(()) => self.ledger.enqueued(job),
            Err(error) => self.ledger.not_enqueued(job, error),
        }
        result.is_ok()
    }

    /// Runs all jobs, using a second worker if the first leaves some unfinished.
    async fn work(&self, backend: &Arc<RabbitMqBackend>) {
        let (stop, all_ended) = (CancellationToken::new(), || self.ledger.open() == 0);
        let beside = async {
            match self.scenario.beside {
                Stop => until("a job runs", || self.ledger.runs() > 0).await,
                Loss => {
                    until("a job runs", || self.ledger.runs() > 0).await;
                    self.proxy.cut();
                    // This job needs both connections to have recovered.
                    while !self.enqueue(backend, How::FailsOnce).await {
                        sleep(PAUSE).await;
                    }
                    until("all have ended", all_ended).await;
                }
                _ => until("all have ended", all_ended).await,
            }
            let (admin, dead) = (Admin::new(self.broker), dead_queue_name(self.queue.name, ".dead"));
            if self.scenario.beside == NoPlace {
                sleep(WAIT).await;
                admin.declare(&dead, Default::default()).await.unwrap();
            }
            if matches!(self.scenario.beside, NoJob | NoPlace) {
                eventually("it is put aside", async || admin.ready(&dead).await > 0).await;
            }
            stop.cancel();
        };
        tokio::join!(self.work_until(backend, &stop), beside);
        let _ = backend.close().await;
        if !all_ended() {
            self.work_rest().await;
        }
    }

    /// Runs the unfinished jobs in a worker that bypasses the proxy.
    async fn work_rest(&self) {
        let (backend, stop) = (self.connect(self.broker).await, CancellationToken::new());
        let rest = async {
            until("the rest has ended", || self.ledger.open() == 0).await;
            stop.cancel();
        };
        tokio::join!(self.work_until(&backend, &stop), rest);
        backend.close().await.unwrap();
    }

    /// Replays the first and the last dead letter, retrying until the replay succeeds.
    async fn replay(&self, backend: &Arc<RabbitMqBackend>) {
        let fatal = self.fatal.lock().unwrap().clone();
        let ([first, kept @ .., last], admin) = (&fatal[..], Admin::new(self.broker)) else {
            panic!("three died")
        };
        let replay = || Replay::of(Filter::new().id(*first).id(*last));
        let again = async || ops::DeadLetters::open(backend, self.queue.name).await?.replay(replay()).await;
        while !again().await.is_ok_and(|report| (report.failed, report.unseen) == (0, 0)) {
            sleep(PAUSE).await;
        }
        let _ = backend.close().await;
        let dead = dead_queue_name(self.queue.name, ".dead");
        eventually("the others are as they were", async || admin.ready(&dead).await == kept.len() as u32)
            .await;
        let replayed = admin.ready(self.queue.name).await;
        assert!(replayed >= 2, "{replayed} of 2 were replayed");
    }

    /// Runs a worker until `stop`. Like a supervisor, restarts the worker if it fails to start or exits.
    async fn work_until(&self, backend: &Arc<RabbitMqBackend>, stop: &CancellationToken) {
        while !stop.is_cancelled() {
            let (ledger, hook) = (self.ledger.clone(), self.ledger.clone());
            let handler = FnHandler::<Task, _>::with(ledger, async |ledger, Task(how), ctx| {
                run(&ledger, how, &ctx).await
            });
            let hook = FnDeadLetterHook::new(move |letter: DeadLetter| {
                hook.dead(letter.envelope.job_id);
                std::future::ready(())
            });
            let mut worker = Worker::<Queue>::builder(backend.clone())
                .queues(&[self.queue])
                .handler(handler)
                .on_dead_letter(hook);
            if let Some(events) = &self.events {
                worker = events.add_to(worker);
            }
            match worker.build().await {
                Ok(worker) => drop(worker.run_until(stop.clone().cancelled_owned()).await),
                Err(_) => sleep(PAUSE).await,
            }
        }
    }
}

async fn run(ledger: &Ledger, how: How, ctx: &JobContext) -> JobResult {
    ledger.began(ctx);
    match how {
        How::FailsOnce if ctx.attempt == 1 => {
            ledger.waits(ctx, WAIT);
            return Err(JobError::retry_after(WAIT, "at first"));
        }
        How::DefersOnce if ctx.deferrals == 0 => {
            ledger.waits(ctx, WAIT);
            return Err(JobError::deferred(WAIT));
        }
        How::IsFatal => return Err(JobError::fatal_msg("at once")),
        How::GoesBackOnce if ledger.runs() == 1 => return Err(JobError::requeue()),
        How::IsSlow => sleep(WAIT / 4).await,
        _ => {}
    }
    ledger.finished(ctx.job_id);
    if how == How::IsDiscarded { Err(JobError::discard_msg("not worth keeping")) } else { Ok(()) }
}
