//! An urgent job that fails once.

use super::prelude::*;

const KEPT: &str = "by default, a retry has the priority of its job";
const ROLE: &str = "urgent job that fails";
const RETRY_PRIORITY: &str = "priority of the retry";

#[derive(Debug, Clone, Copy)]
struct RetryPriorities {
    at_ms: u64,
    priority: u8,
}

side_job!(Urgent in Queue {
    const NAME: &'static str = "urgent";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(RetryPriorities { at_ms: start_time(random), priority: random.u8(1..=10) })
}

impl Feature for RetryPriorities {
    fn names(&self) -> Vec<&'static str> {
        vec!["urgent retry"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.queue.sides.is_some_and(|sides| sides.has_defaults)
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        builder.handler(host.handler_with::<Urgent, _>(|host, job, ctx| {
            // A deferral has the top priority.
            if ctx.attempt > 1 && ctx.deferrals == 0 {
                host.jobs.note(job, RETRY_PRIORITY, ctx.priority.into());
            }
            Box::pin(async move { host.run(job, &ctx).await })
        }))
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let job = Payload { behavior: Behavior::FailOnce, ..stage.add(ROLE, Queue::Left, 0) };
            stage.enqueue(Urgent(job), EnqueueOptions::now().priority(self.priority)).await;
            stage.wait_for_jobs(&[ROLE]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        for job in view.jobs(ROLE) {
            if job.note(RETRY_PRIORITY).is_some_and(|priority| priority != u64::from(self.priority)) {
                view.report(KEPT, &[job]);
            }
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let broken = |priority| {
        let job = forged::job(ROLE, 0).ran(10_000).noted(RETRY_PRIORITY, priority);
        forged::broken(&RetryPriorities { at_ms: 0, priority: 7 }, &[job])
    };
    assert_eq!([7, 0].map(broken), [vec![], vec![KEPT]]);
}
