//! A chain across two queues, whose second job has a delay or a fixed time.

use std::time::UNIX_EPOCH;

use queuey::Chain;
use queuey_core::backend::now_ms;

use super::prelude::*;

const AFTER: &str = "the delay of a chain's next job counts from the end of the previous job";
const FIRST: &str = "first job of a timed chain";
const NEXT: &str = "next job of a timed chain";

#[derive(Debug, Clone, Copy)]
struct TimedChains {
    at_ms: u64,
    delay_ms: u64,
    /// True if the delay counts from the enqueue, as a fixed time.
    is_fixed: bool,
}

side_job!(Stride<const IS_NEXT: bool> in Queue {
    const NAME: &'static str = if IS_NEXT { "chain.next" } else { "chain.first" };
    const QUEUE: Queue = if IS_NEXT { Queue::Left } else { Queue::Right };

    /// Without a key, the shard would follow from the job's id.
    fn order_key(_: &Self) -> Option<String> {
        Self::QUEUE.config().shards.map(|_| "chain".to_owned())
    }
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(TimedChains {
        at_ms: start_time(random),
        delay_ms: random.u64(300..5_000),
        is_fixed: random.bool(),
    })
}

impl Feature for TimedChains {
    fn names(&self) -> Vec<&'static str> {
        vec!["timed chain"]
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        builder.handler(host.handler::<Stride<false>>()).handler(host.handler::<Stride<true>>())
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let first = Payload { run_ms: 200, ..stage.add(FIRST, Queue::Right, 0) };
            // The wall clock differs from the clock of the history by less than a millisecond.
            let next = stage.jobs.add(SideJob::new(NEXT, Queue::Left, 0, stage.now() + self.delay_ms - 1));
            // At a whole millisecond, the jitter of the clock would decide the rounding.
            let due = UNIX_EPOCH + Duration::from_micros((now_ms() + self.delay_ms) * 1_000 + 500);
            let time = match self.is_fixed {
                true => EnqueueOptions::at(due),
                false => EnqueueOptions::after(Duration::from_millis(self.delay_ms)),
            };
            let chain = Chain::of_with(&Stride::<false>(first), first.with_id(EnqueueOptions::now()));
            chain
                .then_with(&Stride::<true>(next), next.with_id(time))
                .enqueue(&stage.producer)
                .await
                .unwrap();
            stage.wait_for_jobs(&[FIRST, NEXT]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        [FIRST, NEXT].into_iter().for_each(|role| view.check_promises(role));
        let ([first], [next]) = (&*view.jobs(FIRST), &*view.jobs(NEXT)) else { return };
        let delay_ms = if self.is_fixed { 0 } else { self.delay_ms };
        if first.runs.iter().all(|run| next.started() + 1 < run.end + delay_ms) && !next.runs.is_empty() {
            view.report(AFTER, &[first, next]);
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let plan = TimedChains { at_ms: 0, delay_ms: 500, is_fixed: false };
    let broken =
        |start| forged::broken(&plan, &[forged::job(FIRST, 0).ran(10_000), forged::job(NEXT, 0).ran(start)]);
    assert_eq!((broken(10_600), broken(10_500)), (vec![], vec![AFTER]));
}
