//! Speed of a dead-letter scan, compared with a consumer that only receives the messages.

use std::{future::Future, time::Duration};

use anyhow::{Result, ensure};
use futures_util::StreamExt;
use lapin::{options::BasicConsumeOptions, types::FieldTable};
use queuey::{
    ops::{DeadLetters, Filter},
    prelude::*,
};
use queuey_rabbitmq::topology::dead_queue_name;

use crate::{
    bare,
    broker::Broker,
    measure::{Effort, Measured, Stopwatch, each, in_turn, on_a_runtime},
    message::Kind,
    ours,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Noop, made_of},
};

const LETTERS: u64 = 100_000;

pub(crate) fn dead_letters(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let (url, letters) = (broker.url().to_owned(), effort.jobs(LETTERS));
    let queue = BenchQueue::Plain.name();
    let dead = dead_queue_name(queue, ".dead");
    on_a_runtime(bury(url.clone(), dead.clone(), letters))?;
    let (ours, theirs) = in_turn(
        effort.rounds,
        || all_there(url.clone(), dead.clone(), letters, queuey(url.clone(), queue, letters)),
        || all_there(url.clone(), dead.clone(), letters, lapin(url.clone(), dead.clone(), letters)),
    )?;
    on_a_runtime(async move { bare::delete(&url, &made_of(&[BenchQueue::Plain])).await })?;
    let rates = |rounds: &[Measured]| each(rounds, |round| round.jobs_per_second);
    let row = Row::new("scan of dead letters".to_owned(), Unit::JobsPerSecond, rates(&ours));
    Ok(vec![row.beside("lapin that receives them", rates(&theirs)).bar(Bar::RatioAtLeast(0.5))])
}

async fn bury(url: String, dead: String, letters: u64) -> Result<()> {
    let backend = ours::connect(&url).await?;
    backend.declare(&[BenchQueue::Plain.config()]).await?;
    backend.close().await?;
    let connection = bare::connect(&url).await?;
    let channel = bare::confirming(&connection).await?;
    let messages = (0..letters).map(|number| Kind::Same.message::<Noop>(&dead, number));
    bare::publish_all(&channel, &dead.as_str().into(), messages, 1_000).await?;
    bare::close(&connection).await
}

/// Waits until the broker has requeued all dead letters of the previous scan, then runs `measure`.
async fn all_there(
    url: String,
    dead: String,
    letters: u64,
    measure: impl Future<Output = Result<Measured>>,
) -> Result<Measured> {
    while bare::ready(&url, &dead).await? < letters {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    measure.await
}

async fn queuey(url: String, queue: &str, letters: u64) -> Result<Measured> {
    let backend = ours::connect(&url).await?;
    let stopwatch = Stopwatch::start();
    let mut scan = DeadLetters::open(&backend, queue).await?.scan(Filter::new(), u64::MAX).await?;
    let mut seen = 0;
    while scan.next().await?.is_some() {
        seen += 1;
    }
    let measured = stopwatch.stop(letters);
    ensure!(seen == letters, "{seen} of {letters} were seen");
    scan.end().await;
    backend.close().await?;
    Ok(measured)
}

async fn lapin(url: String, dead: String, letters: u64) -> Result<Measured> {
    let stopwatch = Stopwatch::start();
    let connection = bare::connect(&url).await?;
    let channel = connection.create_channel().await?;
    let (tag, options) = ("bench".into(), BasicConsumeOptions::default());
    let mut consumer =
        channel.basic_consume(dead.as_str().into(), tag, options, FieldTable::default()).await?;
    for _ in 0..letters {
        let Some(letter) = consumer.next().await else { break };
        std::hint::black_box(letter?);
    }
    let measured = stopwatch.stop(letters);
    bare::close(&connection).await?;
    Ok(measured)
}
