//! A job type with a list of queues, whose jobs choose one each.

use super::prelude::*;

const OWN_QUEUE: &str = "each run of a job is on the queue that the job has chosen";
const ROLE: &str = "routed job";

#[derive(Debug, Clone, Copy)]
struct QueueLists {
    at_ms: u64,
    behavior: Behavior,
}

side_job!(Routed in Queue {
    const NAME: &'static str = "routed";
    const QUEUE: Queue = Queue::Left;
    const OTHER_QUEUES: &'static [Queue] = &[Queue::Right];

    fn queue_of(job: &Self) -> Queue {
        queue_of(job.0.key)
    }
});

fn queue_of(key: usize) -> Queue {
    [Queue::Left, Queue::Right][key % 2]
}

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    let behavior = pick(random, &[Behavior::Succeed, Behavior::FailOnce, Behavior::Defer { ms: 2_000 }]);
    Rc::new(QueueLists { at_ms: start_time(random), behavior })
}

impl Feature for QueueLists {
    fn names(&self) -> Vec<&'static str> {
        vec!["queue list"]
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        builder.handler(host.handler::<Routed>())
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            for key in 0..4 {
                let job =
                    Payload { run_ms: 200, behavior: self.behavior, ..stage.add(ROLE, queue_of(key), key) };
                stage.enqueue(Routed(job), EnqueueOptions::now()).await;
            }
            stage.wait_for_jobs(&[ROLE]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        for job in view.jobs(ROLE).into_iter().filter(|job| job.runs.iter().any(|run| run.queue != job.queue))
        {
            view.report(OWN_QUEUE, &[job]);
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let (plan, job) = (QueueLists { at_ms: 0, behavior: Behavior::Succeed }, || forged::job(ROLE, 0));
    assert_eq!(forged::broken(&plan, &[job().ran(10_000)]), [""; 0]);
    assert_eq!(forged::broken(&plan, &[job().ran_as(10_000, |run| run.queue = Queue::Right)]), [OWN_QUEUE]);
}
