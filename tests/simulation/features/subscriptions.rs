//! Events of another service, for a job whose bindings the second release may change.

use std::cell::Cell;

use queuey::events::{Binding, Message};
use queuey_core::backend::now_ms;

use super::{TWO_APPLICATIONS, prelude::*};
use crate::{
    history::{Ending, WorkerId},
    program::HANDLER_WAIT,
    side::{OTHER_WORKER, OtherQueue, SideRun},
};

const RUNS: &str = "each distinct event runs in each application that subscribes to it";
const ORDER: &str = "the events of a key first run in the order of their publishes";
const BOUND: &str = "a release runs only the events that it has bound";
const FRESH: &str = "an event that is older than its `expires_after` doesn't start";

/// Roles, which are also the routing keys.
const CREATED: &str = "user.created";
const DELETED: &str = "user.deleted";

/// Notes with the position of a message among the publishes, and with its id.
const NUMBER: &str = "number";
const ID: &str = "id";

const LIMIT_MS: u64 = 1_000;

/// Error of an age, because a timestamp has whole seconds and layers may wait for the database.
const AGE_PRECISION_MS: u64 = 1_600;

const ONE_KEY: &[Binding] = &[Binding::constant("amq.topic", CREATED, None)];
const BOTH_KEYS: &[Binding] =
    &[Binding::constant("amq.topic", CREATED, None), Binding::constant("amq.topic", DELETED, None)];

thread_local! {
    static PLAN: Cell<Subscriptions> = Cell::default();
}

#[derive(Debug, Clone, Copy, Default)]
struct Subscriptions {
    at_ms: u64,
    events: usize,
    gap_ms: u64,
    /// Number of events that share a `message-id`. Zero for events without one.
    per_id: usize,
    /// True if each third message is published twice.
    has_copies: bool,
    /// True if the first release, and if the later releases, also subscribe to deletions.
    has_deletions: [bool; 2],
    is_tracked: bool,
    /// True if the second application subscribes a job of the same name.
    is_shared: bool,
    is_ordered: bool,
    expires: bool,
}

side_job!(Subscriber<const HAS_DELETIONS: bool, const IS_TRACKED: bool> in Queue {
    const NAME: &'static str = "user";
    const QUEUE: Queue = Queue::Left;
    const OTHER_QUEUES: &'static [Queue] = &[Queue::Right];
    const IS_TRACKED: bool = IS_TRACKED;
    const BINDINGS: &'static [Binding] = if HAS_DELETIONS { BOTH_KEYS } else { ONE_KEY };

    fn queue_of(_: &Self) -> Queue {
        PLAN.get().queue()
    }

    fn order_key(job: &Self) -> Option<String> {
        PLAN.get().is_ordered.then(|| job.0.key.to_string())
    }

    fn expires_after() -> Option<Duration> {
        PLAN.get().expires.then_some(Duration::from_millis(LIMIT_MS))
    }
});

side_job!(OtherSubscriber<const IS_TRACKED: bool> in OtherQueue {
    const NAME: &'static str = "user";
    const QUEUE: OtherQueue = OtherQueue;
    const IS_TRACKED: bool = IS_TRACKED;
    const BINDINGS: &'static [Binding] = ONE_KEY;
});

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    let has_database = scenario.outbox.is_some();
    Rc::new(Subscriptions {
        at_ms: start_time(random) / 2,
        events: if has_database { 6 } else { 20 },
        gap_ms: pick(random, &[0, 100, 600]),
        per_id: pick(random, &[0, 1, 1, 2]),
        has_copies: random.bool(),
        has_deletions: [random.bool(), random.bool()],
        is_tracked: has_database && random.bool(),
        is_shared: random.bool(),
        is_ordered: scenario.queue.sides.is_some_and(|sides| sides.is_right_ordered) && random.bool(),
        expires: random.u8(..3) == 0,
    })
}

impl Feature for Subscriptions {
    fn names(&self) -> Vec<&'static str> {
        let changes = (self.has_deletions[0] != self.has_deletions[1]).then_some("new bindings");
        ["events"].into_iter().chain(changes).chain(self.is_shared.then_some(TWO_APPLICATIONS)).collect()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        PLAN.set(*self);
        match (self.has_deletions[usize::from(host.release.generation > 0)], self.is_tracked) {
            (false, false) => builder.handler(host.handler::<Subscriber<false, false>>()),
            (false, true) => builder.handler(host.handler::<Subscriber<false, true>>()),
            (true, false) => builder.handler(host.handler::<Subscriber<true, false>>()),
            (true, true) => builder.handler(host.handler::<Subscriber<true, true>>()),
        }
    }

    fn equip_other(&self, builder: WorkerBuilder<OtherQueue>, host: &Host) -> WorkerBuilder<OtherQueue> {
        match (self.is_shared, self.is_tracked) {
            (false, _) => builder,
            (true, false) => builder.handler(host.handler::<OtherSubscriber<false>>()),
            (true, true) => builder.handler(host.handler::<OtherSubscriber<true>>()),
        }
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            for number in 0..self.events {
                self.publish(stage, number);
                wait(self.gap_ms).await;
            }
            let has_ended = |job: &SideJob, is_other| {
                let ends = |outcome| ["succeeded", "discarded", "expired", "dead"].contains(outcome);
                job.outcomes
                    .iter()
                    .any(|(_, worker, outcome)| (*worker == OTHER_WORKER) == is_other && ends(outcome))
            };
            let is_over = |job: &SideJob| self.subscribers(job).all(|is_other| has_ended(job, is_other));
            stage.wait_for_each(&[CREATED, DELETED], is_over).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        let jobs = [view.jobs(CREATED), view.jobs(DELETED)].concat();
        for job in &jobs {
            self.subscribers(job).for_each(|is_other| self.check_run(view, job, is_other));
            let lacks_key = |run: &SideRun| !self.takes_deletions(view, run.worker);
            if job.role == DELETED && job.runs.iter().any(lacks_key) {
                view.report(BOUND, &[job]);
            }
            self.check_age(view, job);
            let is_overtaken_by = |later: &&&SideJob| {
                (later.key, later.note(NUMBER) > job.note(NUMBER)) == (job.key, true)
                    && own_run(later).zip(own_run(job)).is_some_and(|(later, own)| later.start < own.start)
            };
            for later in jobs.iter().filter(|_| self.is_ordered).filter(is_overtaken_by) {
                view.report(ORDER, &[job, later]);
            }
        }
    }
}

impl Subscriptions {
    fn queue(&self) -> Queue {
        if self.is_ordered { Queue::Right } else { Queue::Left }
    }

    /// Publishes an event. A deletion is promised if a binding takes it, and the latest release subscribes to it.
    fn publish(&self, stage: &Stage, number: usize) {
        let role = if number % 3 == 2 { DELETED } else { CREATED };
        let job = Payload { run_ms: 20, ..stage.add(role, self.queue(), number % 2) };
        let mut message = Message::new("amq.topic", role, serde_json::to_vec(&job).unwrap());
        let id = number.checked_div(self.per_id);
        (message.message_id, message.timestamp) = (id.map(|id| id.to_string()), Some(now_ms() / 1_000));
        stage.jobs.note(job, NUMBER, number as u64);
        id.inspect(|id| stage.jobs.note(job, ID, *id as u64));
        for _ in 0..=usize::from(self.has_copies && number.is_multiple_of(3)) {
            if stage.broker.publish_message(&message).is_err() || (role == DELETED && !self.has_deletions[1])
            {
                stage.jobs.excuse(job);
            }
        }
    }

    /// Returns `false` if the first application must run an event, and `true` if the second must.
    fn subscribers(&self, job: &SideJob) -> impl Iterator<Item = bool> + use<> {
        job.is_promised
            .then_some(false)
            .into_iter()
            .chain((self.is_shared && job.role == CREATED).then_some(true))
    }

    fn takes_deletions(&self, view: &View<'_>, worker: WorkerId) -> bool {
        self.has_deletions[usize::from(view.release(worker).generation > 0)]
    }

    fn check_run(&self, view: &View<'_>, job: &SideJob, is_other: bool) {
        let has_run = |job: &SideJob, is_other| {
            job.runs
                .iter()
                .any(|run| (run.worker == OTHER_WORKER) == is_other && run.ending == Ending::Succeeded)
        };
        let has_expired =
            |job: &SideJob| self.expires && job.outcomes.iter().any(|(.., outcome)| *outcome == "expired");
        // A deploy may take longer than a job waits for a handler.
        let found_no_handler = job.outcomes.iter().any(|&(at, worker, outcome)| {
            (job.role, outcome) == (DELETED, "dead")
                && !self.takes_deletions(view, worker)
                && at >= job.due + HANDLER_WAIT.as_millis() as u64
        });
        if !has_run(job, is_other) && (is_other || !(has_expired(job) || found_no_handler)) {
            view.report(RUNS, &[job]);
        }
    }

    fn check_age(&self, view: &View<'_>, job: &SideJob) {
        // A job that may have started never expires.
        let is_fresh = |run: &&SideRun| run.redeliveries == 0 && job.first_outcome(&["requeued"]) > run.start;
        let Some(run) = own_run(job).filter(is_fresh).filter(|_| self.expires) else { return };
        let had_fault = view.faults.iter().any(|(_, time, _)| time.start < run.start && job.due <= time.end);
        // An alarm keeps a worker from recording that its handover of a shard was orderly.
        let had_unsaved_shard = self.is_ordered && view.has_alarm_in(job.due..run.start);
        // A deferral clears the count of the redeliveries.
        let may_have_returned =
            job.first_outcome(&["deferred"]) < run.start && (had_fault || had_unsaved_shard);
        if run.start > job.due + LIMIT_MS + AGE_PRECISION_MS && !may_have_returned {
            view.report(FRESH, &[job]);
        }
    }
}

/// Returns the first run in the first application.
fn own_run(job: &SideJob) -> Option<&SideRun> {
    job.runs.iter().find(|run| run.worker != OTHER_WORKER)
}

#[test]
fn each_rule_can_fail() {
    let plan =
        Subscriptions { is_ordered: true, expires: true, has_deletions: [false, true], ..Default::default() };
    let event = |role, number| forged::job(role, 0).noted(NUMBER, number);
    let broken = |jobs: &[SideJob]| forged::broken(&plan, jobs);
    let deletion = event(DELETED, 1).ran_as(10_100, |run| run.worker = 1);
    assert_eq!(broken(&[event(CREATED, 0).ran(10_000), deletion.clone()]), [""; 0]);
    assert_eq!(broken(&[event(CREATED, 0).ran(10_200), deletion]), [ORDER]);
    assert_eq!(broken(&[event(DELETED, 0).ran(10_000)]), [BOUND]);
    let dead = |at, worker| broken(&[SideJob { outcomes: vec![(at, worker, "dead")], ..event(DELETED, 0) }]);
    assert_eq!([dead(60_000, 0), dead(60_000, 1), dead(10_000, 0)], [&[][..], &[RUNS], &[RUNS]]);
    assert_eq!(broken(&[event(CREATED, 0).ran(13_000)]), [FRESH]);
    assert_eq!(
        forged::broken(&Subscriptions { is_shared: true, ..plan }, &[event(CREATED, 0).ran(10_000)]),
        [RUNS]
    );
}
