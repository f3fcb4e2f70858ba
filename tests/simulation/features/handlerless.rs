//! A worker without a handler for a queue, which holds both moved jobs and the jobs of a program that starts later.
//! Its own queue may also hold a job of a type that no worker knows.

use std::ops::Range;

use queuey_tests::Running;

use super::prelude::*;
use crate::scenario::Fault;

const DRAINED: &str = "a moved job runs without the other program";
const REPORTED: &str = "health names a job once it has waited over a minute for a handler";
const MOVED: &str = "job of a moved type";
const FOREIGN: &str = "job of a later program";
const UNKNOWN: &str = "job of an unknown type";

/// Note with the wait of a job at the time when health first named it.
const REPORTED_AFTER: &str = "reported after";

/// Waits after which health may first name a job without a handler.
const REPORT_WINDOW_MS: Range<u64> = 60_000..90_000;

#[derive(Debug, Clone, Copy)]
struct Handlerless {
    round_trip: u64,
    fault: Fault,
    fault_at_ms: u64,
    has_unknown_job: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "handlerless")]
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

side_job!(Unknown in Split {
    const NAME: &'static str = "unknown";
    const QUEUE: Split = Split::Own;
});

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    let fault = pick(random, &[Fault::Cut, Fault::HalfOpen { ms: 1_000 }]);
    let round_trip = pick(random, &[0, 20, 100]);
    let fault_at_ms = random.u64(..300);
    // Beside SQLite, which the fleet polls, such a long wait takes too much real time.
    let has_unknown_job = scenario.outbox.is_none();
    Rc::new(Handlerless { round_trip, fault, fault_at_ms, has_unknown_job })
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
            let unknown = self.has_unknown_job.then(|| stage.add(UNKNOWN, Queue::Left, 0));
            if let Some(job) = unknown {
                stage.jobs.excuse(job);
                producer.enqueue(&Unknown(job)).await.unwrap();
            }
            wait(self.fault_at_ms).await;
            link.suffer(self.fault).await;
            wait(2_000).await;
            let builder = Worker::<Split>::builder(stage.broker.clone()).queues(&[Split::Other]);
            let other = Running::start(builder.layer(host.clone()).handler(host.handler::<Foreign>())).await;
            stage.wait_for_jobs(&[FOREIGN]).await;
            if let Some(job) = unknown {
                wait_for_report(stage, &worker, job).await;
            }
            worker.stop().await;
            other.stop().await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(FOREIGN);
        for job in view.jobs(MOVED).into_iter().filter(|job| !job.has_succeeded()) {
            view.report(DRAINED, &[job]);
        }
        for job in view.jobs(UNKNOWN) {
            if !job.note(REPORTED_AFTER).is_some_and(|waited| REPORT_WINDOW_MS.contains(&waited)) {
                view.report(REPORTED, &[job]);
            }
        }
    }
}

/// Reads the worker's health until it names the unknown job, or until it is too late for that.
async fn wait_for_report(stage: &Stage, worker: &Running, job: Payload) {
    let due = stage.jobs.all()[job.side].due;
    let name = format!("handlers {}", Split::Own.name());
    while stage.now() < due + REPORT_WINDOW_MS.end {
        let checks = worker.handle.health().checks;
        if checks.iter().any(|check| check.name == name && check.detail.contains(Unknown::NAME)) {
            stage.jobs.note(job, REPORTED_AFTER, stage.now() - due);
            return;
        }
        wait(1_000).await;
    }
}

#[test]
fn each_rule_can_fail() {
    let plan = Handlerless { round_trip: 0, fault: Fault::Cut, fault_at_ms: 0, has_unknown_job: true };
    let jobs = [FOREIGN, MOVED].map(|role| forged::job(role, 0));
    assert_eq!(forged::broken(&plan, &jobs), [crate::side::LOST, DRAINED]);
    assert_eq!(forged::broken(&plan, &jobs.map(|job| job.ran(10_000))), [""; 0]);

    let silent = forged::job(UNKNOWN, 0);
    let reported_after = |waited| silent.clone().noted(REPORTED_AFTER, waited);
    assert_eq!(forged::broken(&plan, &[reported_after(81_000)]), [""; 0]);
    assert_eq!(forged::broken(&plan, &[reported_after(41_000)]), [REPORTED]);
    assert_eq!(forged::broken(&plan, &[silent]), [REPORTED]);
}
