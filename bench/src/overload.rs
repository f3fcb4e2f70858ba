//! Fifteen questions per second for a worker that can answer ten.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::join_all;
use queuey::{Question, prelude::*};
use tokio::time::sleep;

use crate::{
    bare,
    broker::Broker,
    measure::{Effort, on_a_runtime},
    ours,
    table::{Bar, Row, Unit},
};

const SECOND: Duration = Duration::from_secs(1);
const ASKS_PER_SECOND: u32 = 15;
const CAPACITY_PER_SECOND: f64 = 10.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "bench-overload")]
enum Limited {
    #[queue(rate = "10/s", rate_over = "each worker")]
    OwnRate,
    #[queue(rate = "10/s", rate_over = "all workers")]
    SharedRate,
    OneSlot,
}

const QUEUES: [Limited; 3] = [Limited::OwnRate, Limited::SharedRate, Limited::OneSlot];

/// A question for the queue with this index in [`QUEUES`].
#[derive(Serialize, Deserialize)]
struct Price<const QUEUE: usize>;

impl<const QUEUE: usize> Job for Price<QUEUE> {
    type Queue = Limited;
    const NAME: &'static str = "bench.price";
    const QUEUE: Limited = QUEUES[QUEUE];
}

impl<const QUEUE: usize> Question for Price<QUEUE> {
    type Answer = ();
}

pub(crate) fn answered(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let (asks, url) = (effort.jobs(300) as u32, || broker.url().to_owned());
    let row = |limit: &str, round: &dyn Fn() -> Result<f64>| {
        let rounds = (0..effort.rounds).map(|_| round()).collect::<Result<Vec<_>>>()?;
        let row = Row::new(format!("answers under overload, {limit}"), Unit::JobsPerSecond, rounds);
        Ok(row.beside("its capacity", vec![CAPACITY_PER_SECOND; effort.rounds]).bar(Bar::RatioAtLeast(0.85)))
    };
    [
        row("own rate", &|| on_a_runtime(queuey::<0>(url(), asks))),
        row("shared rate", &|| on_a_runtime(queuey::<1>(url(), asks))),
        row("one slot", &|| on_a_runtime(queuey::<2>(url(), asks))),
    ]
    .into_iter()
    .collect()
}

/// Returns the answers that arrive within their limit of a second, per second of asking.
async fn queuey<const QUEUE: usize>(url: String, asks: u32) -> Result<f64> {
    let (asking, working, queue) = (ours::connect(&url).await?, ours::connect(&url).await?, QUEUES[QUEUE]);
    let (slots, run_time) = if queue == Limited::OneSlot { (1, SECOND / 10) } else { (16, Duration::ZERO) };
    let handler = FnHandler::answering(move |_: Price<QUEUE>, _| async move {
        sleep(run_time).await;
        Ok(())
    });
    let builder = Worker::<Limited>::builder(working.clone()).queues(&[queue]).concurrency(slots);
    let worker = builder.handler(handler).build().await?;
    let (handle, running) = (worker.handle(), tokio::spawn(worker.run()));
    let producer = &Producer::<Limited>::new_undeclared(asking.clone());
    let ask = |number| async move {
        sleep(SECOND * number / ASKS_PER_SECOND).await;
        u32::from(producer.ask(&Price::<QUEUE>, SECOND).await.is_ok())
    };
    let answers: u32 = join_all((0..asks).map(ask)).await.into_iter().sum();
    handle.shutdown();
    running.await??;
    asking.close().await?;
    working.close().await?;
    let connection = bare::connect(&url).await?;
    let channel = connection.create_channel().await?;
    for suffix in ["", ".dead", ".rate-permits"] {
        channel.queue_delete(format!("{}{suffix}", queue.name()).into(), Default::default()).await?;
    }
    bare::close(&connection).await?;
    Ok(f64::from(answers * ASKS_PER_SECOND) / f64::from(asks))
}
