//! Consuming and retrying on a quorum queue with `retry_in_place`. The figures need RabbitMQ 4.3.

use std::{future::ready, sync::Arc};

use anyhow::Result;
use queuey::{RabbitMqOptions, prelude::*, topology::delay_level_name};

use crate::{
    bare,
    broker::Broker,
    consume::consume_with_lapin,
    enqueue::{cpu, rate},
    measure::{Effort, Measured, Stopwatch, Tally, each, in_turn},
    message::Kind,
    ours,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Replicated, made_of},
};

pub(crate) fn consume(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let jobs = effort.jobs(30_000);
    let url = || broker.url().to_owned();
    let (ours, theirs) = in_turn(effort.rounds, || queuey(url(), jobs, true, 0), || lapin(url(), jobs))?;
    let what = "consume in place, quorum queue, prefetch 100";
    Ok(vec![
        rate(what, &ours, &theirs).bar(Bar::RatioAtLeast(0.85)),
        Row { bars: vec![Bar::RatioAtMost(0.7)], ..cpu(what, &ours, &theirs) },
    ])
}

pub(crate) fn retry(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let jobs = effort.jobs(20_000);
    let url = || broker.url().to_owned();
    let (ours, theirs) =
        in_turn(effort.rounds, || queuey(url(), jobs, true, 1), || queuey(url(), jobs, false, 1))?;
    let rate = |rounds: &[Measured]| each(rounds, |round| round.jobs_per_second);
    let row = Row::new("retry in place, every job fails once, 1 s backoff", Unit::JobsPerSecond, rate(&ours));
    Ok(vec![row.beside("delay levels", rate(&theirs)).bar(Bar::RatioAtLeast(1.2))])
}

/// Measures the time until all jobs have succeeded, each after `failures` failed attempts.
async fn queuey(url: String, jobs: u64, in_place: bool, failures: u32) -> Result<Measured> {
    ours::fill::<Replicated>(&url, jobs).await?;
    let options = RabbitMqOptions::default().retry_in_place(in_place);
    let backend = Arc::new(RabbitMqBackend::with_options(&url, options).await?);
    let tally = Arc::new(Tally::of(jobs));
    let handled = tally.clone();
    let worker = ours::worker(&backend, move |job: Replicated, ctx: JobContext| {
        std::hint::black_box(&job);
        if ctx.attempt <= failures {
            return ready(Err(JobError::retryable_msg("not yet")));
        }
        handled.one();
        ready(Ok(()))
    });
    let worker = worker.await?;

    let stopwatch = Stopwatch::start();
    worker.run_until(ours::all_of(tally)).await?;
    let measured = stopwatch.stop(jobs);

    backend.close().await?;
    bare::delete(&url, &[delay_level_name(BenchQueue::Quorum.name(), 0)]).await?;
    ours::leave_with(&url, BenchQueue::Quorum, 0).await?;
    Ok(measured)
}

async fn lapin(url: String, jobs: u64) -> Result<Measured> {
    ours::fill::<Replicated>(&url, jobs).await?;
    let measured = consume_with_lapin(&url, BenchQueue::Quorum, Kind::Same, jobs).await?;
    // The queue may not be empty, because it drops the last acks of a channel that closes.
    bare::delete(&url, &made_of(&[BenchQueue::Quorum])).await?;
    Ok(measured)
}
