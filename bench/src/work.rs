//! Benchmark workload: jobs with 200 bytes of JSON, and queues with names unique to this run.

use std::sync::LazyLock;

use queuey::prelude::*;
use queuey_rabbitmq::topology;
use uuid::Uuid;

/// Largest number of queues in a scenario.
pub(crate) const MANY: usize = 200;

/// Prefetch of both queuey and the baselines.
pub(crate) const PREFETCH: u16 = 100;

/// Payload of both queuey and the baselines.
#[derive(Debug, Clone, Serialize, Deserialize, Job)]
#[job(queue = BenchQueue::Plain, name = "bench.noop")]
pub(crate) struct Noop {
    pub(crate) number: u64,
    pub(crate) name: String,
    pub(crate) tags: Vec<String>,
    pub(crate) text: String,
}

/// Job for the classic queue with priorities.
#[derive(Debug, Clone, Serialize, Deserialize, Job)]
#[job(queue = BenchQueue::Ranked, name = "bench.ranked")]
pub(crate) struct Ranked(pub(crate) Noop);

/// Job that is retried one second after a failure.
#[derive(Debug, Clone, Serialize, Deserialize, Job)]
#[job(queue = BenchQueue::Retried, name = "bench.retried",
    retry(max_attempts = 3, backoff = "fixed", delay = "1s", jitter = false))]
pub(crate) struct Flaky(pub(crate) Noop);

/// Job for the quorum queue, retried like [`Flaky`].
#[derive(Debug, Clone, Serialize, Deserialize, Job)]
#[job(queue = BenchQueue::Quorum, name = "bench.quorum",
    retry(max_attempts = 3, backoff = "fixed", delay = "1s", jitter = false))]
pub(crate) struct Replicated(pub(crate) Noop);

/// Job for the stalled queue.
#[derive(Debug, Clone, Serialize, Deserialize, Job)]
#[job(queue = BenchQueue::Stalled, name = "bench.stalled")]
pub(crate) struct Stuck(pub(crate) Noop);

impl From<u64> for Noop {
    fn from(number: u64) -> Self {
        Noop {
            number,
            name: "a name of some length".into(),
            tags: vec!["alpha".into(), "beta".into()],
            text: "x".repeat(120),
        }
    }
}

impl From<u64> for Ranked {
    fn from(number: u64) -> Self {
        Ranked(number.into())
    }
}

impl From<u64> for Replicated {
    fn from(number: u64) -> Self {
        Replicated(number.into())
    }
}

impl From<u64> for Flaky {
    fn from(number: u64) -> Self {
        Flaky(number.into())
    }
}

/// Queues of the scenarios. `QueueSet` is implemented manually only to get unique names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum BenchQueue {
    Plain,
    Ranked,
    Retried,
    Stalled,
    Quorum,
}

/// A numbered queue, with an index below `MANY`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct OneOfMany(pub(crate) usize);

static RUN: LazyLock<String> = LazyLock::new(|| Uuid::now_v7().simple().to_string());

static NAMES: LazyLock<[String; 5]> = LazyLock::new(|| {
    ["plain", "ranked", "retried", "stalled", "quorum"].map(|queue| format!("bench.{}.{queue}", *RUN))
});

static MANY_NAMES: LazyLock<Vec<String>> =
    LazyLock::new(|| (0..MANY).map(|number| format!("bench.{}.many.{number}", *RUN)).collect());

static ALL_OF_MANY: LazyLock<Vec<OneOfMany>> = LazyLock::new(|| (0..MANY).map(OneOfMany).collect());

impl QueueSet for BenchQueue {
    fn all() -> &'static [Self] {
        &[Self::Plain, Self::Ranked, Self::Retried, Self::Stalled, Self::Quorum]
    }

    fn name(&self) -> &'static str {
        &NAMES[*self as usize]
    }

    fn config(&self) -> QueueConfig {
        let config = QueueConfig::new(self.name()).kind(QueueKind::Classic).prefetch(PREFETCH);
        match self {
            // Without priorities, a delayed job joins the back of the queue, as in the baseline.
            Self::Plain | Self::Retried | Self::Stalled => config.max_priority(0),
            Self::Ranked => config,
            Self::Quorum => config.kind(QueueKind::Quorum),
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        Self::all().iter().copied().find(|queue| queue.name() == name)
    }
}

impl QueueSet for OneOfMany {
    fn all() -> &'static [Self] {
        &ALL_OF_MANY
    }

    fn name(&self) -> &'static str {
        &MANY_NAMES[self.0]
    }

    fn config(&self) -> QueueConfig {
        QueueConfig::new(self.name()).kind(QueueKind::Classic).prefetch(PREFETCH).max_priority(0)
    }

    fn from_name(name: &str) -> Option<Self> {
        Self::all().iter().copied().find(|queue| queue.name() == name)
    }
}

/// Returns the first `queues` numbered queues.
pub(crate) fn many_of(queues: u64) -> &'static [OneOfMany] {
    &OneOfMany::all()[..queues as usize]
}

/// Returns the names of `queues` and of their dead-letter queues.
pub(crate) fn made_of<Q: QueueSet>(queues: &[Q]) -> Vec<String> {
    let names = queues.iter().map(QueueSet::name);
    names.flat_map(|name| [name.to_owned(), topology::dead_queue_name(name, ".dead")]).collect()
}

/// Returns the names of all queues in this module. Hold queues are omitted, because they expire.
pub(crate) fn every_queue() -> Vec<String> {
    [made_of(BenchQueue::all()), made_of(OneOfMany::all())].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_is_about_200_bytes_of_json() {
        for number in [0, 999_999] {
            let length = serde_json::to_vec(&Noop::from(number)).unwrap().len();
            assert!((195..=210).contains(&length), "{length}");
        }
    }

    #[test]
    fn a_wrapped_payload_is_no_longer() {
        let plain = serde_json::to_string(&Noop::from(7)).unwrap();
        assert_eq!(serde_json::to_string(&Ranked::from(7)).unwrap(), plain);
        assert_eq!(serde_json::to_string(&Flaky::from(7)).unwrap(), plain);
    }

    #[test]
    fn every_queue_has_a_name_of_its_own() {
        let mut names = every_queue();
        let all = names.len();
        names.sort();
        names.dedup();
        assert_eq!((names.len(), all), (2 * (5 + MANY), 2 * (5 + MANY)));
    }
}
