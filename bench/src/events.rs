//! Events in a prefilled intake queue, beside ordinary jobs with the same payload.

use std::sync::Arc;

use anyhow::Result;
use lapin::{BasicProperties, options::QueueDeleteOptions};
use queuey::prelude::*;
use queuey_core::backend::Intake;

use crate::{
    bare,
    broker::Broker,
    consume,
    measure::{Effort, Measured, Stopwatch, Tally, in_turn},
    message::Message,
    ours,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Noop},
};

const JOBS: u64 = 60_000;

/// Number of unconfirmed publishes while the intake queue is filled.
const FILLING: usize = 512;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = BenchQueue::Plain, name = "bench.event", on(exchange = "amq.direct", key = "bench.event"))]
struct Subscribed(Noop);

pub(crate) fn beside_jobs(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let (jobs, url) = (effort.jobs(JOBS), || broker.url().to_owned());
    let (events, ordinary) =
        in_turn(effort.rounds, || run(url(), jobs), || consume::queuey::<Noop>(url(), jobs))?;
    let rates = |rounds: &[Measured]| Vec::from_iter(rounds.iter().map(|round| round.jobs_per_second));
    let row = Row::new("events, prefetch 100", Unit::JobsPerSecond, rates(&events))
        .beside("jobs", rates(&ordinary));
    Ok(vec![row.bar(Bar::RatioAtLeast(0.33))])
}

async fn run(url: String, events: u64) -> Result<Measured> {
    let (backend, tally) = (ours::connect(&url).await?, Arc::new(Tally::of(events)));
    let handled = tally.clone();
    let worker = ours::worker(&backend, move |job: Subscribed, _ctx| {
        std::hint::black_box(&job);
        handled.one();
        std::future::ready(Ok(()))
    });
    let (worker, connection) = (worker.await?, bare::connect(&url).await?);
    let intake = Intake::of_job(Subscribed::NAME, Subscribed::QUEUE.config(), &[]).name.as_str().into();
    let messages = (0..events).map(|number| {
        let properties =
            BasicProperties::default().with_delivery_mode(2).with_message_id(number.to_string().into());
        Ok(Message { body: serde_json::to_vec(&Noop::from(number))?, properties })
    });
    let channel = bare::confirming(&connection).await?;
    bare::publish_all(&channel, &intake, messages, FILLING).await?;
    let stopwatch = Stopwatch::start();
    worker.run_until(ours::all_of(tally)).await?;
    let measured = stopwatch.stop(events);
    backend.close().await?;
    channel.queue_delete(intake, QueueDeleteOptions::default()).await?;
    bare::close(&connection).await?;
    ours::leave_with(&url, Subscribed::QUEUE, 0).await?;
    Ok(measured)
}
