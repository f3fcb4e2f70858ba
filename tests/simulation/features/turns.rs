//! A long backlog whose service is fast and slow in turn. It has its own queue and workers.
//!
//! A *turn* is the wait of a job for one run. During a turn, later jobs of the same priority and all jobs of a lower one
//! start only as far as the workers' prefetch allows. [`turns_of`] has the deliberate exceptions that can occur here, and
//! `queuey-core/ARCHITECTURE.md` lists all of them.

use queuey::ops::{DeadLetters, Filter, Replay};
use queuey_tests::{Hooked, Running};

use super::prelude::*;
use crate::{
    application::Application,
    history::Ending,
    link::Link,
    memory,
    scenario::Fault,
    side::{OPEN, SideRun},
};

const KEEPS_TURN: &str = "a job is overtaken only as far as the prefetch allows";

const ROLE: &str = "job of a long backlog";

/// Notes of a job: the priority of its enqueue, the time of its replay, and that its handler requeues it once.
const PRIORITY: &str = "priority";
const REPLAYED_AT: &str = "replayed at";
const REQUEUES: &str = "requeues";

/// Note with the time at which the first worker pauses.
const PAUSED_AT: &str = "paused at";

/// Note with the number of jobs that all workers hold at the start of a run.
const PREFETCHED: &str = "prefetched";

const BACKLOG: usize = 600;
const SLOTS: usize = 4;

/// Number of jobs that one worker may hold: twice its slots, and the jobs of two round trips.
const MAX_PREFETCHED: usize = 60;

/// Time of a job while the service is fast, and the time for which it stays fast.
const FAST_JOB_MS: u64 = 20;
const FAST_MS: u64 = 600;

const SLOWDOWNS: u64 = 5;

/// Delay of each retry and deferral.
const DELAY_MS: u64 = 1_000;

const PAUSE_MS: u64 = 1_000;

#[derive(Debug, Clone, Copy)]
struct Turns {
    is_classic: bool,
    workers: usize,
    round_trip: u64,
    /// Time of a job while the service is slow, and the time for which it stays slow.
    slow_job_ms: u64,
    slow_ms: u64,
    /// Behavior of every second job of the backlog.
    behavior: Behavior,
    /// Priority of the urgent jobs. With 1, a returned job would lose its place, so the workers must keep their surplus.
    urgent: u8,
    trouble: Option<Trouble>,
}

/// An event in the first worker, while the service is slow.
#[derive(Debug, Clone, Copy)]
enum Trouble {
    Cut,
    Pause,
    Deploy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "turns")]
enum Lines {
    #[queue(deferral_keeps_priority = true, retry(max_attempts = 3, backoff = "fixed", delay = "1s"))]
    Quorum,
    #[queue(kind = "classic", deferral_keeps_priority = true)]
    #[queue(retry(max_attempts = 3, backoff = "fixed", delay = "1s"))]
    Classic,
}

side_job!(Call<const IS_CLASSIC: bool> in Lines {
    const NAME: &'static str = "call";
    const QUEUE: Lines = if IS_CLASSIC { Lines::Classic } else { Lines::Quorum };
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    let short = [(100, 1_500, 1), (1_500, 1_500, 1), (1_500, 1_500, 5)];
    let long = [(1_000, 9_000, 5), (12_000, 1_000, 5)];
    let (slow_job_ms, slow_ms, urgent) = pick(random, &[&short[..], &long].concat());
    Rc::new(Turns {
        is_classic: random.bool(),
        workers: random.usize(1..=2),
        round_trip: pick(random, &[0, 2, 40]),
        slow_job_ms,
        slow_ms,
        behavior: pick(random, &[Behavior::Succeed, Behavior::FailOnce, Behavior::Defer { ms: DELAY_MS }]),
        urgent,
        trouble: pick(random, &[None, Some(Trouble::Cut), Some(Trouble::Pause), Some(Trouble::Deploy)]),
    })
}

impl Feature for Turns {
    fn names(&self) -> Vec<&'static str> {
        vec!["backlog"]
    }

    /// A database would only slow the run down, because these jobs don't use it.
    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_none()
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        if self.is_classic {
            Box::pin(self.play_on::<true>(stage))
        } else {
            Box::pin(self.play_on::<false>(stage))
        }
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        let jobs = view.jobs(ROLE);
        let notes = jobs.iter().flat_map(|job| &job.notes);
        let prefetched = notes.filter(|(name, _)| *name == PREFETCHED).map(|(_, jobs)| *jobs).max();
        let prefetched = (prefetched.unwrap_or(0) as usize).min(self.workers * MAX_PREFETCHED);
        // A turn also includes the round trips of a retry or a return, in which the workers start as many jobs again.
        let allowed = 2 * prefetched;
        let turns = Vec::from_iter(jobs.iter().enumerate().flat_map(|(number, job)| turns_of(number, job)));
        // A worker keeps its prefetched jobs in a short pause, while the other worker goes on.
        let pause = jobs.iter().find_map(|job| job.note(PAUSED_AT)).map_or(0..0, |at| at..at + PAUSE_MS);
        let rivals = Vec::from_iter(turns.iter().filter(|turn| !pause.contains(&turn.start)));
        for turn in turns.iter().filter(|turn| !turn.is_excepted) {
            if rivals.iter().filter(|other| other.overtakes(turn)).count() > allowed {
                return view.report(KEEPS_TURN, &[jobs[turn.job]]);
            }
        }
    }
}

impl Turns {
    async fn play_on<const IS_CLASSIC: bool>(&self, stage: &Stage) {
        let queue = Call::<IS_CLASSIC>::QUEUE;
        let producer = Producer::<Lines>::new(stage.broker.clone()).await.unwrap();
        let enqueue = async |behavior, priority: u8| {
            // No other feature counts the runs of the main queue as rivals.
            let job = Payload { behavior, ..stage.add(ROLE, Queue::Work, 0) };
            stage.jobs.note(job, PRIORITY, priority.into());
            let options = job.with_id(EnqueueOptions::now().priority(priority));
            producer.enqueue_with(&Call::<IS_CLASSIC>(job), options).await.unwrap();
            job
        };
        stage.jobs.note(enqueue(Behavior::Succeed, 0).await, REQUEUES, 1);
        let dying = enqueue(Behavior::Fatal, self.urgent).await;
        for number in 0..BACKLOG {
            enqueue(if number % 2 == 0 { self.behavior } else { Behavior::Succeed }, 0).await;
        }

        let began = stage.now();
        let mut workers = Vec::new();
        for _ in 0..self.workers {
            workers.push(self.start_worker::<IS_CLASSIC>(stage, began).await);
        }
        let urgent_jobs = async {
            for _ in 0..10 {
                wait(self.slow_ms / 2).await;
                enqueue(self.behavior, self.urgent).await;
            }
        };
        let trouble = async {
            wait(FAST_MS + self.slow_ms / 2).await;
            match self.trouble {
                Some(Trouble::Cut) => workers[0].0.suffer(Fault::Cut).await,
                Some(Trouble::Pause) => {
                    stage.jobs.note(dying, PAUSED_AT, stage.now());
                    workers[0].1.handle.pause_for(queue, Duration::from_millis(PAUSE_MS)).unwrap();
                }
                Some(Trouble::Deploy) => {
                    workers.push(self.start_worker::<IS_CLASSIC>(stage, began).await);
                    workers.remove(0).1.stop().await;
                }
                None => {}
            }
        };
        tokio::join!(urgent_jobs, trouble, replay(stage, queue, dying));
        stage.wait_for_each(&[ROLE], is_over).await;
        for (_, worker) in workers {
            worker.stop().await;
        }
    }

    async fn start_worker<const IS_CLASSIC: bool>(
        &self,
        stage: &Stage,
        began: u64,
    ) -> (Arc<Hooked<Link>>, Running) {
        let queue = Call::<IS_CLASSIC>::QUEUE;
        let (link, host) = stage.lone_worker(self.round_trip);
        let plan = *self;
        let broker = stage.broker.clone();
        let handler = host.handler_with::<Call<IS_CLASSIC>, _>(move |host, job, ctx| {
            host.jobs.note(job, PREFETCHED, broker.unsettled(queue) as u64);
            let run_ms = plan.job_ms(host.now() - began);
            Box::pin(run(host, Payload { run_ms, ..job }, ctx))
        });
        let builder = Worker::<Lines>::builder(link.clone()).queues(&[queue]).concurrency(SLOTS);
        (link, Running::start(builder.layer(host).handler(handler)).await)
    }

    /// Returns the time of a job that starts at this time after the beginning.
    fn job_ms(&self, at: u64) -> u64 {
        let period = FAST_MS + self.slow_ms;
        if at < SLOWDOWNS * period && at % period >= FAST_MS { self.slow_job_ms } else { FAST_JOB_MS }
    }
}

async fn run(host: Host, mut job: Payload, ctx: JobContext) -> JobResult {
    // The dead letter is of a job that was deferred before.
    if job.behavior == Behavior::Fatal && ctx.replays == 0 && ctx.deferrals == 0 {
        job.behavior = Behavior::Defer { ms: DELAY_MS };
    }
    host.run(job, &ctx).await?;
    let record = &host.jobs.all()[job.side];
    if record.note(REQUEUES).is_some() && record.runs.len() == 1 { Err(JobError::requeue()) } else { Ok(()) }
}

async fn replay(stage: &Stage, queue: Lines, job: Payload) {
    while stage.broker.dead_letters(queue).is_empty() {
        wait(DELAY_MS / 4).await;
    }
    stage.jobs.note(job, REPLAYED_AT, stage.now());
    let dead = DeadLetters::open(&(stage.broker.clone() as Arc<dyn Backend>), queue.name()).await.unwrap();
    dead.replay(Replay::of(Filter::new())).await.unwrap();
}

fn is_over(job: &SideJob) -> bool {
    job.first_outcome(&["succeeded"]) != OPEN
}

/// The wait of a job for one run.
struct Turn {
    /// Position of the job in the order of the enqueues.
    job: usize,
    priority: u64,
    due: u64,
    start: u64,
    /// True if the job may lose its place or its priority.
    is_excepted: bool,
}

impl Turn {
    /// Returns `true` if this turn ends during the wait of a job that should start first.
    fn overtakes(&self, waiting: &Turn) -> bool {
        let is_later = (self.due, self.job) > (waiting.due, waiting.job);
        let is_behind = self.priority < waiting.priority || self.priority == waiting.priority && is_later;
        is_behind && (waiting.due..waiting.start).contains(&self.start)
    }
}

fn turns_of(number: usize, job: &SideJob) -> Vec<Turn> {
    let mut turns = Vec::new();
    let mut previous: Option<&SideRun> = None;
    for run in &job.runs {
        let mut is_excepted = false;
        let due = match previous {
            None => job.due,
            // A handler's requeue gives up the job's place.
            Some(previous) if job.note(REQUEUES).is_some() => {
                is_excepted = true;
                previous.end
            }
            // A replay, a retry and a deferral join the back of their priority.
            Some(previous) if run.replays > previous.replays => job.note(REPLAYED_AT).unwrap_or(run.start),
            Some(previous) if matches!(previous.ending, Ending::Failed | Ending::Deferred { .. }) => {
                previous.end + DELAY_MS
            }
            // The job has lost its worker or its connection.
            Some(previous) => previous.end.min(run.start),
        };
        let priority = job.note(PRIORITY).unwrap_or(0);
        turns.push(Turn { job: number, priority, due, start: run.start, is_excepted });
        previous = Some(run);
    }
    turns
}

const PLAIN: Turns = Turns {
    is_classic: false,
    workers: 1,
    round_trip: 40,
    slow_job_ms: 1_500,
    slow_ms: 1_500,
    behavior: Behavior::Succeed,
    urgent: 5,
    trouble: None,
};

#[test]
fn each_rule_can_fail() {
    let broken = |waiting: SideJob, overtakers: u64| {
        let later = (0..overtakers).map(|number| forged::job(ROLE, 0).ran(11_000 + number));
        forged::broken(&PLAIN, &Vec::from_iter([waiting.noted(PREFETCHED, 2)].into_iter().chain(later)))
    };
    let job = || forged::job(ROLE, 0);
    assert_eq!(broken(job().ran(12_000), 4), [""; 0]);
    assert_eq!(broken(job().ran(12_000), 5), [KEEPS_TURN]);
    assert_eq!(broken(job().noted(PAUSED_AT, 11_004).ran(12_000), 5), [""; 0]);
    assert_eq!(broken(job().noted(PAUSED_AT, 10_000).ran(12_000), 5), [KEEPS_TURN]);
    let late = || SideJob { due: 10_500, ..job() };
    assert_eq!(broken(late().ran(12_000), 5), [""; 0]);
    assert_eq!(broken(late().noted(PRIORITY, 1).ran(12_000), 5), [KEEPS_TURN]);
    assert_eq!(broken(job().noted(PRIORITY, 1).noted(REQUEUES, 1).ran(10_000).ran(12_000), 5), [""; 0]);
}

/// A short run of the simulation may miss a kind of backlog.
#[test]
fn the_rule_holds_for_short_and_long_slowdowns_and_for_deferrals() {
    let mut application = (0..)
        .map(Application::generate)
        .find(|it| it.scenario.outbox.is_none() && !it.features.is_empty())
        .unwrap();
    let plans = [
        Turns { urgent: 1, ..PLAIN },
        Turns { slow_job_ms: 12_000, workers: 2, ..PLAIN },
        Turns { behavior: Behavior::Defer { ms: DELAY_MS }, slow_job_ms: FAST_JOB_MS, ..PLAIN },
    ];
    let mut broken = Vec::new();
    for plan in plans {
        application.features = vec![Rc::new(plan)];
        broken.extend(
            application.check(&memory::run(&application)).into_iter().map(|found| (plan, found.rule)),
        );
    }
    assert!(broken.is_empty(), "{broken:#?}");
}
