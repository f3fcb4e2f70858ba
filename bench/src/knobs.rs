//! Cost of single settings compared with the defaults. 64 tasks enqueue, then a worker consumes.

use std::{
    env,
    sync::{Arc, LazyLock, PoisonError, RwLock},
};

use anyhow::Result;
use lapin::options::ExchangeDeleteOptions;
use queuey::prelude::*;
use queuey_rabbitmq::topology;
use uuid::Uuid;

use crate::{
    bare,
    broker::Broker,
    measure::{Effort, Measured, Stopwatch, Tally, each, in_tasks, in_turn},
    ours,
    table::{Row, Unit},
    work::{Noop, PREFETCH},
};

const TASKS: u64 = 64;

/// One setting that is not the default.
#[derive(Debug, Clone, Copy)]
enum Knob {
    None,
    Prefetch(u16),
    Priorities(u8),
    Quorum,
    Channels(u16),
    /// TLS. Requires `AMQPS_URL` to point to the same broker.
    Tls,
}

const KNOBS: [(&str, Knob); 7] = [
    ("prefetch 10", Knob::Prefetch(10)),
    ("prefetch 1,000", Knob::Prefetch(1_000)),
    ("10 priorities", Knob::Priorities(10)),
    ("a quorum queue", Knob::Quorum),
    ("1 channel to publish on", Knob::Channels(1)),
    ("4 channels to publish on", Knob::Channels(4)),
    ("TLS", Knob::Tls),
];

pub(crate) fn each_beside_the_defaults(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let jobs = effort.jobs(20_000);
    let (url, tls) = (broker.url().to_owned(), env::var("AMQPS_URL").ok());
    let run = |knob| {
        let by = if matches!(knob, Knob::Tls) { tls.as_ref() } else { None };
        queuey(by.unwrap_or(&url).clone(), knob, jobs)
    };
    let mut rows = Vec::new();
    for (name, knob) in KNOBS {
        if matches!(knob, Knob::Tls) && tls.is_none() {
            eprintln!("knobs: TLS is not measured without AMQPS_URL, the same broker's address for that");
            continue;
        }
        let (turned, defaults) = in_turn(effort.rounds, || run(knob), || run(Knob::None))?;
        for (at, what) in ["enqueue", "consume"].into_iter().enumerate() {
            let rates = |rounds: &[[Measured; 2]]| each(rounds, |both| both[at].jobs_per_second);
            let row = Row::new(format!("{what}, {name}"), Unit::JobsPerSecond, rates(&turned));
            rows.push(row.beside("the defaults", rates(&defaults)));
        }
    }
    Ok(rows)
}

/// Measures enqueuing and then consuming with `knob` applied.
async fn queuey(url: String, knob: Knob, jobs: u64) -> Result<[Measured; 2]> {
    *TURNED.write().unwrap_or_else(PoisonError::into_inner) = knob;
    let options = match knob {
        Knob::Channels(channels) => RabbitMqOptions::default().publish_channels(channels),
        _ => RabbitMqOptions::default(),
    };
    let backend = Arc::new(RabbitMqBackend::with_options(&url, options).await?);
    let producer = Producer::<Tuned>::new(backend.clone()).await?;
    let enqueue = move |number: u64| {
        let enqueued = producer.enqueue(&Any(number.into()));
        async move { Ok(enqueued.await.map(drop)?) }
    };
    let stopwatch = Stopwatch::start();
    in_tasks(TASKS, jobs, enqueue).await?;
    let enqueued = stopwatch.stop(jobs);

    let tally = Arc::new(Tally::of(jobs));
    let handler = FnHandler::<Any, _>::with(tally.clone(), |tally: Arc<Tally>, job, _ctx| {
        std::hint::black_box(&job);
        tally.one();
        std::future::ready(Ok(()))
    });
    let worker = Worker::<Tuned>::builder(backend.clone()).handler(handler).concurrency(PREFETCH.into());
    let worker = worker.build().await?;
    let stopwatch = Stopwatch::start();
    worker.run_until(ours::all_of(tally)).await?;
    let consumed = stopwatch.stop(jobs);
    backend.close().await?;
    clean_up(&url).await?;
    Ok([enqueued, consumed])
}

async fn clean_up(url: &str) -> Result<()> {
    let (queue, level) = (Tuned::Queue.name(), topology::delay_level_name(Tuned::Queue.name(), 0));
    let connection = bare::connect(url).await?;
    let channel = connection.create_channel().await?;
    channel.exchange_delete(level.as_str().into(), ExchangeDeleteOptions::default()).await?;
    bare::close(&connection).await?;
    let hold = topology::deferred_queue_name(queue, ".deferred", 1_000);
    bare::delete(url, &[queue.to_owned(), topology::dead_queue_name(queue, ".dead"), hold, level]).await
}

#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Tuned::Queue, name = "bench.tuned")]
struct Any(Noop);

/// A queue whose configuration follows the setting in `TURNED`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Tuned {
    Queue,
}

static TURNED: RwLock<Knob> = RwLock::new(Knob::None);
static NAME: LazyLock<String> = LazyLock::new(|| format!("bench.{}.tuned", Uuid::now_v7().simple()));

impl QueueSet for Tuned {
    fn all() -> &'static [Self] {
        &[Self::Queue]
    }

    fn name(&self) -> &'static str {
        &NAME
    }

    fn config(&self) -> QueueConfig {
        let config =
            QueueConfig::new(self.name()).kind(QueueKind::Classic).prefetch(PREFETCH).max_priority(0);
        match *TURNED.read().unwrap_or_else(PoisonError::into_inner) {
            Knob::None | Knob::Channels(_) | Knob::Tls => config,
            Knob::Prefetch(prefetch) => config.prefetch(prefetch),
            Knob::Priorities(priorities) => config.max_priority(priorities),
            Knob::Quorum => config.kind(QueueKind::Quorum),
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Self::Queue.name()).then_some(Self::Queue)
    }
}
