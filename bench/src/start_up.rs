//! Start-up time of a worker with many queues.

use std::time::Instant;

use anyhow::Result;
use queuey::prelude::*;

use crate::{
    bare,
    broker::Broker,
    measure::{Effort, at_each, each},
    ours,
    sweeps::{
        flow::{self, Gate},
        spread,
    },
    table::{Row, Unit},
    work::{MANY, made_of, many_of},
};

/// Start-up times in milliseconds.
struct StartUp {
    /// `build()`, which declares the queues and their dead-letter queues, none of which exist.
    declared: f64,
    /// `build()` and `run()` of another worker, until a job of each queue is handled.
    works: f64,
}

pub(crate) fn on_many_queues(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let queues = effort.queues([MANY as u64]);
    let measured = at_each(effort.rounds, &queues, |queues| start(broker.url().to_owned(), queues))?;
    let [rounds] = &measured[..] else { return Ok(Vec::new()) };
    let row = |what: &str, of: fn(&StartUp) -> f64| {
        Row::new(
            format!("start-up of a worker on {MANY} queues, {what}"),
            Unit::Milliseconds,
            each(rounds, of),
        )
    };
    Ok(vec![
        row("none exists: until they are declared", |start| start.declared),
        row("all exist: until a job of each is handled", |start| start.works),
    ])
}

async fn start(url: String, queues: u64) -> Result<StartUp> {
    let gate = Gate::opened(queues);
    let queues = many_of(queues);
    let backend = ours::connect(&url).await?;
    let begin = Instant::now();
    drop(flow::worker(&backend, queues, &gate).await?);
    let declared = begin.elapsed();
    for queue in queues {
        backend.publish(&spread::envelope(0, *queue)?, None).await?;
    }
    backend.close().await?;

    let backend = ours::connect(&url).await?;
    let begin = Instant::now();
    let running = flow::start(flow::worker(&backend, queues, &gate).await?);
    gate.all.done().await?;
    let works = begin.elapsed();
    running.stop().await?;
    backend.close().await?;
    bare::delete(&url, &made_of(queues)).await?;
    Ok(StartUp { declared: declared.as_secs_f64() * 1e3, works: works.as_secs_f64() * 1e3 })
}
