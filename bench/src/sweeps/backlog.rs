//! Cost per job with a backlog of 1,000 to 1,000,000 jobs.

use anyhow::{Context, Result};
use queuey::prelude::*;

use crate::{
    bare,
    broker::Broker,
    measure::{AtEach, Effort, Measured, each, in_turn_at_each},
    process::resident_mebibytes,
    sweeps::{Sweep, flow},
    table::{Bar, Row, Unit},
    work::{made_of, many_of},
};

const POINTS: [u64; 4] = [1_000, 10_000, 100_000, 1_000_000];

/// A measurement with the resident MiB before and after it. The first value is needed because filling a
/// larger backlog leaves more memory resident.
type WithMemory = (Measured, [f64; 2]);

pub(crate) fn sweep(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let jobs = effort.jobs(20_000);
    let points = POINTS.map(|point| effort.jobs(point));
    let url = || broker.url().to_owned();
    let (ours, theirs) = (|waiting| queuey(url(), waiting, jobs), |waiting| lapin(url(), waiting, jobs));
    let measured = in_turn_at_each(effort.rounds, &points, ours, theirs)?;
    let mut rows = Sweep::beside_lapin("jobs waiting", &points, 2.0, &costs(&measured)).rows();
    if let Some(last) = measured.queuey.last() {
        let [before, after] = [0, 1].map(|when| each(last, |round| round.1[when]));
        rows.push(
            Row::new("resident memory with the most waiting, at the end", Unit::Mebibytes, after)
                .beside("before the worker started", before)
                .bar(Bar::RatioAtMost(1.05)),
        );
    }
    Ok(rows)
}

fn costs(measured: &AtEach<WithMemory>) -> AtEach<Measured> {
    let costs = |side: &[Vec<WithMemory>]| {
        side.iter().map(|rounds| rounds.iter().map(|round| round.0).collect()).collect()
    };
    AtEach { queuey: costs(&measured.queuey), other: costs(&measured.other) }
}

async fn queuey(url: String, waiting: u64, jobs: u64) -> Result<WithMemory> {
    fill(&url, waiting).await?;
    let before = memory();
    let measured = flow::queuey(url.clone(), many_of(1), jobs).await?;
    let after = memory();
    bare::delete(&url, &made_of(many_of(1))).await?;
    Ok((measured, [before, after]))
}

async fn lapin(url: String, waiting: u64, jobs: u64) -> Result<WithMemory> {
    fill(&url, waiting).await?;
    let before = memory();
    let measured = flow::lapin(url.clone(), many_of(1), jobs).await?;
    let after = memory();
    bare::delete(&url, &made_of(many_of(1))).await?;
    Ok((measured, [before, after]))
}

fn memory() -> f64 {
    resident_mebibytes().unwrap_or(f64::NAN)
}

/// Declares the queue with a backlog, which is the same for both sides.
async fn fill(url: &str, waiting: u64) -> Result<()> {
    let numbered = *many_of(1).first().context("there is a queue")?;
    let queue = numbered.name();
    let connection = bare::connect(url).await?;
    let channel = bare::confirming(&connection).await?;
    bare::declare(&channel, queue, 0).await?;
    let messages = (0..waiting).map(|number| super::spread::message(number, numbered));
    bare::publish_all(&channel, &queue.into(), messages, 1_000).await?;
    bare::close(&connection).await
}
