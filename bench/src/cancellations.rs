//! Start-up time and memory of a worker that reads a million cancellations.

use std::time::{Duration, Instant};

use anyhow::Result;
use futures_util::{StreamExt, TryStreamExt, stream};
use queuey::prelude::*;
use queuey_core::{cancel::cancel_stream_names, control::control_name};
use uuid::Uuid;

use crate::{
    bare,
    broker::Broker,
    measure::{Effort, each, on_a_runtime},
    ours,
    process::resident_mebibytes,
    sweeps::flow,
    table::{Bar, Row, Unit},
    work::{BenchQueue, Noop, made_of},
};

const CANCELLATIONS: u64 = 1_000_000;

/// Number of ids in each call. Packs make the start independent of this number.
const IDS_PER_CALL: u64 = 10;

/// Time in which a worker writes its last packs.
const PACK_TIME: Duration = Duration::from_secs(4);

pub(crate) fn start_up(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let count = effort.jobs(CANCELLATIONS);
    let rounds = on_a_runtime(measure(broker.url().to_owned(), count, effort.rounds))?;
    let name = |what| format!("a worker with {count} cancellations, {what}");
    Ok(vec![
        Row::new(name("until it is ready"), Unit::Milliseconds, each(&rounds, |round| round.0))
            .bar(Bar::AtMost(2_000.0)),
        Row::new(name("memory"), Unit::Mebibytes, each(&rounds, |round| round.1)).bar(Bar::AtMost(95.0)),
    ])
}

/// Returns the milliseconds and mebibytes of each start. All workers keep running, so none reuses the memory
/// of another.
async fn measure(url: String, count: u64, rounds: usize) -> Result<Vec<(f64, f64)>> {
    let (backend, log) =
        (ours::connect(&url).await?, control_name(BenchQueue::all().iter().map(QueueSet::name)));
    let (mut workers, mut measured) = (Vec::new(), Vec::new());
    for round in 0..=rounds {
        let (begin, before) = (Instant::now(), resident_mebibytes().unwrap_or(0.0));
        let builder = Worker::<BenchQueue>::builder(backend.clone())
            .queues(&[BenchQueue::Plain])
            .allow_missing_handlers()
            .control(true);
        let worker =
            builder.handler(FnHandler::<Noop, _>::new(|_, _| std::future::ready(Ok(())))).build().await?;
        let handle = worker.handle();
        workers.push(flow::start(worker));
        while !handle.health().ready {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        if round == 0 {
            cancel(Producer::new_undeclared(backend.clone()), count).await?;
        } else {
            measured
                .push((begin.elapsed().as_secs_f64() * 1e3, resident_mebibytes().unwrap_or(0.0) - before));
        }
    }
    for worker in workers {
        worker.stop().await?;
    }
    backend.close().await?;
    let made = [made_of(&[BenchQueue::Plain]), cancel_stream_names(&log).to_vec(), vec![log]].concat();
    bare::delete(&url, &made).await?;
    Ok(measured)
}

fn cancel(producer: Producer<BenchQueue>, count: u64) -> impl Future<Output = Result<()>> + Send {
    let call = move |_: u64| {
        tokio::spawn(producer.cancel_many(&[(); IDS_PER_CALL as usize].map(|()| Uuid::now_v7())))
    };
    let mut calls = stream::iter(0..count / IDS_PER_CALL).map(call).buffer_unordered(4_000).boxed();
    async move {
        while let Some(cancelled) = calls.try_next().await? {
            cancelled?;
        }
        tokio::time::sleep(PACK_TIME.mul_f64(count as f64 / CANCELLATIONS as f64)).await;
        Ok(())
    }
}
