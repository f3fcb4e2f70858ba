//! A queue refuses jobs for a while, and a worker or a relay must publish them again.

use futures_util::future::join;
use queuey::{
    events::{Binding, Message},
    recurring::{Missed, Schedule, Tick},
};

use super::prelude::*;
use crate::link::{REFUSED_TYPES, refuse_for};

const IN_ORDER: &str =
    "the jobs of a key leave the outbox or the intake queue in order, although the broker refuses some";
const ROLE: &str = "refused job";

/// Time for which the queue is full.
const FULL_MS: u64 = 3_000;

const JOBS: usize = 5;
const PERIOD_MS: u64 = 1_000;

#[derive(Debug, Clone, Copy)]
struct FullQueue {
    at_ms: u64,
    origin: Origin,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Origin {
    Events,
    Schedule,
    Outbox,
}

side_job!(Refused in Queue {
    const NAME: &'static str = "refused";
    const QUEUE: Queue = Queue::Right;
    const BINDINGS: &'static [Binding] = &[Binding::constant("amq.direct", Self::NAME, None)];

    fn order_key(_: &Self) -> Option<String> {
        Self::QUEUE.config().shards.map(|_| "refused".to_owned())
    }
});

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    let origins = [Origin::Events, if scenario.outbox.is_some() { Origin::Outbox } else { Origin::Schedule }];
    Rc::new(FullQueue { at_ms: start_time(random), origin: pick(random, &origins) })
}

impl Feature for FullQueue {
    fn names(&self) -> Vec<&'static str> {
        vec!["full queue", "events"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        self.origin != Origin::Outbox || scenario.outbox.is_some()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let builder = builder.handler(host.handler_with::<Refused, _>(|host, job, ctx| {
            Box::pin(async move { if job.side == usize::MAX { Ok(()) } else { host.run(job, &ctx).await } })
        }));
        if self.origin != Origin::Schedule {
            return builder;
        }
        let (host, schedule) = (host.clone(), Schedule::every(Duration::from_millis(PERIOD_MS)));
        builder.schedule(schedule.missed(Missed::All).job(move |tick| Refused(add_run(&host, tick))))
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            join(refuse_for(Refused::NAME, FULL_MS), self.add_jobs(stage)).await;
            stage.wait_for_jobs(&[ROLE]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        // A run is lost if its leader dies just after the refusal.
        if self.origin != Origin::Schedule || view.faults.is_empty() {
            view.check_promises(ROLE);
        }
        let is_ordered = view.scenario.queue.sides.is_none_or(|sides| sides.is_right_ordered);
        let jobs = view.jobs(ROLE);
        if self.origin != Origin::Schedule && is_ordered && !jobs.is_sorted_by_key(|job| job.started()) {
            view.report(IN_ORDER, &jobs);
        }
    }
}

impl FullQueue {
    async fn add_jobs(&self, stage: &Stage) {
        let add = |_| Refused(Payload { run_ms: 20, ..stage.add(ROLE, Queue::Right, 0) });
        match self.origin {
            Origin::Events => (0..JOBS).map(add).for_each(|job| {
                let message = Message::new("amq.direct", Refused::NAME, serde_json::to_vec(&job).unwrap());
                stage.broker.publish_message(&message).unwrap();
            }),
            Origin::Outbox => {
                let mut tx = stage.pool().begin().await.unwrap();
                stage.store().on(&mut tx).enqueue_many(&Vec::from_iter((0..JOBS).map(add))).await.unwrap();
                tx.commit().await.unwrap();
            }
            Origin::Schedule => {}
        }
    }
}

/// Returns the payload of a run. Only the runs that are created while the queue is full are recorded.
fn add_run(host: &Host, tick: Tick) -> Payload {
    // The wall clock differs from the clock of the history by less than a millisecond.
    let due = (tick.at_ms() - host.program.epoch_ms).saturating_sub(1);
    let known = host.jobs.all().iter().position(|job| (job.role, job.due) == (ROLE, due));
    let is_full = REFUSED_TYPES.with_borrow(|types| types.contains(Refused::NAME));
    let add = || is_full.then(|| host.jobs.add(SideJob::new(ROLE, Queue::Right, 0, due)).side);
    Payload { side: known.or_else(add).unwrap_or(usize::MAX), key: 0, run_ms: 0, behavior: Behavior::Succeed }
}

#[test]
fn each_rule_can_fail() {
    let (plan, job) = (FullQueue { at_ms: 0, origin: Origin::Outbox }, || forged::job(ROLE, 0));
    assert_eq!(forged::broken(&plan, &[job().ran(10_000), job().ran(10_100)]), [""; 0]);
    assert_eq!(forged::broken(&plan, &[job().ran(10_100), job().ran(10_000)]), [IN_ORDER]);
}
