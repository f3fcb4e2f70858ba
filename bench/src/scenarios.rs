//! List of benchmark scenarios.

use anyhow::Result;

use crate::{
    arguments::Known, broker::Broker, cancellations, consume, enqueue, knobs, measure::Effort, memory,
    observed, round_trip, soak, stalled, start_up, sweeps, table::Row,
};

/// A named benchmark.
pub(crate) struct Scenario {
    pub(crate) known: Known,
    /// Description printed by `--list`.
    pub(crate) about: &'static str,
    pub(crate) run: Run,
}

/// Entry point of a scenario.
#[derive(Clone, Copy)]
pub(crate) enum Run {
    InMemory(fn(Effort) -> Result<Vec<Row>>),
    OnABroker(fn(Effort, &Broker) -> Result<Vec<Row>>),
}

use Run::{InMemory, OnABroker};

/// All scenarios, in output order.
pub(crate) const SCENARIOS: [Scenario;
    23 + cfg!(feature = "outbox") as usize + cfg!(feature = "batches") as usize] = [
    scenario("enqueue-1", "a task that awaits each job", OnABroker(enqueue::from_1)),
    scenario("enqueue-64", "64 such tasks", OnABroker(enqueue::from_64)),
    scenario("enqueue-512", "512 such tasks", OnABroker(enqueue::from_512)),
    scenario("enqueue-many", "a thousand jobs a call", OnABroker(enqueue::many)),
    scenario("consume", "a no-op handler, prefetch 100, a plain queue", OnABroker(consume::plain)),
    long(
        "prefetch",
        "an automatic prefetch beside fixed ones, over round trips and job lengths",
        OnABroker(crate::prefetch::beside_fixed),
    ),
    long(
        "sharing",
        "slow jobs on two workers, after a burst of short jobs",
        OnABroker(crate::prefetch::sharing),
    ),
    scenario("round-trip", "one job at a time, enqueued and handled", OnABroker(round_trip::one_at_a_time)),
    scenario("answers", "one question at a time", OnABroker(crate::answers::one_at_a_time)),
    long(
        "overload",
        "15 questions a second for a worker that can answer 10",
        OnABroker(crate::overload::answered),
    ),
    scenario(
        "stalled-queue",
        "enqueue beside a queue that never confirms",
        OnABroker(stalled::beside_a_stalled_queue),
    ),
    scenario("start-up", "a worker on 200 queues", OnABroker(start_up::on_many_queues)),
    long("cancellations", "a worker that reads a million of them", OnABroker(cancellations::start_up)),
    #[cfg(feature = "batches")]
    long("batches", "100,000 rows into SQLite, 500 at a time", OnABroker(crate::batches::into_sqlite)),
    long("knobs", "settings beside the defaults", OnABroker(knobs::each_beside_the_defaults)),
    scenario(
        "observed",
        "consuming with metrics and with traces beside without",
        OnABroker(observed::consume),
    ),
    #[cfg(feature = "outbox")]
    scenario("outbox", "the relay, with up to a million rows waiting", OnABroker(crate::outbox::relay)),
    long("soak", "20 minutes of load: its last part beside its first", OnABroker(soak::for_twenty_minutes)),
    scenario("memory", "the memory backend beside a bare tokio program", InMemory(memory::beside_bare_tokio)),
    scenario(
        "memory-backlog",
        "a thousand to a million jobs waiting in memory",
        InMemory(memory::over_backlogs),
    ),
    long("memory-endurance", "resident memory over 10 million jobs", InMemory(memory::endurance)),
    scenario("sweep-holds", "cost per job over 1 to 300 hold queues", OnABroker(sweeps::holds::sweep)),
    scenario(
        "sweep-handlers",
        "cost per job over 1 to 1,000 handlers, in memory",
        InMemory(sweeps::handlers::sweep),
    ),
    scenario("sweep-queues", "cost per job over 1 to 200 queues", OnABroker(sweeps::queues::sweep)),
    long(
        "sweep-backlog",
        "a thousand to a million jobs waiting on the broker",
        OnABroker(sweeps::backlog::sweep),
    ),
];

const fn scenario(name: &'static str, about: &'static str, run: Run) -> Scenario {
    Scenario { known: Known { name, long: false }, about, run }
}

const fn long(name: &'static str, about: &'static str, run: Run) -> Scenario {
    Scenario { known: Known { name, long: true }, about, run }
}
