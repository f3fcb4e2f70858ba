//! An application clears a queue, while two distant workers have prefetched its jobs and further jobs arrive.

use futures_util::future::join;
use queuey::ops::QueueAccess;
use queuey_tests::Running;

use super::prelude::*;

const GONE: &str = "each job before a clear either runs or is removed, and none starts after the clear";
const COMPLETE: &str = "a clear on a healthy broker is complete";
const EARLIER: &str = "job before a clear";
const LATER: &str = "job during a clear";
const REMOVED: &str = "removed jobs";
const GAPS: &str = "gaps of the clear";
const CLEARED_AT: &str = "end of the clear";

const JOBS: usize = 24;
const RUN_MS: u64 = 400;

#[derive(Debug, Clone, Copy)]
struct Clears {
    round_trip: u64,
    /// Delay of every third job, which may end at any step of the clear.
    delay_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "clears")]
enum Cleared {
    #[queue(prefetch = 8)]
    Only,
}

side_job!(Waiting in Cleared {
    const NAME: &'static str = "waiting";
    const QUEUE: Cleared = Cleared::Only;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(Clears { round_trip: pick(random, &[0, 20, 100, 400]), delay_ms: random.u64(1..6_000) })
}

impl Feature for Clears {
    fn names(&self) -> Vec<&'static str> {
        vec!["clears"]
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let producer = Producer::<Cleared>::new(stage.broker.clone()).await.unwrap();
            let enqueue = async |role, key: usize| {
                let job = Payload { run_ms: RUN_MS, ..stage.add(role, Queue::Left, key) };
                let delay = Duration::from_millis(if key.is_multiple_of(3) { self.delay_ms } else { 0 });
                producer
                    .enqueue_with(&Waiting(job), job.with_id(EnqueueOptions::after(delay)))
                    .await
                    .unwrap();
                job
            };
            let workers = [self.start_worker(stage).await, self.start_worker(stage).await];
            let mut earlier = Vec::new();
            for key in 0..JOBS {
                earlier.push(enqueue(EARLIER, key).await);
            }
            let enqueuing = async {
                for key in 0..JOBS {
                    wait(200).await;
                    enqueue(LATER, key).await;
                }
            };
            let clearing = async {
                let report = producer.queue(Cleared::Only).clear().await.unwrap();
                for job in earlier {
                    stage.jobs.note(job, REMOVED, report.removed);
                    stage.jobs.note(job, GAPS, u64::from(!report.is_complete()));
                    stage.jobs.note(job, CLEARED_AT, stage.now());
                    stage.jobs.excuse(job);
                }
            };
            join(clearing, enqueuing).await;
            stage.wait_for_jobs(&[LATER]).await;
            for worker in workers {
                worker.stop().await;
            }
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(LATER);
        let jobs = view.jobs(EARLIER);
        let not_run = jobs.iter().filter(|job| job.runs.is_empty()).count() as u64;
        for job in jobs {
            let is_late = job.runs.iter().any(|run| Some(run.start) >= job.note(CLEARED_AT));
            if is_late || job.note(REMOVED) != Some(not_run) {
                view.report(GONE, &[job]);
            }
            if job.note(GAPS) > Some(0) {
                view.report(COMPLETE, &[job]);
            }
        }
    }
}

impl Clears {
    async fn start_worker(self, stage: &Stage) -> Running {
        let (link, host) = stage.lone_worker(self.round_trip);
        let builder = Worker::<Cleared>::builder(link).concurrency(1).control(true);
        Running::start(builder.layer(host.clone()).handler(host.handler::<Waiting>())).await
    }
}

#[test]
fn each_rule_can_fail() {
    let broken = |start, removed| {
        let job = forged::job(EARLIER, 0).ran(start).noted(CLEARED_AT, 12_000).noted(REMOVED, removed);
        forged::broken(&Clears { round_trip: 0, delay_ms: 1 }, &[job])
    };
    assert_eq!([broken(11_000, 0), broken(13_000, 0), broken(11_000, 1)], [vec![], vec![GONE], vec![GONE]]);
    let incomplete =
        forged::job(EARLIER, 0).ran(11_000).noted(CLEARED_AT, 12_000).noted(REMOVED, 0).noted(GAPS, 1);
    assert_eq!(forged::broken(&Clears { round_trip: 0, delay_ms: 1 }, &[incomplete]), [COMPLETE]);
}
