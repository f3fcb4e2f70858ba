//! An urgent job behind a backlog of ordinary jobs.

use super::prelude::*;

const FIRST: &str = "an urgent job starts before the backlog";
const ORDINARY: &str = "ordinary job";
const URGENT: &str = "urgent job";

/// Number of the backlog's jobs that a worker runs at once.
const CONCURRENCY: usize = 2;

/// Time that each job of the backlog takes, which is longer than two round trips.
const RUN_MS: u64 = 700;

#[derive(Debug, Clone, Copy)]
struct Priorities {
    at_ms: u64,
    backlog: usize,
}

side_job!(Ranked in Queue {
    const NAME: &'static str = "ranked";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    let backlog = if scenario.outbox.is_some() { 10 } else { pick(random, &[12, 36]) };
    Rc::new(Priorities { at_ms: start_time(random), backlog })
}

impl Feature for Priorities {
    fn names(&self) -> Vec<&'static str> {
        vec!["backlog"]
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let handler = host
            .handler_with::<Ranked, _>(|host, job, ctx| Box::pin(async move { host.run(job, &ctx).await }));
        builder.handler(handler.concurrency(CONCURRENCY))
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            for _ in 0..self.backlog {
                let job = Payload { run_ms: RUN_MS, ..stage.add(ORDINARY, Queue::Left, 0) };
                stage.enqueue(Ranked(job), EnqueueOptions::now()).await;
            }
            wait(500).await;
            stage.enqueue(Ranked(stage.add(URGENT, Queue::Left, 0)), EnqueueOptions::now().priority(9)).await;
            stage.wait_for_jobs(&[ORDINARY, URGENT]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        [ORDINARY, URGENT].into_iter().for_each(|role| view.check_promises(role));
        for urgent in view.jobs(URGENT) {
            let Some(own) = urgent.runs.first() else { continue };
            let waited = urgent.due..own.start;
            let runs = view.jobs(ORDINARY).into_iter().flat_map(|job| &job.runs);
            let ahead = runs.filter(|run| run.worker == own.worker && waited.contains(&run.start)).count();
            // The job gets a place in the prefetch when one round of the backlog ends, and a slot after the next.
            if ahead > 2 * CONCURRENCY
                && view.calm_ms(urgent, waited, &[ORDINARY, URGENT]) >= own.start - urgent.due
            {
                view.report(FIRST, &[urgent]);
            }
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let broken = |ahead: u64| {
        let ordinary = (0..ahead).map(|number| forged::job(ORDINARY, 0).ran(10_000 + number));
        let jobs = Vec::from_iter(ordinary.chain([forged::job(URGENT, 0).ran(11_000)]));
        forged::broken(&Priorities { at_ms: 0, backlog: 9 }, &jobs)
    };
    assert_eq!([broken(4), broken(5)], [vec![], vec![FIRST]]);
}
