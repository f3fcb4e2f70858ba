//! A worker with one slot, whose first job leaves a thread behind.

use std::{cell::Cell, sync::mpsc};

use futures_util::FutureExt;
use queuey_tests::Running;

use super::prelude::*;
use crate::scenario::Fault;

const KEPT: &str = "a thread keeps its slot until it ends or its delivery is lost";
const FREED: &str = "a thread whose delivery is lost keeps no slot";
const ROLE: &str = "job behind a thread";

/// Note with the time at which the thread began.
const THREAD_BEGAN: &str = "thread began";

const THREAD_MS: u64 = 8_000;
const LOSS_AFTER_MS: u64 = 2_000;

#[derive(Debug, Clone, Copy)]
struct Blocking {
    loses_delivery: bool,
    round_trip: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "blocking")]
enum Threads {
    Work,
}

side_job!(Blocker in Threads {
    const NAME: &'static str = "blocker";
    const QUEUE: Threads = Threads::Work;
});

thread_local! {
    /// A channel that closes when its thread has ended.
    static ALIVE: Cell<Option<mpsc::Sender<()>>> = const { Cell::new(None) };
}

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(Blocking { loses_delivery: random.bool(), round_trip: pick(random, &[0, 20, 100]) })
}

impl Feature for Blocking {
    fn names(&self) -> Vec<&'static str> {
        vec!["blocking"]
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let producer = Producer::<Threads>::new(stage.broker.clone()).await.unwrap();
            let jobs = [0, 1].map(|key| Blocker(stage.add(ROLE, Queue::Left, key)));
            producer.try_enqueue_many(&jobs).await.unwrap();
            let (link, host) = stage.lone_worker(self.round_trip);
            let handler = host.handler_with::<Blocker, _>(|host, job, ctx| {
                if job.key == 0 && ctx.redeliveries == 0 {
                    host.jobs.note(job, THREAD_BEGAN, host.now());
                    leave_thread(&ctx);
                }
                Box::pin(async move { host.run(job, &ctx).await })
            });
            let builder = Worker::<Threads>::builder(link.clone()).concurrency(1).layer(host.clone());
            let worker = Running::start(builder.handler(handler)).await;
            if self.loses_delivery {
                stage.wait_for_each(&[ROLE], |job| job.key > 0 || !job.runs.is_empty()).await;
                wait(LOSS_AFTER_MS).await;
                link.suffer(Fault::HalfOpen { ms: 100 }).await;
            }
            stage.wait_for_jobs(&[ROLE]).await;
            worker.stop().await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        let [first, second] = view.jobs(ROLE)[..] else { return };
        let Some(began) = first.note(THREAD_BEGAN) else { return };
        let kept_ms = if self.loses_delivery { LOSS_AFTER_MS } else { THREAD_MS };
        if second.started() < began + kept_ms {
            view.report(KEPT, &[first, second]);
        }
        if self.loses_delivery && second.started() >= began + THREAD_MS {
            view.report(FREED, &[first, second]);
        }
    }
}

/// Starts a thread that ends after [`THREAD_MS`] on the paused clock.
fn leave_thread(ctx: &JobContext) {
    let (release, released) = mpsc::channel::<()>();
    let (alive, ended) = mpsc::channel();
    let work = ctx.blocking(move |_| {
        ALIVE.set(Some(alive));
        released.recv().unwrap_err();
    });
    assert!(work.now_or_never().is_none());
    tokio::spawn(async move {
        wait(THREAD_MS).await;
        drop(release);
        // No simulated time may pass while the thread ends.
        ended.recv().unwrap_err();
    });
}

#[test]
fn each_rule_can_fail() {
    let broken = |loses_delivery, start| {
        let first = forged::job(ROLE, 0).noted(THREAD_BEGAN, 10_000).ran(10_000);
        forged::broken(&Blocking { loses_delivery, round_trip: 0 }, &[first, forged::job(ROLE, 1).ran(start)])
    };
    assert_eq!([broken(false, 13_000), broken(false, 18_000)], [vec![KEPT], vec![]]);
    assert_eq!([broken(true, 13_000), broken(true, 18_000)], [vec![], vec![FREED]]);
}
