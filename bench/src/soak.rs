//! Soak test: memory use and throughput must stay stable over twenty minutes of load.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use queuey::prelude::*;
use tokio::sync::{Notify, Semaphore};

use crate::{
    broker::Broker,
    measure::{Effort, each, on_a_runtime_for},
    ours,
    process::resident_mebibytes,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Flaky},
};

const TIME: Duration = Duration::from_secs(20 * 60);

/// Number of measured intervals.
const PARTS: u32 = 10;

/// Maximum number of jobs in flight.
const UNDER_WAY: usize = 1_000;

const TASKS: u64 = 64;

/// One in this many jobs fails once and is retried after a second.
const FAILING: u64 = 100;

/// Result of one interval.
struct Part {
    jobs_per_second: f64,
    resident: f64,
}

/// Runs the soak test once, regardless of `effort.rounds`.
pub(crate) fn for_twenty_minutes(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let part = TIME / PARTS / u32::try_from(effort.divisor)?;
    let parts = on_a_runtime_for(2 * TIME, load(broker.url().to_owned(), part))?;
    let at = |tenth: usize, number: fn(&Part) -> f64| each(&parts[tenth..=tenth], number);
    let (rate, resident) = (|part: &Part| part.jobs_per_second, |part: &Part| part.resident);
    Ok(vec![
        Row::new("jobs in the last of 20 minutes", Unit::JobsPerSecond, at(9, rate))
            .beside("in the first", at(0, rate))
            .bar(Bar::RatioAtLeast(0.9)),
        Row::new("resident memory after 20 minutes", Unit::Mebibytes, at(9, resident))
            .beside("after 2", at(0, resident))
            .bar(Bar::RatioAtMost(1.05)),
    ])
}

async fn load(url: String, part: Duration) -> Result<Vec<Part>> {
    let (enqueued, handled, ended) =
        (Arc::<AtomicU64>::default(), Arc::<AtomicU64>::default(), Arc::new(Notify::new()));
    let room = Arc::new(Semaphore::new(UNDER_WAY));
    let backend = ours::connect(&url).await?;
    let producer = ours::producer(&backend, BenchQueue::Retried).await?;
    let (counts, leaves) = (handled.clone(), room.clone());
    let worker = ours::worker(&backend, move |Flaky(job), ctx: JobContext| {
        std::hint::black_box(&job);
        std::future::ready(if ctx.attempt == 1 && job.number.is_multiple_of(FAILING) {
            Err(JobError::retryable_msg("not yet"))
        } else {
            counts.fetch_add(1, SeqCst);
            leaves.add_permits(1);
            Ok(())
        })
    });
    let (worker, end) = (worker.await?, ended.clone());
    let running = tokio::spawn(worker.run_until(async move { end.notified().await }));
    let mut enqueuing = tokio::task::JoinSet::new();
    for _ in 0..TASKS {
        let (producer, enqueued, room) = (producer.clone(), enqueued.clone(), room.clone());
        enqueuing.spawn(async move {
            // The semaphore is closed when the time is up.
            while let Ok(place) = room.acquire().await {
                place.forget();
                producer.enqueue(&Flaky::from(enqueued.fetch_add(1, SeqCst))).await?;
            }
            anyhow::Ok(())
        });
    }
    let mut parts = Vec::new();
    for _ in 0..PARTS {
        let (before, start) = (handled.load(SeqCst), Instant::now());
        tokio::time::sleep(part).await;
        let done = handled.load(SeqCst) - before;
        parts.push(Part {
            jobs_per_second: done as f64 / start.elapsed().as_secs_f64(),
            resident: resident_mebibytes().unwrap_or(f64::NAN),
        });
    }
    room.close();
    while let Some(enqueued) = enqueuing.join_next().await {
        enqueued??;
    }
    let (start, enqueued) = (Instant::now(), enqueued.load(SeqCst));
    while handled.load(SeqCst) < enqueued {
        let handled = handled.load(SeqCst);
        ensure!(start.elapsed() < Duration::from_secs(60), "{handled} of {enqueued} jobs came");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    ended.notify_one();
    running.await??;
    backend.close().await?;
    ours::leave_with(&url, BenchQueue::Retried, 0).await?;
    Ok(parts)
}
