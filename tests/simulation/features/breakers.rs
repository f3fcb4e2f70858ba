//! A service fails the first attempts of a burst of jobs, whose handler has a breaker.

use std::ops::Range;

use queuey::{job_handling::Breaker, queue_settings::Rate};

use super::prelude::*;
use crate::{history::Ending, side::SideRun};

const PAUSED: &str =
    "in the first pause of its breaker, a worker starts at most the first attempts of a whole type";
const FREE: &str = "the wait for a breaker uses up no attempt";
const ROLE: &str = "job behind a breaker";

const FAILURES: u16 = 3;
const PAUSE_MS: u64 = 5_000;

/// Time that the layers of a job may take before and after its handler.
const LAYERS_MS: u64 = 500;

#[derive(Debug, Clone, Copy)]
struct Breakers {
    at_ms: u64,
    kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Type,
    TypeAtOnce,
    RateKey,
    OwnKey,
}

side_job!(Guarded<const HAS_KEY: bool> in Queue {
    const NAME: &'static str = "guarded";
    const QUEUE: Queue = Queue::Left;

    fn job_rate() -> Option<Rate> {
        "100/s".parse().ok().filter(|_| HAS_KEY)
    }

    fn job_rate_key(_: &Self) -> Option<String> {
        HAS_KEY.then(|| "host".to_owned())
    }
});

side_job!(Keyed in Queue {
    const NAME: &'static str = "guarded";
    const QUEUE: Queue = Queue::Left;
    const JOB_BREAKER_KEY: Option<fn(&Self) -> Option<String>> = Some(|_| Some("customer".to_owned()));
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    let at_ms = start_time(random);
    let kinds = [Kind::Type, Kind::TypeAtOnce, Kind::RateKey, Kind::OwnKey];
    Rc::new(Breakers { at_ms, kind: kinds[random.usize(..kinds.len())] })
}

impl Feature for Breakers {
    fn names(&self) -> Vec<&'static str> {
        vec!["breakers"]
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let breaker = Breaker::new().failures(FAILURES).max_pause(Duration::from_millis(PAUSE_MS));
        let run = |host: Host, job, ctx| Box::pin(async move { host.run(job, &ctx).await }) as _;
        match self.kind {
            Kind::Type | Kind::TypeAtOnce => {
                let breaker = breaker.at_once(self.kind == Kind::TypeAtOnce);
                builder.handler(host.handler_with::<Guarded<false>, _>(run).breaker(breaker))
            }
            Kind::RateKey => builder.handler(host.handler_with::<Guarded<true>, _>(run).breaker(breaker)),
            Kind::OwnKey => builder.handler(host.handler_with::<Keyed, _>(run).breaker(breaker)),
        }
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            for (behavior, jobs) in [(Behavior::FailOnce, 8), (Behavior::Succeed, 3)] {
                for _ in 0..jobs {
                    let job = Payload { behavior, ..stage.add(ROLE, Queue::Left, 0) };
                    stage.enqueue(Guarded::<false>(job), EnqueueOptions::now()).await;
                }
                wait(2_000).await;
            }
            stage.wait_for_jobs(&[ROLE]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        let jobs = view.jobs(ROLE);
        for job in jobs.iter().filter(|job| job.runs.iter().any(|run| run.attempt > 2)) {
            view.report(FREE, &[job]);
        }
        let runs = Vec::from_iter(jobs.iter().flat_map(|job| &job.runs));
        for job in &jobs {
            let is_early = |run: &SideRun| {
                opening(&runs, run).is_some_and(|failures| {
                    let pause = failures.end + LAYERS_MS..failures.end + PAUSE_MS;
                    pause.contains(&run.start) && !view.is_disturbed(failures.start..run.start)
                })
            };
            if job.runs.iter().filter(|run| self.kind != Kind::Type || run.attempt > 1).any(is_early) {
                view.report(PAUSED, &[job]);
            }
        }
    }
}

/// Returns the time of the first runs in the worker of `later`, if they have begun a pause that no success has ended.
fn opening(runs: &[&SideRun], later: &SideRun) -> Option<Range<u64>> {
    let mut own = Vec::from_iter(runs.iter().filter(|run| run.worker == later.worker));
    own.sort_by_key(|run| run.end);
    let first = own.get(..FAILURES.into())?;
    let at = first.last()?.end;
    let has_failed = first.iter().all(|run| run.ending == Ending::Failed && run.attempt == 1);
    let is_refuted = own.iter().any(|run| run.ending == Ending::Succeeded && run.start < later.start);
    (has_failed && !is_refuted).then_some(first[0].start..at)
}

#[test]
fn each_rule_can_fail() {
    let broken = |kind, start, attempt| {
        let failed = || forged::job(ROLE, 0).ran_as(10_000, |run| run.ending = Ending::Failed).excused();
        let last = forged::job(ROLE, 0).ran_as(start, |run| run.attempt = attempt);
        forged::broken(&Breakers { at_ms: 0, kind }, &[failed(), failed(), failed(), last])
    };
    assert_eq!([broken(Kind::OwnKey, 12_000, 1), broken(Kind::Type, 12_000, 2)], [[PAUSED]; 2]);
    assert_eq!([broken(Kind::Type, 12_000, 1), broken(Kind::Type, 16_000, 2)], [[""; 0]; 2]);
    assert_eq!(broken(Kind::Type, 16_000, 3), [FREE]);
}
