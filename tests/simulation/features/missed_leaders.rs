//! The channels of a rate, a schedule or a shard miss a change of leader, and only new channels free them.

use futures_util::future::join;
use queuey::{queue_settings::Rate, recurring::Schedule};

use super::prelude::*;
use crate::{link::change_leaders, side::DISTURBS_UNTIL};

const FREED: &str = "a rate, a schedule or a shard with a stuck channel continues within a minute";
const ROLE: &str = "job behind a stuck channel";

/// Time in which a write makes its channel stuck.
const CHANGE_MS: u64 = 1_500;

/// Time within which the workers replace their channels, unless they suffer faults too.
const REPLACED_MS: u64 = 45_000;

/// Time that a stall may last beyond that.
const MAX_WAIT_MS: u64 = 15_000;

/// Time after the change within which earlier runs of the schedule have ended.
const HORIZON_MS: u64 = 9_000;

#[derive(Debug, Clone, Copy)]
struct MissedLeader {
    at_ms: u64,
    part: Part,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Part {
    Rate,
    Schedule,
    Shard,
}

side_job!(
    /// A job with a rate on the left queue, or with a key on the right queue.
    Stuck<const IS_ORDERED: bool> in Queue {
        const NAME: &'static str = if IS_ORDERED { "stuck.ordered" } else { "stuck.limited" };
        const QUEUE: Queue = if IS_ORDERED { Queue::Right } else { Queue::Left };

        fn job_rate() -> Option<Rate> {
            "100/s".parse().ok().filter(|_| !IS_ORDERED)
        }

        fn order_key(job: &Self) -> Option<String> {
            IS_ORDERED.then(|| format!("stuck {}", job.0.side))
        }
    }
);

side_job!(Sweep in Queue {
    const NAME: &'static str = "stuck.sweep";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    let at_ms = start_time(random);
    let plans = [Part::Rate, Part::Schedule, Part::Shard].map(|part| MissedLeader { at_ms, part });
    Rc::new(pick(random, &Vec::from_iter(plans.into_iter().filter(|plan| plan.fits(scenario)))))
}

impl Feature for MissedLeader {
    fn names(&self) -> Vec<&'static str> {
        vec!["missed leaders"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        let is_ordered = scenario.queue.sides.is_some_and(|sides| sides.is_right_ordered);
        self.part != Part::Shard || (is_ordered && scenario.outbox.is_none())
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        match self.part {
            Part::Rate => builder.handler(host.handler::<Stuck<false>>()),
            Part::Shard => builder.handler(host.handler::<Stuck<true>>()),
            Part::Schedule => {
                // Each run after the change stands for the one promised job.
                let (at_ms, idle) = (
                    self.at_ms + CHANGE_MS,
                    Payload { side: usize::MAX, key: 0, run_ms: 0, behavior: Behavior::Succeed },
                );
                let handler = host.handler_with::<Sweep, _>(move |host, job, ctx| {
                    let is_open = |job: &SideJob| job.role == ROLE && !job.has_succeeded();
                    let side =
                        host.jobs.all().iter().position(is_open).filter(|_| host.now() > at_ms + HORIZON_MS);
                    Box::pin(async move {
                        if let Some(side) = side {
                            host.run(Payload { side, ..job }, &ctx).await
                        } else {
                            Ok(())
                        }
                    })
                });
                builder
                    .handler(handler)
                    .schedule(Schedule::every(Duration::from_secs(1)).job(move |_| Sweep(idle)))
            }
        }
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let queue = if self.part == Part::Shard { Queue::Right } else { Queue::Left };
            join(change_leaders(queue.name(), CHANGE_MS), self.add_jobs(stage, queue)).await;
            stage.wait_for_each(&[ROLE], SideJob::has_succeeded).await;
            // A stuck channel without jobs is replaced as late.
            wait((self.at_ms + REPLACED_MS).saturating_sub(stage.now())).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        for job in view
            .jobs(ROLE)
            .into_iter()
            .filter(|job| view.calm_ms(job, job.due..job.started(), &[ROLE]) > MAX_WAIT_MS)
        {
            view.report(FREED, &[job]);
        }
    }
}

impl MissedLeader {
    async fn add_jobs(&self, stage: &Stage, queue: Queue) {
        // Each shard gets more jobs than its prefetch.
        for _ in 0..if self.part == Part::Shard { 60 } else { 1 } {
            let job = stage.add(ROLE, queue, 0);
            stage.jobs.note(job, DISTURBS_UNTIL, stage.now() + REPLACED_MS);
            match self.part {
                Part::Rate => stage.enqueue(Stuck::<false>(job), EnqueueOptions::now()).await,
                Part::Shard => stage.enqueue(Stuck::<true>(job), EnqueueOptions::now()).await,
                Part::Schedule => {}
            }
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let plan = MissedLeader { at_ms: 0, part: Part::Rate };
    let job = || forged::job(ROLE, 0).noted(DISTURBS_UNTIL, 10_000 + REPLACED_MS);
    assert_eq!(forged::broken(&plan, &[job().ran(69_000)]), [""; 0]);
    assert_eq!(forged::broken(&plan, &[job().ran(72_000)]), [FREED]);
}
