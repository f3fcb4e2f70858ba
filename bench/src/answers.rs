//! One question at a time, each answered before the next.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::StreamExt;
use lapin::{
    BasicProperties,
    message::Delivery,
    options::{BasicAckOptions, BasicConsumeOptions, BasicPublishOptions},
};
use queuey::{Question, prelude::*};

use crate::{
    bare,
    broker::Broker,
    measure::{Effort, each, in_turn},
    message::{Kind, Message},
    ours,
    statistics::percentile,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Noop},
};

const DIRECT_REPLY_TO: &str = "amq.rabbitmq.reply-to";

#[derive(Serialize, Deserialize)]
struct Echo(Noop);

/// Implemented manually, so that the workers of other scenarios don't miss a handler for it.
impl Job for Echo {
    type Queue = BenchQueue;
    const NAME: &'static str = "bench.echo";
    const QUEUE: BenchQueue = BenchQueue::Plain;
}

impl Question for Echo {
    type Answer = u64;
}

pub(crate) fn one_at_a_time(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let (jobs, url) = (effort.jobs(3_000), || broker.url().to_owned());
    let (ours, theirs) = in_turn(effort.rounds, || queuey(url(), jobs), || lapin(url(), jobs))?;
    let row = |share: f64, what: &str| {
        let of = |rounds: &[Vec<f64>]| each(rounds, |micros| percentile(micros, share));
        Row::new(format!("answer, {what}"), Unit::Microseconds, of(&ours)).beside("lapin", of(&theirs))
    };
    Ok(vec![row(0.5, "p50").bar(Bar::RatioAtMost(1.2)), row(0.99, "p99")])
}

/// Returns the microseconds of each question.
async fn queuey(url: String, jobs: u64) -> Result<Vec<f64>> {
    let (asking, working) = (ours::connect(&url).await?, ours::connect(&url).await?);
    let producer = ours::producer(&asking, BenchQueue::Plain).await?;
    let answer = |job: Echo, ctx: JobContext| std::future::ready(ctx.set_answer::<Echo>(&job.0.number));
    let worker = ours::worker(&working, answer).await?;
    let (handle, running) = (worker.handle(), tokio::spawn(worker.run()));
    let mut micros = Vec::with_capacity(jobs as usize);
    for number in 0..jobs {
        let start = Instant::now();
        let answer = producer.ask(&Echo(number.into()), Duration::from_secs(60)).await?;
        ensure!(answer == number, "wrong answer");
        micros.push(start.elapsed().as_secs_f64() * 1e6);
    }
    handle.shutdown();
    running.await??;
    asking.close().await?;
    working.close().await?;
    ours::leave_with(&url, BenchQueue::Plain, 0).await?;
    Ok(micros)
}

/// Measures the baseline. Like queuey, it acks after the confirm of the reply, and its asker waits only for
/// the reply.
async fn lapin(url: String, jobs: u64) -> Result<Vec<f64>> {
    let connections = [bare::connect(&url).await?, bare::connect(&url).await?, bare::connect(&url).await?];
    let (asking, replying) =
        (bare::confirming(&connections[0]).await?, bare::confirming(&connections[1]).await?);
    let (receiving, queue) = (connections[2].create_channel().await?, BenchQueue::Plain.name());
    bare::declare(&asking, queue, 0).await?;
    let no_ack = BasicConsumeOptions { no_ack: true, ..BasicConsumeOptions::default() };
    let mut replies =
        asking.basic_consume(DIRECT_REPLY_TO.into(), "".into(), no_ack, Default::default()).await?;
    let (consumer, replier) = (receiving.clone(), replying.clone());
    let running = tokio::spawn(async move {
        bare::consume(&consumer, queue, jobs, |delivery| reply(replier.clone(), delivery)).await
    });
    let mandatory = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
    let mut micros = Vec::with_capacity(jobs as usize);
    for number in 0..jobs {
        let start = Instant::now();
        let Message { body, properties } = Kind::Same.message::<Echo>(queue, number)?;
        let properties = properties.with_reply_to(DIRECT_REPLY_TO.into());
        let _confirm = asking.basic_publish("".into(), queue.into(), mandatory, &body, properties).await?;
        let answer = replies.next().await.context("the replies have ended")??;
        ensure!(serde_json::from_slice::<u64>(&answer.data)? == number, "wrong answer");
        micros.push(start.elapsed().as_secs_f64() * 1e6);
    }
    running.await??;
    receiving.close(200, "done".into()).await?;
    for connection in &connections {
        bare::close(connection).await?;
    }
    ours::leave_with(&url, BenchQueue::Plain, 0).await?;
    Ok(micros)
}

async fn reply(channel: lapin::Channel, delivery: Delivery) -> Result<()> {
    let body = serde_json::to_vec(&Kind::Same.read(&delivery.data)?.number)?;
    let address = delivery.properties.reply_to().clone().context("no reply address")?;
    let id = delivery.properties.message_id().clone().context("no id")?;
    let properties = BasicProperties::default().with_correlation_id(id);
    channel
        .basic_publish("".into(), address, BasicPublishOptions::default(), &body, properties)
        .await?
        .await?;
    delivery.ack(BasicAckOptions::default()).await?;
    Ok(())
}
