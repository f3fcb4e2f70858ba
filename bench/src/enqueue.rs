//! Enqueue throughput: single jobs from concurrent tasks, and batches of 1,000.

use anyhow::Result;
use lapin::types::ShortString;
use queuey::prelude::*;

use crate::{
    bare,
    broker::Broker,
    measure::{Effort, Measured, Stopwatch, each, in_tasks, in_turn_beside},
    message::Kind,
    ours,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Noop},
};

/// Jobs per `enqueue_many` call.
const A_CALL: usize = 1_000;

/// Unconfirmed publishes of the baseline. queuey's publisher allows as many.
const WINDOW: usize = 200;

/// Message formats of the two lapin baselines.
pub(crate) const KINDS: [Kind; 2] = [Kind::Same, Kind::Bare];

pub(crate) fn from_1(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    from_tasks(effort, broker, 1, 5_000, 0.85)
}

pub(crate) fn from_64(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    from_tasks(effort, broker, 64, 30_000, 0.7)
}

pub(crate) fn from_512(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    from_tasks(effort, broker, 512, 40_000, 0.85)
}

fn from_tasks(effort: Effort, broker: &Broker, tasks: u64, jobs: u64, bar: f64) -> Result<Vec<Row>> {
    let jobs = effort.jobs(jobs);
    let url = || broker.url().to_owned();
    let (ours, theirs) = in_turn_beside(
        effort.rounds,
        || queuey(url(), tasks, jobs),
        KINDS,
        |kind| lapin(url(), kind, tasks, jobs),
    )?;
    let what = format!("enqueue, {tasks} task{}", if tasks == 1 { "" } else { "s" });
    let [rate, cpu, mut bare] = beside_both(&what, &ours, &theirs, bar);
    if tasks == 64 {
        bare = bare.floor(9_000.0);
    }
    Ok(vec![rate, cpu, bare])
}

async fn queuey(url: String, tasks: u64, jobs: u64) -> Result<Measured> {
    let backend = ours::connect(&url).await?;
    let producer = ours::producer(&backend, BenchQueue::Plain).await?;
    let stopwatch = Stopwatch::start();
    ours::enqueue::<Noop>(&producer, tasks, jobs).await?;
    let measured = stopwatch.stop(jobs);
    backend.close().await?;
    ours::leave_with(&url, BenchQueue::Plain, jobs).await?;
    Ok(measured)
}

/// The tasks share one channel, and each awaits its own confirm.
async fn lapin(url: String, kind: Kind, tasks: u64, jobs: u64) -> Result<Measured> {
    let connection = bare::connect(&url).await?;
    let channel = bare::confirming(&connection).await?;
    let queue = BenchQueue::Plain.name();
    bare::declare(&channel, queue, 0).await?;
    let stopwatch = Stopwatch::start();
    let publisher = channel.clone();
    in_tasks(tasks, jobs, move |number| {
        let channel = publisher.clone();
        async move { bare::publish(&channel, queue.into(), kind.message::<Noop>(queue, number)?).await }
    })
    .await?;
    let measured = stopwatch.stop(jobs);
    bare::close(&connection).await?;
    ours::leave_with(&url, BenchQueue::Plain, jobs).await?;
    Ok(measured)
}

pub(crate) fn many(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let calls = effort.jobs(50);
    let url = || broker.url().to_owned();
    let (ours, theirs) = in_turn_beside(
        effort.rounds,
        || queuey_many(url(), calls),
        KINDS,
        |kind| lapin_many(url(), kind, calls),
    )?;
    Ok(beside_both("enqueue_many, 1,000 a call", &ours, &theirs, 0.7).into())
}

async fn queuey_many(url: String, calls: u64) -> Result<Measured> {
    let backend = ours::connect(&url).await?;
    let producer = ours::producer(&backend, BenchQueue::Plain).await?;
    let jobs = calls * A_CALL as u64;
    let stopwatch = Stopwatch::start();
    for call in 0..calls {
        let first = call * A_CALL as u64;
        let batch: Vec<_> = (first..first + A_CALL as u64).map(Noop::from).collect();
        for enqueued in producer.enqueue_many(&batch).await {
            enqueued?;
        }
    }
    let measured = stopwatch.stop(jobs);
    backend.close().await?;
    ours::leave_with(&url, BenchQueue::Plain, jobs).await?;
    Ok(measured)
}

/// Publishes from one task with a sliding window of confirms.
async fn lapin_many(url: String, kind: Kind, calls: u64) -> Result<Measured> {
    let connection = bare::connect(&url).await?;
    let channel = bare::confirming(&connection).await?;
    let queue = BenchQueue::Plain.name();
    bare::declare(&channel, queue, 0).await?;
    let jobs = calls * A_CALL as u64;
    let stopwatch = Stopwatch::start();
    let messages = (0..jobs).map(|number| kind.message::<Noop>(queue, number));
    bare::publish_all(&channel, &ShortString::from(queue), messages, WINDOW).await?;
    let measured = stopwatch.stop(jobs);
    bare::close(&connection).await?;
    ours::leave_with(&url, BenchQueue::Plain, jobs).await?;
    Ok(measured)
}

/// Builds three rows: throughput and client CPU against the same-message baseline, and throughput against the
/// bare-payload baseline. The last row has no target, because the messages differ.
pub(crate) fn beside_both(
    what: &str,
    ours: &[Measured],
    [same, bare]: &[Vec<Measured>; 2],
    bar: f64,
) -> [Row; 3] {
    [
        rate(what, ours, same).bar(Bar::RatioAtLeast(bar)),
        cpu(what, ours, same),
        rate(&format!("{what}, beside bare payloads"), ours, bare),
    ]
}

/// Builds the row that compares jobs per second.
pub(crate) fn rate(what: &str, ours: &[Measured], theirs: &[Measured]) -> Row {
    let rate = |rounds: &[Measured]| each(rounds, |round| round.jobs_per_second);
    Row::new(what, Unit::JobsPerSecond, rate(ours)).beside("lapin", rate(theirs))
}

/// Builds the row that compares client CPU time per job.
pub(crate) fn cpu(what: &str, ours: &[Measured], theirs: &[Measured]) -> Row {
    let cpu = |rounds: &[Measured]| each(rounds, |round| round.cpu_micros);
    Row::new(format!("{what}: client CPU per job"), Unit::Microseconds, cpu(ours))
        .beside("lapin", cpu(theirs))
        .bar(Bar::RatioAtMost(1.5))
}
