//! A producer whose hook adds metadata to some jobs of `enqueue_many`, and refuses the others.

use queuey::Error;

use super::prelude::*;

const VETO: &str = "exactly the jobs that a hook refuses fail their enqueue, and never start";
const METADATA: &str = "each attempt has the metadata of the hook";
const ROLE: &str = "hooked job";

/// Notes of a job whose enqueue has failed, and of an attempt that lacks its metadata.
const VETOED: &str = "vetoed";
const BARE: &str = "bare";

#[derive(Debug, Clone, Copy)]
struct Hooks {
    at_ms: u64,
    jobs: usize,
    behavior: Behavior,
}

side_job!(Hooked in Queue {
    const NAME: &'static str = "hooked";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    let behavior = pick(random, &[Behavior::Succeed, Behavior::FailOnce, Behavior::Defer { ms: 300 }]);
    Rc::new(Hooks { at_ms: start_time(random), jobs: random.usize(1..6), behavior })
}

fn is_refused(key: usize) -> bool {
    key % 3 == 1
}

impl Feature for Hooks {
    fn names(&self) -> Vec<&'static str> {
        vec!["hook"]
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        builder.handler(host.handler_with::<Hooked, _>(|host, job, ctx| {
            if ctx.metadata.get("key") != Some(&job.key.to_string()) {
                host.jobs.note(job, BARE, host.now());
            }
            Box::pin(async move { host.run(job, &ctx).await })
        }))
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let producer = stage.producer.clone().with_hook(|job| {
                let Payload { key, .. } = serde_json::from_str(job.payload.get())?;
                job.set_metadata("key", key.to_string());
                if is_refused(key) { Err("refused".into()) } else { Ok(()) }
            });
            let add = |key| Hooked(Payload { behavior: self.behavior, ..stage.add(ROLE, Queue::Left, key) });
            let jobs = Vec::from_iter((0..self.jobs).map(add));
            for (job, result) in jobs.iter().zip(producer.enqueue_many(&jobs).await) {
                if let Err(Error::Vetoed { .. }) = result {
                    stage.jobs.note(job.0, VETOED, stage.now());
                    stage.jobs.excuse(job.0);
                }
            }
            stage.wait_for_jobs(&[ROLE]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        for job in view.jobs(ROLE) {
            let is_vetoed = job.note(VETOED).is_some();
            if is_vetoed != is_refused(job.key) || (is_vetoed && !job.runs.is_empty()) {
                view.report(VETO, &[job]);
            }
            if job.note(BARE).is_some() {
                view.report(METADATA, &[job]);
            }
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let plan = Hooks { at_ms: 0, jobs: 2, behavior: Behavior::Succeed };
    let [accepted, refused] =
        [forged::job(ROLE, 0).ran(10_000), forged::job(ROLE, 1).excused().noted(VETOED, 0)];
    assert_eq!(forged::broken(&plan, &[accepted.clone(), refused.clone()]), [""; 0]);
    assert_eq!(forged::broken(&plan, &[refused.ran(10_000), accepted.noted(BARE, 0)]), [VETO, METADATA]);
}
