//! A skipped job uses no rate, whatever the reason to skip it.

use std::{cell::Cell, time::Duration};

use queuey::{Envelope, FnBatchHandler, QueueSet, Stats};
use queuey_tests::{Running, shared_rate, simple_queue};
use tokio::time::sleep;

use crate::fixtures::*;

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reason {
    Cancelled,
    Expired,
    Unhandled,
    CountRedelivery,
    /// The redelivery is a suspect, and arrives after the lease on the cancel log has ended.
    CountSuspect,
    GiveUp,
    OverRate,
}

/// Features of a queue that starts one job per minute.
#[derive(Debug, Clone, Copy, Default)]
struct Features {
    has_shared_rate: bool,
    has_batches: bool,
    has_shards: bool,
    has_job_rate: bool,
}

thread_local! {
    static FEATURES: Cell<Features> = Cell::default();
}

/// A queue with the [`FEATURES`] of this thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Work;

impl QueueSet for Work {
    fn all() -> &'static [Self] {
        &[Work]
    }

    fn name(&self) -> &'static str {
        "skips.work"
    }

    fn config(&self) -> QueueConfig {
        let (features, queue) = (FEATURES.get(), simple_queue(self.name()).redelivery_limit(6));
        let queue = if features.has_shards { queue.kind(QueueKind::Quorum).shards(1) } else { queue };
        if features.has_shared_rate { shared_rate(queue, "1/m") } else { queue.rate("1/m".parse().unwrap()) }
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Work.name()).then_some(Work)
    }
}

#[derive(Serialize, Deserialize)]
struct Task {
    /// True for a job that succeeds at once. Such jobs have a key of their own for the rate.
    is_short: bool,
}

const ENDLESS: Task = Task { is_short: false };

impl Job for Task {
    type Queue = Work;
    const NAME: &'static str = "skips.task";
    const QUEUE: Work = Work;

    fn job_rate() -> Option<queuey::queue_settings::Rate> {
        FEATURES.get().has_job_rate.then(|| "1/h".parse().unwrap())
    }

    fn job_rate_key(job: &Self) -> Option<String> {
        Some(job.is_short.to_string())
    }
}

impl queuey::Question for Task {
    type Answer = ();
}

async fn worker(backend: &Arc<MemoryBackend>) -> Worker<Work> {
    let builder = Worker::<Work>::builder(backend.clone()).control(true);
    let builder = match FEATURES.get().has_batches {
        true => builder.batch_handler(FnBatchHandler::<Task, _>::new(2, |_| std::future::pending())),
        false => builder.handler(FnHandler::<Task, _>::new(async |job: Task, _| {
            if job.is_short { Ok(()) } else { std::future::pending().await }
        })),
    };
    builder.build().await.unwrap()
}

/// Leaves one job on the broker that the next worker must skip.
async fn enqueue_skipped(reason: Reason, backend: &Arc<MemoryBackend>, producer: &Producer<Work>) {
    let mut job = Envelope::new(&ENDLESS).unwrap();
    match reason {
        Reason::Cancelled => producer.cancel(job.job_id).await.unwrap(),
        Reason::Expired => return drop(producer.ask(&ENDLESS, MINUTE).await.unwrap_err()),
        Reason::Unhandled => job.job_type = "skips.unknown".to_owned(),
        Reason::CountRedelivery => {}
        Reason::CountSuspect => job.redeliveries = 2,
        Reason::GiveUp => job.redeliveries = 1_000,
        Reason::OverRate => job = Envelope::new(&Task { is_short: true }).unwrap(),
    }
    backend.publish(&job, None).await.unwrap();
    if let Reason::CountRedelivery | Reason::CountSuspect | Reason::OverRate = reason {
        let earlier = Running::start_built(worker(backend).await);
        sleep(MINUTE).await;
        earlier.cut_off().await;
        sleep(MINUTE * 2).await;
    }
    if reason == Reason::OverRate {
        producer.enqueue(&Task { is_short: true }).await.unwrap();
    }
}

fn skipped(reason: Reason, stats: &Stats) -> u64 {
    match reason {
        Reason::Cancelled => stats.cancelled,
        Reason::Expired => stats.discarded,
        Reason::Unhandled | Reason::OverRate => stats.deferred,
        Reason::CountRedelivery | Reason::CountSuspect => stats.redelivered,
        Reason::GiveUp => stats.dead_total(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_skipped_job_uses_no_rate() {
    let reasons = [
        Reason::Cancelled,
        Reason::Expired,
        Reason::Unhandled,
        Reason::CountRedelivery,
        Reason::CountSuspect,
        Reason::GiveUp,
        Reason::OverRate,
    ];
    let mut wrong = Vec::new();
    // `build()` refuses a shared rate for a batch handler, and a job's rate for a batch handler and on shards.
    for (has_shared_rate, has_batches) in [(false, false), (true, false), (false, true)] {
        for (reason, has_shards) in reasons.into_iter().flat_map(|reason| [(reason, false), (reason, true)]) {
            let has_job_rate = reason == Reason::OverRate;
            if has_job_rate && (has_batches || has_shards) {
                continue;
            }
            FEATURES.set(Features { has_shared_rate, has_batches, has_shards, has_job_rate });
            let backend = Arc::new(MemoryBackend::new());
            let (producer, built) =
                (Producer::<Work>::new(backend.clone()).await.unwrap(), worker(&backend).await);
            enqueue_skipped(reason, &backend, &producer).await;
            built.handle().pause_for(Work, MINUTE / 10).unwrap();
            let worker = Running::start_built(built);
            sleep(MINUTE / 5).await;
            // The rate allows one call, with these jobs or with the copy of the redelivered job.
            for _ in 0..2 {
                producer.enqueue(&ENDLESS).await.unwrap();
            }
            sleep(MINUTE / 2).await;
            let counts = (skipped(reason, &worker.stats()), worker.stats().started);
            if counts.0 == 0 || !(1..=1 + u64::from(has_batches)).contains(&counts.1) {
                wrong.push(format!("{reason:?} with {:?}: skipped and started {counts:?}", FEATURES.get()));
            }
            worker.cut_off().await;
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
