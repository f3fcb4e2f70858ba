//! Jobs that wait for a signal, while senders race their waits, their deadlines and their cancellations.

use futures_util::future::join_all;
use queuey::{
    Signalled,
    queue_settings::{Concurrency, SignalType},
};
use queuey_sqlx::{Group, SignalReceipt, Signals};
use uuid::Uuid;

use super::prelude::*;
use crate::{database::IDLE_TRANSACTIONS, side::OPEN};

const ONE_OUTCOME: &str = "a wait has one outcome, which agrees with the receipts of its senders";
const FULL_WAIT: &str = "a wait never times out before its deadline";
const FREE: &str = "a wait uses no attempt and no deferral";
const CANCELS: &str = "a job that is cancelled in its sleep ends, and its sender learns that";
const NO_LATE_SIGNAL: &str = "no signal counts after a cancellation has returned";
const NO_ERROR: &str = "a wait returns no error to its handler";
const ONE_READ: &str = "a handler gets no further than a second wait under one name";
const AWARE: &str = "each later run of a tracked job knows that another may have begun";

const ROLE: &str = "job with a signal";
const NAME: &str = "approval";

/// Note with the time at which a run has found no outcome.
const WAITED: &str = "waited";

/// Notes with the number of the sender whose signal a run has read, or whose committed signal has counted.
const READ: &str = "read";
const COUNTED: &str = "counted";

/// Note with the time at which a run or a sender has learned of the deadline.
const TIMED_OUT: &str = "timed out";

/// Note with the deferrals of a run.
const DEFERRALS: &str = "deferrals";

/// Note of each run, with 1 if its context allows for an earlier run.
const MAY_HAVE_RUN: &str = "may have run";

/// Note with the time at which a wait has returned an error.
const FAILED: &str = "failed";

/// Note with the time of a cancellation that has found the job asleep.
const CANCELLED: &str = "cancelled asleep";

/// Note with the number of a sender who was told that the job has ended.
const TOLD_ENDED: &str = "told ended";

/// The value of [`READ`] for the deadline.
const NO_SENDER: u64 = 0;

const JOBS: usize = 5;
const TIMEOUT_MS: u64 = 4_000;

/// Timeout that outlasts the scenario, so that the deadline can't rescue a job which its signal has failed to wake.
const LONG_TIMEOUT_MS: u64 = 3_600_000;

/// Time between a run's call of `wait` and its end. It exceeds the interval in which senders watch for that call.
const LINGER_MS: u64 = 300;

/// Time from the first call of `wait` to the deadline of [`TIMEOUT_MS`], in a calm fleet.
const DEADLINE_MS: u64 = LINGER_MS + TIMEOUT_MS;

/// Time for which the transaction of a sender stays open.
const OPEN_MS: u64 = 20;

/// Interval in which workers check the deadlines.
const CHECK_MS: u64 = 2_000;

/// The product and the database round to milliseconds.
const CLOCK_MS: u64 = 2;

/// The acts on one job, each with its time after the job's first call of `wait`.
type Course = &'static [(u64, Act)];

const COURSES: [Course; 11] = [
    &[],
    &[(0, Act::SendEarly), (0, Act::Send)],
    &[(0, Act::RollBackEarly), (1_000, Act::Send)],
    &[(0, Act::Send), (0, Act::Send)],
    &[(LINGER_MS - OPEN_MS / 2, Act::Send)],
    &[(0, Act::RollBack), (1_000, Act::RollBack), (1_500, Act::Send)],
    &[(DEADLINE_MS - OPEN_MS / 2, Act::Send)],
    &[(DEADLINE_MS - OPEN_MS / 2, Act::RollBack), (DEADLINE_MS, Act::Send)],
    &[(DEADLINE_MS + CHECK_MS, Act::Send)],
    &[(1_000, Act::Cancel), (1_000, Act::Send)],
    &[(0, Act::Cancel), (0, Act::Send)],
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Act {
    /// A signal commits before the job is enqueued.
    SendEarly,
    RollBackEarly,
    Send,
    RollBack,
    Cancel,
}

#[derive(Debug, Clone, Copy, Default)]
struct Waits {
    at_ms: u64,
    /// True if the jobs share two places.
    is_limited: bool,
    /// True if each job fails once after its wait.
    fails_once: bool,
    /// True if the first job waits under its name twice.
    has_mistake: bool,
    courses: [Course; JOBS],
}

side_job!(Approval<const IS_LIMITED: bool> in Queue {
    const NAME: &'static str = "approval";
    const QUEUE: Queue = Queue::Left;
    const JOB_SIGNAL: Option<SignalType> = Some(SignalType::of::<u64>());
    const JOB_CONCURRENCY: Option<Concurrency> = if IS_LIMITED { Some(Concurrency::of(2)) } else { None };
});

impl<const IS_LIMITED: bool> Signalled for Approval<IS_LIMITED> {
    type Signal = u64;
}

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(Waits {
        at_ms: start_time(random),
        is_limited: random.bool(),
        fails_once: random.u8(..3) == 0,
        courses: [(); JOBS].map(|()| pick(random, &COURSES)),
        has_mistake: random.bool(),
    })
}

impl Feature for Waits {
    fn names(&self) -> Vec<&'static str> {
        vec!["signals"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_some()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let own = host.clone();
        let builder = builder.layer(move |ctx: JobContext, next: Next| linger(own.clone(), ctx, next));
        if self.is_limited {
            self.add_handler::<true>(builder, host)
        } else {
            self.add_handler::<false>(builder, host)
        }
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        if self.is_limited { Box::pin(self.run::<true>(stage)) } else { Box::pin(self.run::<false>(stage)) }
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        for job in view.jobs(ROLE) {
            let outcome = job.note(COUNTED).unwrap_or(NO_SENDER);
            if job.notes_of(COUNTED).count() > 1 || job.notes_of(READ).any(|read| read != outcome) {
                view.report(ONE_OUTCOME, &[job]);
            }
            let deadline = job.note(WAITED).unwrap_or(OPEN) + self.timeout_ms(job.key);
            if job.note(TIMED_OUT).is_some_and(|at| at + CLOCK_MS < deadline) {
                view.report(FULL_WAIT, &[job]);
            }
            if job.runs.first().is_some_and(|run| run.attempt > 1) || job.notes_of(DEFERRALS).any(|it| it > 0)
            {
                view.report(FREE, &[job]);
            }
            let has_ended = job.runs.is_empty() && job.finished() != OPEN && job.note(TOLD_ENDED).is_some();
            if job.note(CANCELLED).is_some() && !has_ended {
                view.report(CANCELS, &[job]);
            }
            let is_cancelled_first = matches!(self.courses[job.key], [(_, Act::Cancel), ..]);
            for (rule, is_broken) in [
                (NO_LATE_SIGNAL, is_cancelled_first && job.note(COUNTED).is_some()),
                (NO_ERROR, job.note(FAILED).is_some()),
                (ONE_READ, self.rereads(job.key) && !job.runs.is_empty()),
                (AWARE, job.notes_of(MAY_HAVE_RUN).skip(1).any(|it| it == 0)),
            ] {
                if is_broken {
                    view.report(rule, &[job]);
                }
            }
        }
    }
}

impl Waits {
    async fn run<const IS_LIMITED: bool>(&self, stage: &Stage) {
        wait(self.at_ms).await;
        let behavior = if self.fails_once { Behavior::FailOnce } else { Behavior::Succeed };
        let jobs = (0..JOBS).map(|key| Payload { behavior, ..stage.add(ROLE, Queue::Left, key) });
        join_all(jobs.map(|job| follow::<IS_LIMITED>(stage, job, self.courses[job.key]))).await;
        stage.wait_for_each(&[ROLE], |job| job.finished() != OPEN).await;
    }

    fn add_handler<const IS_LIMITED: bool>(
        self,
        builder: WorkerBuilder<Queue>,
        host: &Host,
    ) -> WorkerBuilder<Queue> {
        builder.handler(host.handler_with::<Approval<IS_LIMITED>, _>(move |host, job, ctx| {
            Box::pin(approve::<IS_LIMITED>(host, job, ctx, self))
        }))
    }

    fn rereads(&self, key: usize) -> bool {
        self.has_mistake && key == 0
    }

    fn timeout_ms(&self, key: usize) -> u64 {
        let is_signalled = self.courses[key].iter().any(|&(ms, act)| act == Act::Send && ms < TIMEOUT_MS);
        if is_signalled { LONG_TIMEOUT_MS } else { TIMEOUT_MS }
    }
}

/// Records a run only once the wait has an outcome.
async fn approve<const IS_LIMITED: bool>(
    host: Host,
    job: Payload,
    ctx: JobContext,
    plan: Waits,
) -> JobResult {
    host.jobs.note(job, DEFERRALS, ctx.deferrals.into());
    host.jobs.note(job, MAY_HAVE_RUN, ctx.may_have_run().into());
    let signals = Signals::<Approval<IS_LIMITED>>::of(&ctx);
    let timeout = Duration::from_millis(plan.timeout_ms(job.key));
    let sender =
        signals.wait(NAME, timeout).await.inspect_err(|_| host.jobs.note(job, FAILED, host.now()))?;
    host.jobs.note(job, READ, sender.unwrap_or(NO_SENDER));
    if sender.is_none() {
        host.jobs.note(job, TIMED_OUT, host.now());
    }
    if plan.rereads(job.key) {
        host.jobs.excuse(job);
        let _ = signals.wait(NAME, timeout).await;
    }
    host.run(job, &ctx).await
}

/// Delays the end of a run whose wait has no outcome, so that senders come between its read and its sleep.
async fn linger(host: Host, ctx: JobContext, next: Next) -> JobResult {
    let job = ctx.raw_payload().filter(|_| ctx.job_type == Approval::<false>::NAME).map(serde_json::from_str);
    let result = next.run(ctx).await;
    if let Some(Ok(job)) = job
        && result.as_ref().is_err_and(|error| error.reason().contains("waits for a signal"))
    {
        host.jobs.note(job, WAITED, host.now());
        wait(LINGER_MS).await;
        host.program.is_frozen.wait_for(|is_frozen| !is_frozen).await;
    }
    result
}

/// Enqueues a job, and performs the acts of its course. The number of an act is the value of its signal.
async fn follow<const IS_LIMITED: bool>(stage: &Stage, job: Payload, course: Course) {
    let mut acts = (1..).zip(course).peekable();
    if let Some((number, (_, act))) =
        acts.next_if(|(_, (_, act))| matches!(act, Act::SendEarly | Act::RollBackEarly))
    {
        send::<IS_LIMITED>(stage, job, number, *act == Act::SendEarly).await;
    }
    let group = enqueue(stage, Approval::<IS_LIMITED>(job)).await;
    stage.wait_for_each(&[ROLE], |it| it.key != job.key || it.note(WAITED).or(it.note(READ)).is_some()).await;
    let waited = stage.jobs.all()[job.side].note(WAITED).unwrap_or(0);
    for (number, &(ms, act)) in acts {
        wait((waited + ms).saturating_sub(stage.now())).await;
        match act {
            Act::Cancel => cancel(stage, job, group).await,
            _ => send::<IS_LIMITED>(stage, job, number, act == Act::Send).await,
        }
    }
}

/// Enqueues a job through the producer if the scenario can cancel it there, and otherwise in a group, whose id it returns.
async fn enqueue<const IS_LIMITED: bool>(stage: &Stage, job: Approval<IS_LIMITED>) -> Option<Uuid> {
    if stage.scenario.queue.has_control {
        stage.enqueue(job, EnqueueOptions::now()).await;
        return None;
    }
    let group = Group::<Queue>::new().job_with(&job, job.0.with_id(EnqueueOptions::now()));
    let mut tx = stage.pool().begin().await.unwrap();
    let id = stage.store().on(&mut tx).enqueue_group(group).await.unwrap();
    tx.commit().await.unwrap();
    Some(id)
}

async fn send<const IS_LIMITED: bool>(stage: &Stage, job: Payload, number: u64, commits: bool) {
    let mut tx = stage.pool().begin().await.unwrap();
    let receipt =
        stage.store().on(&mut tx).signal::<Approval<IS_LIMITED>>(job.id(), NAME, &number).await.unwrap();
    match receipt {
        SignalReceipt::TimedOut => stage.jobs.note(job, TIMED_OUT, stage.now()),
        SignalReceipt::Ended => stage.jobs.note(job, TOLD_ENDED, number),
        _ => {}
    }
    IDLE_TRANSACTIONS.set(IDLE_TRANSACTIONS.get() + 1);
    wait(OPEN_MS).await;
    IDLE_TRANSACTIONS.set(IDLE_TRANSACTIONS.get() - 1);
    if commits { tx.commit().await } else { tx.rollback().await }.unwrap();
    // Only an early sender finds no status.
    if commits && (receipt.has_counted() || receipt == SignalReceipt::Unknown) {
        stage.jobs.note(job, COUNTED, number);
    }
}

async fn cancel(stage: &Stage, job: Payload, group: Option<Uuid>) {
    let tracker = &stage.store().tracker;
    let status = tracker.raw_status(job.id()).await.unwrap().unwrap();
    stage.jobs.excuse(job);
    match group {
        Some(group) => assert!(tracker.cancel_group(group).await.unwrap() || status.awaited_signal.is_none()),
        None => stage.producer.cancel(job.id()).await.unwrap(),
    }
    if status.awaited_signal.is_some() {
        stage.jobs.note(job, CANCELLED, stage.now());
    }
}

#[test]
fn each_rule_can_fail() {
    let waiting = || forged::job(ROLE, 0).noted(WAITED, 10_000);
    let signalled = || waiting().noted(COUNTED, 1);
    let timed_out = |at| waiting().noted(READ, NO_SENDER).noted(TIMED_OUT, at).ran(at);
    let cancelled = || waiting().excused().noted(CANCELLED, 11_000);
    for (job, rule) in [
        (signalled().noted(READ, 1).ran(11_100), None),
        (timed_out(14_000), None),
        (cancelled().noted(TOLD_ENDED, 2).settled(11_100, "cancelled"), None),
        (signalled().noted(READ, 1).noted(READ, NO_SENDER).ran(11_100), Some(ONE_OUTCOME)),
        (signalled().noted(COUNTED, 2).noted(READ, 1).ran(11_100), Some(ONE_OUTCOME)),
        (waiting().noted(READ, 1).ran(11_100), Some(ONE_OUTCOME)),
        (timed_out(13_000), Some(FULL_WAIT)),
        (signalled().ran_as(11_100, |run| run.attempt = 2), Some(FREE)),
        (signalled().noted(DEFERRALS, 1).ran(11_100), Some(FREE)),
        (cancelled().noted(TOLD_ENDED, 2), Some(CANCELS)),
        (cancelled().settled(11_100, "cancelled"), Some(CANCELS)),
        (cancelled().noted(TOLD_ENDED, 2).ran(19_000), Some(CANCELS)),
        (timed_out(14_000).noted(FAILED, 10_000), Some(NO_ERROR)),
        (timed_out(14_000).noted(MAY_HAVE_RUN, 0).noted(MAY_HAVE_RUN, 1), None),
        (timed_out(14_000).noted(MAY_HAVE_RUN, 0).noted(MAY_HAVE_RUN, 0), Some(AWARE)),
    ] {
        assert_eq!(
            forged::broken(&Waits::default(), std::slice::from_ref(&job)),
            Vec::from_iter(rule),
            "{job:?}"
        );
    }
    let cancelling = Waits { courses: [COURSES[10]; JOBS], ..Waits::default() };
    assert_eq!(forged::broken(&cancelling, &[signalled().excused()]), [NO_LATE_SIGNAL]);
    let mistaken = Waits { has_mistake: true, ..Waits::default() };
    assert_eq!(forged::broken(&mistaken, &[timed_out(14_000)]), [ONE_READ]);
}
