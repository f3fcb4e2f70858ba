//! Steady load over several queues. One job is handled per enqueued job, so the backlog stays constant.

use std::sync::Arc;

use anyhow::Result;
use lapin::{Connection, message::Delivery, options::BasicAckOptions};
use queuey::prelude::*;
use tokio::{
    sync::{Notify, Semaphore},
    task::{JoinHandle, JoinSet},
};

use crate::{
    bare,
    measure::{Measured, Stopwatch, Tally, in_tasks},
    message::Kind,
    ours,
    sweeps::spread,
    work::{OneOfMany, PREFETCH},
};

/// Number of enqueuing tasks.
const TASKS: u64 = 64;

/// Limiter that paces handlers to the enqueue rate and counts the handled jobs.
#[derive(Clone)]
pub(crate) struct Gate {
    /// A permit for each job that was enqueued.
    enqueued: Arc<Semaphore>,
    /// Countdown of the warm-up jobs.
    first: Arc<Tally>,
    /// Countdown of all jobs, including the warm-up jobs.
    pub(crate) all: Arc<Tally>,
}

impl Gate {
    fn new(warm_up: u64, jobs: u64) -> Self {
        let tally = |jobs| Arc::new(Tally::of(jobs));
        Gate { enqueued: Arc::new(Semaphore::new(0)), first: tally(warm_up), all: tally(warm_up + jobs) }
    }

    /// Returns a gate that only counts.
    pub(crate) fn opened(jobs: u64) -> Self {
        let gate = Gate::new(0, jobs);
        gate.open();
        gate
    }

    /// Releases all waiting handlers after the measurement.
    fn open(&self) {
        self.enqueued.close();
    }

    pub(crate) async fn pass(&self) {
        if let Ok(permit) = self.enqueued.acquire().await {
            permit.forget();
        }
        self.first.one();
    }
}

/// Returns the number of jobs before the measurement. They open the channels, and bring most to each queue once.
fn warm_up(queues: &[OneOfMany], jobs: u64) -> u64 {
    (2 * TASKS * queues.len() as u64).min(jobs)
}

/// Measures queuey. Missing queues are declared.
pub(crate) async fn queuey(url: String, queues: &'static [OneOfMany], jobs: u64) -> Result<Measured> {
    let backend = ours::connect(&url).await?;
    let warm_up = warm_up(queues, jobs);
    let gate = Gate::new(warm_up, jobs);
    let running = start(worker(&backend, queues, &gate).await?);
    let (gated, shared) = (gate.clone(), backend.clone());
    let enqueue = move |number: u64| {
        let (backend, gate) = (shared.clone(), gated.clone());
        async move {
            let queue = queues[number as usize % queues.len()];
            backend.publish(&spread::envelope(number, queue)?, None).await?;
            gate.enqueued.add_permits(1);
            Ok(())
        }
    };
    in_tasks(TASKS, warm_up, enqueue.clone()).await?;
    gate.first.done().await?;
    let stopwatch = Stopwatch::start();
    in_tasks(TASKS, jobs, enqueue).await?;
    gate.all.done().await?;
    let measured = stopwatch.stop(jobs);
    gate.open();
    running.stop().await?;
    backend.close().await?;
    Ok(measured)
}

/// Measures the lapin baseline. The queues must exist.
pub(crate) async fn lapin(url: String, queues: &'static [OneOfMany], jobs: u64) -> Result<Measured> {
    let (publishing, consuming) = (bare::connect(&url).await?, bare::connect(&url).await?);
    let publisher = bare::confirming(&publishing).await?;
    let warm_up = warm_up(queues, jobs);
    let gate = Gate::new(warm_up, jobs);
    let mut receiving = consume(&consuming, queues, &gate).await?;
    let (gated, shared) = (gate.clone(), publisher.clone());
    let enqueue = move |number: u64| {
        let (publisher, gate) = (shared.clone(), gated.clone());
        async move {
            let queue = queues[number as usize % queues.len()];
            bare::publish(&publisher, queue.name().into(), spread::message(number, queue)?).await?;
            gate.enqueued.add_permits(1);
            Ok(())
        }
    };
    in_tasks(TASKS, warm_up, enqueue.clone()).await?;
    gate.first.done().await?;
    let stopwatch = Stopwatch::start();
    in_tasks(TASKS, jobs, enqueue).await?;
    tokio::select! {
        Some(ended) = receiving.join_next() => ended??,
        done = gate.all.done() => done?,
    }
    let measured = stopwatch.stop(jobs);
    bare::close(&publishing).await?;
    bare::close(&consuming).await?;
    Ok(measured)
}

/// Starts a consumer on its own channel for each queue.
async fn consume(
    connection: &Connection,
    queues: &'static [OneOfMany],
    gate: &Gate,
) -> Result<JoinSet<Result<()>>> {
    let mut receiving = JoinSet::new();
    for queue in queues {
        let (channel, gate) = (connection.create_channel().await?, gate.clone());
        receiving.spawn(async move {
            let all = gate.all.clone();
            let handle = move |delivery: Delivery| {
                let gate = gate.clone();
                async move {
                    gate.pass().await;
                    let job = Kind::Same.read(&delivery.data)?;
                    std::hint::black_box(&job);
                    delivery.ack(BasicAckOptions::default()).await?;
                    Ok(())
                }
            };
            bare::receive(&channel, queue.name(), all, handle).await
        });
    }
    Ok(receiving)
}

/// Returns a worker on many queues, whose handlers pass `gate`.
pub(crate) async fn worker(
    backend: &Arc<RabbitMqBackend>,
    queues: &[OneOfMany],
    gate: &Gate,
) -> Result<Worker<OneOfMany>> {
    let worker = Worker::<OneOfMany>::builder(backend.clone()).queues(queues).concurrency(PREFETCH.into());
    let worker = queues.iter().fold(worker, |worker, queue| spread::add_handler(worker, *queue, gate));
    Ok(worker.build().await?)
}

/// A worker running in a background task.
pub(crate) struct Running {
    stop: Arc<Notify>,
    worker: JoinHandle<queuey::Result<queuey::RunReport>>,
}

pub(crate) fn start<Q: QueueSet>(worker: Worker<Q>) -> Running {
    let stop = Arc::new(Notify::new());
    let stopped = stop.clone();
    let worker = tokio::spawn(worker.run_until(async move { stopped.notified().await }));
    Running { stop, worker }
}

impl Running {
    /// Stops the worker and waits until its deliveries are settled.
    pub(crate) async fn stop(self) -> Result<()> {
        self.stop.notify_one();
        self.worker.await??;
        Ok(())
    }
}
