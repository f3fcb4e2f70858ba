//! Delayed jobs with a short expiry, on a broker that rounds delays up, and a release that adds an expiry.

use futures_util::future::join;
use queuey_tests::Hooked;

use super::prelude::*;
use crate::{
    link::{DELAY_STEP, Link, Watched},
    side::{EARLY, LOST, OPEN},
};

const WAITED: &str = "a job expires only after it has been ready for its limit";
const STARTED: &str = "a job that has started never expires";
const ROLE: &str = "expiring job";
const INTERRUPTED: &str = "job that gets an expiry";

#[derive(Debug, Clone, Copy)]
struct Expiry {
    at_ms: u64,
    delay_ms: u64,
    limit_ms: u64,
}

side_job!(Expiring in Queue {
    const NAME: &'static str = "expiring";
    const QUEUE: Queue = Queue::Left;
    const OTHER_QUEUES: &'static [Queue] = &[Queue::Right];

    fn queue_of(job: &Self) -> Queue {
        [Queue::Left, Queue::Right][job.0.key]
    }
});

side_job!(Aging<const EXPIRES: bool> in Queue {
    const NAME: &'static str = "aging";
    const QUEUE: Queue = Queue::Left;

    fn expires_after() -> Option<Duration> {
        EXPIRES.then_some(Duration::from_millis(100))
    }
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    let (delay_ms, limit_ms) = (random.u64(1..3_000), pick(random, &[100, 500, 2_000]));
    Rc::new(Expiry { at_ms: start_time(random), delay_ms, limit_ms })
}

impl Feature for Expiry {
    fn names(&self) -> Vec<&'static str> {
        vec!["delayed expiry"]
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let builder = builder.handler(host.handler::<Expiring>());
        if host.release.generation > 0 {
            return builder.handler(host.handler::<Aging<true>>());
        }
        builder.handler(host.handler_with::<Aging<false>, _>(|host, job, ctx| {
            Box::pin(async move {
                tokio::select! {
                    biased;
                    result = host.run(job, &ctx) => result,
                    _ = ctx.cancelled() => Err(JobError::requeue()),
                }
            })
        }))
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        let interrupted = async move {
            stage.wait_for_deploy(100).await;
            let job = Payload { run_ms: 600, ..stage.add(INTERRUPTED, Queue::Left, 0) };
            stage.enqueue(Aging::<false>(job), EnqueueOptions::now()).await;
        };
        let delayed = async move {
            wait(self.at_ms).await;
            let link = Link::new((*stage.broker).clone(), 0, Watched::new(0), Duration::ZERO);
            let producer = Producer::<Queue>::new_undeclared(Arc::new(Hooked(link)));
            let [delay, limit] = [self.delay_ms, self.limit_ms].map(Duration::from_millis);
            for (key, queue) in [Queue::Left, Queue::Right].into_iter().enumerate() {
                let job = stage.jobs.add(SideJob::new(ROLE, queue, key, stage.now() + self.delay_ms));
                let options = job.with_id(EnqueueOptions::after(delay).expires_after(limit));
                producer.enqueue_with(&Expiring(job), options).await.unwrap();
            }
        };
        Box::pin(async move {
            join(interrupted, delayed).await;
            stage.wait_for_jobs(&[ROLE, INTERRUPTED]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        for job in view.jobs(INTERRUPTED).into_iter().filter(|job| !job.has_succeeded()) {
            if job.started() < OPEN && job.outcomes.last().is_some_and(|(.., outcome)| *outcome == "expired")
            {
                view.report(STARTED, &[job]);
            }
        }
        let rounding_ms = self.delay_ms.next_multiple_of(DELAY_STEP.as_millis() as u64) - self.delay_ms;
        for job in view.jobs(ROLE) {
            match job.first_outcome(&["expired"]) {
                _ if job.has_succeeded() => {}
                OPEN => view.report(LOST, &[job]),
                at if at + 1 < job.due + rounding_ms + self.limit_ms => view.report(WAITED, &[job]),
                _ => {}
            }
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let (plan, job) = (Expiry { at_ms: 0, delay_ms: 300, limit_ms: 500 }, || forged::job(ROLE, 0));
    assert_eq!(forged::broken(&plan, &[job().ran(10_700), job().settled(11_200, "expired")]), [""; 0]);
    assert_eq!(forged::broken(&plan, &[job().settled(11_100, "expired")]), [WAITED]);
    assert_eq!(forged::broken(&plan, &[job().ran(9_000), job()]), [EARLY, LOST]);
    let mut aborted = forged::job(INTERRUPTED, 0).ran(10_000).settled(11_000, "expired");
    aborted.runs[0].ending = crate::history::Ending::Aborted;
    assert_eq!(forged::broken(&plan, &[aborted]), [STARTED]);
}
