//! A worker without a handler for a queue, which holds both moved jobs and the jobs of a program that starts later.

use queuey_tests::Running;

use super::prelude::*;
use crate::scenario::Fault;

const DRAINED: &str = "a moved job runs without the other program";
const MOVED: &str = "job of a moved type";
const FOREIGN: &str = "job of a later program";

#[derive(Debug, Clone, Copy)]
struct Handlerless {
    round_trip: u64,
    fault: Fault,
    fault_at_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "handlerless", defaults = "production")]
enum Split {
    Own,
    Other,
}

side_job!(Moving<const HAS_MOVED: bool> in Split {
    const NAME: &'static str = "moving";
    const QUEUE: Split = if HAS_MOVED { Split::Own } else { Split::Other };
});

side_job!(Foreign in Split {
    const NAME: &'static str = "foreign";
    const QUEUE: Split = Split::Other;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    let fault = pick(random, &[Fault::Cut, Fault::HalfOpen { ms: 1_000 }]);
    Rc::new(Handlerless { round_trip: pick(random, &[0, 20, 100]), fault, fault_at_ms: random.u64(..300) })
}

impl Feature for Handlerless {
    fn names(&self) -> Vec<&'static str> {
        vec!["queue without a handler"]
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let producer = Producer::<Split>::new(stage.broker.clone()).await.unwrap();
            let (link, host) = stage.lone_worker(self.round_trip);
            let builder = Worker::<Split>::builder(link.clone()).layer(host.clone());
            let worker = Running::start(builder.handler(host.handler::<Moving<true>>())).await;
            let moved = stage.add(MOVED, Queue::Left, 0);
            producer.enqueue(&Moving::<false>(moved)).await.unwrap();
            stage.wait_for_jobs(&[MOVED]).await;

            for key in 0..4 {
                producer.enqueue(&Foreign(stage.add(FOREIGN, Queue::Left, key))).await.unwrap();
            }
            wait(self.fault_at_ms).await;
            link.suffer(self.fault).await;
            wait(2_000).await;
            let builder = Worker::<Split>::builder(stage.broker.clone()).queues(&[Split::Other]);
            let other = Running::start(builder.layer(host.clone()).handler(host.handler::<Foreign>())).await;
            stage.wait_for_jobs(&[FOREIGN]).await;
            worker.stop().await;
            other.stop().await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(FOREIGN);
        for job in view.jobs(MOVED).into_iter().filter(|job| !job.has_succeeded()) {
            view.report(DRAINED, &[job]);
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let plan = Handlerless { round_trip: 0, fault: Fault::Cut, fault_at_ms: 0 };
    let jobs = [FOREIGN, MOVED].map(|role| forged::job(role, 0));
    assert_eq!(forged::broken(&plan, &jobs), [crate::side::LOST, DRAINED]);
    assert_eq!(forged::broken(&plan, &jobs.map(|job| job.ran(10_000))), [""; 0]);
}
