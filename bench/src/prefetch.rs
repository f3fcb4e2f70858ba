//! `prefetch = "auto"` on a classic queue with priorities: beside fixed prefetches, and with slow jobs.

use std::{
    num::NonZero,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use queuey::{prelude::*, queue_settings::Prefetch};
use tokio::{task::JoinHandle, time::sleep};

use crate::{
    bare,
    broker::Broker,
    link,
    measure::{Effort, at_each},
    ours,
    statistics::median,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Ranked, made_of},
};

const SLOTS: usize = 16;

/// Upper bound on the jobs per second of a worker, which sizes the first queue.
const MAX_RATE: f64 = 55_000.0;

/// Time that is measured, and the time before it. An automatic prefetch has to be right within three seconds.
const MEASURED: Duration = Duration::from_secs(1);
const AUTO_START: Duration = Duration::from_secs(2);
const FIXED_START: Duration = Duration::from_millis(400);

/// The fixed prefetches for jobs without work. The first one keeps the slots busy with any other job.
const FIXED: [(u64, &str); 3] = [(256, "prefetch 256"), (1_024, "prefetch 1,024"), (4_096, "prefetch 4,096")];

/// Point that stands for the automatic prefetch.
const AUTO: u64 = 0;

pub(crate) fn beside_fixed(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for round_trip_ms in effort.round_trip_ms.map_or(vec![0, 2, 20], |ms| vec![ms]) {
        let far = link::delayed(broker.url(), Duration::from_millis(round_trip_ms))?;
        for job_ms in effort.job_ms.map_or(vec![0, 5, 50], |ms| vec![ms]) {
            let fixed = &FIXED[..if job_ms < 5 { FIXED.len() } else { 1 }];
            let points =
                Vec::from_iter([AUTO].into_iter().chain(fixed.iter().map(|(prefetch, _)| *prefetch)));
            // The rates so far size the queue, because filling it takes most of the time.
            let fastest = Arc::new(AtomicU64::new(0));
            let measure = |point| {
                rate(
                    [broker.url().to_owned(), far.clone()],
                    point,
                    job_ms,
                    effort.divisor as u32,
                    fastest.clone(),
                )
            };
            let mut rates = at_each(effort.rounds, &points, measure)?;
            let auto = rates.remove(0);
            let best =
                rates.into_iter().zip(fixed).max_by(|one, other| median(&one.0).total_cmp(&median(&other.0)));
            let what = format!("auto prefetch, round trip {round_trip_ms} ms, jobs of {job_ms} ms");
            let row = Row::new(what, Unit::JobsPerSecond, auto).bar(Bar::RatioAtLeast(0.9));
            rows.extend(best.map(|(rates, (_, name))| row.beside(name, rates)));
        }
    }
    Ok(rows)
}

/// Returns the jobs per second of a worker that reaches the broker through `far`.
async fn rate(
    [url, far]: [String; 2],
    point: u64,
    job_ms: u64,
    divisor: u32,
    fastest: Arc<AtomicU64>,
) -> Result<f64> {
    let (prefetch, start) = match point {
        AUTO => (Prefetch::Auto, AUTO_START),
        jobs => (Prefetch::Fixed(jobs.try_into()?), FIXED_START),
    };
    let expected = NonZero::new(fastest.load(Relaxed)).map_or(MAX_RATE, |rate| rate.get() as f64 * 1.6);
    let max_rate = expected.min(SLOTS as f64 * 1_000.0 / job_ms as f64);
    let jobs =
        (max_rate * ((start + MEASURED) / divisor).as_secs_f64()) as u64 + point + 5_000 / u64::from(divisor);
    ours::fill::<Ranked>(&url, jobs).await?;
    let (worker, running) =
        start_worker(&far, prefetch, SLOTS, move |_| Duration::from_millis(job_ms)).await?;
    sleep(start / divisor).await;
    let (began, before) = (Instant::now(), worker.stats().succeeded);
    sleep(MEASURED / divisor).await;
    let (took, after) = (began.elapsed(), worker.stats().succeeded);
    worker.shutdown();
    running.await??;
    bare::delete(&url, &made_of(&[BenchQueue::Ranked])).await?;
    ensure!(after < jobs, "the queue ran empty");
    let rate = (after - before) as f64 / took.as_secs_f64();
    // A run with few jobs is too short for an estimate.
    fastest.fetch_max(if divisor == 1 { rate as u64 } else { 0 }, Relaxed);
    Ok(rate)
}

/// Measures 200 jobs of a second on two workers with eight slots each, relative to the ideal time.
pub(crate) fn sharing(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let mut times = at_each(effort.rounds, &[AUTO], |_| share(broker.url().to_owned(), effort))?;
    let what = "200 jobs of 1 s after a burst of short jobs: time divided by the ideal";
    Ok(vec![Row::new(what, Unit::Times, times.remove(0)).bar(Bar::AtMost(1.25))])
}

async fn share(url: String, effort: Effort) -> Result<f64> {
    const SLOW_JOBS: u64 = 200;
    let (burst, slow) = (effort.jobs(30_000), Duration::from_secs(1) / effort.divisor as u32);
    let length = move |number| if number < burst { Duration::ZERO } else { slow };
    ours::fill::<Ranked>(&url, burst).await?;
    let backend = ours::connect(&url).await?;
    let producer = ours::producer(&backend, BenchQueue::Ranked).await?;
    let mut workers = vec![start_worker(&url, Prefetch::Auto, 8, length).await?];
    until_succeeded(&workers, burst).await;
    let began = Instant::now();
    for enqueued in producer.enqueue_many(&Vec::from_iter((burst..burst + SLOW_JOBS).map(Ranked::from))).await
    {
        enqueued?;
    }
    // The second worker joins after the first has received the jobs.
    workers.push(start_worker(&url, Prefetch::Auto, 8, length).await?);
    until_succeeded(&workers, burst + SLOW_JOBS).await;
    let took = began.elapsed();
    for (worker, running) in workers {
        worker.shutdown();
        running.await??;
        ensure!(worker.stats().redelivered == 0, "a returned job has counted as redelivered");
    }
    backend.close().await?;
    ours::leave_with(&url, BenchQueue::Ranked, 0).await?;
    Ok(took.as_secs_f64() / (slow.as_secs_f64() * SLOW_JOBS as f64 / 16.0))
}

type Started = (WorkerHandle, JoinHandle<queuey::Result<queuey::RunReport>>);

/// Starts a worker whose jobs take the time that `length` returns for their number.
async fn start_worker(
    url: &str,
    prefetch: Prefetch,
    slots: usize,
    length: impl Fn(u64) -> Duration + Send + Sync + 'static,
) -> Result<Started> {
    let builder = ours::builder(&ours::connect(url).await?, move |job: Ranked, _| {
        let length = length(job.0.number);
        async move {
            if !length.is_zero() {
                sleep(length).await;
            }
            Ok(())
        }
    });
    let worker =
        builder.concurrency(slots).prefetch(prefetch).close_backend_on_shutdown(true).build().await?;
    Ok((worker.handle(), tokio::spawn(worker.run())))
}

async fn until_succeeded(workers: &[Started], jobs: u64) {
    while workers.iter().map(|(worker, _)| worker.stats().succeeded).sum::<u64>() < jobs {
        sleep(Duration::from_millis(5)).await;
    }
}
