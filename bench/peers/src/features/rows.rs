//! The rows of the benchmark: each feature, its interfaces and its yardsticks.

use std::time::Duration;

use super::ledger::PAUSE;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Feature {
    /// Only the calls that enqueue, without a worker.
    Enqueue {
        is_bulk: bool,
        is_unique: bool,
    },
    Plain,
    /// A delay of so many seconds.
    Delay(u64),
    Retry,
    Die,
    Event,
    QueueRate,
    KeyRate,
    Chain,
    Order,
    Batch,
    Track,
    Limit,
    Group,
    Signal,
    PauseKey,
    /// Operations on dead letters.
    Scan,
    Replay,
    Delete,
    /// Starts jobs that are delayed for an hour.
    RunNow,
    Clear,
}

/// A program that does the work of a feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Contender {
    Queuey(Interface),
    River,
    Bull,
    Lapin,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Interface {
    /// The library without a database.
    Producer,
    Store,
    Command,
    Dashboard,
}

use Contender::{Bull, Lapin, River};
use Interface::{Command, Dashboard, Producer, Store};

pub(super) const YARDSTICKS: [Contender; 3] = [River, Bull, Lapin];

const fn enqueue(is_bulk: bool, is_unique: bool) -> Feature {
    Feature::Enqueue { is_bulk, is_unique }
}

/// Each feature with its name, its interfaces, and the yardsticks that have it.
pub(super) const ROWS: [(Feature, &str, &[Interface], &[Contender]); 25] = [
    (enqueue(false, false), "enqueue", &[Producer, Store], &YARDSTICKS),
    (enqueue(true, false), "enqueue_many", &[Producer, Store], &YARDSTICKS),
    (enqueue(false, true), "unique", &[Store], &[River, Bull]),
    (enqueue(true, true), "unique_many", &[Store], &[River, Bull]),
    (Feature::Plain, "plain", &[Producer, Store], &YARDSTICKS),
    (Feature::Delay(1), "delay_1s", &[Producer, Store], &YARDSTICKS),
    (Feature::Delay(7), "delay_7s", &[Producer], &YARDSTICKS),
    (Feature::Retry, "retry", &[Producer, Store], &YARDSTICKS),
    (Feature::Die, "death", &[Producer, Store], &YARDSTICKS),
    (Feature::Event, "event", &[Producer], &[Lapin]),
    (Feature::QueueRate, "queue_rate", &[Producer], &[Bull, Lapin]),
    (Feature::KeyRate, "key_rate", &[Producer], &[Lapin]),
    (Feature::Chain, "chain", &[Producer, Store], &[Bull, Lapin]),
    (Feature::Order, "order", &[Producer], &[Lapin]),
    (Feature::Batch, "batch", &[Producer], &[Lapin]),
    (Feature::Track, "tracked", &[Store], &[River, Bull]),
    (Feature::Limit, "limited", &[Store], &[Lapin]),
    (Feature::Group, "group", &[Store], &[Bull]),
    (Feature::Signal, "signal", &[Store], &[Lapin]),
    (Feature::PauseKey, "paused_key", &[Store], &[Lapin]),
    (Feature::Scan, "dead_ls", &[Producer, Command, Dashboard], &YARDSTICKS),
    (Feature::Replay, "replay", &[Producer, Command, Dashboard], &YARDSTICKS),
    (Feature::Delete, "dead_rm", &[Producer, Command, Dashboard], &YARDSTICKS),
    (Feature::RunNow, "run_now", &[Command], &[River, Bull]),
    (Feature::Clear, "clear", &[Producer, Store], &YARDSTICKS),
];

impl Feature {
    /// Returns the time that the jobs must wait in any framework.
    pub(super) fn wait(self) -> Duration {
        match self {
            Feature::Delay(seconds) => Duration::from_secs(seconds),
            Feature::Retry | Feature::PauseKey => PAUSE,
            _ => Duration::ZERO,
        }
    }

    /// Returns the delay of the enqueue.
    pub(super) fn delay(self) -> Option<Duration> {
        match self {
            Feature::Delay(_) => Some(self.wait()),
            Feature::RunNow => Some(Duration::from_hours(1)),
            _ => None,
        }
    }

    pub(super) fn needs_dead_letters(self) -> bool {
        matches!(self, Feature::Scan | Feature::Replay | Feature::Delete)
    }
}

impl Contender {
    pub(super) fn name(self) -> &'static str {
        match self {
            Contender::Queuey(Producer) => "library",
            Contender::Queuey(Store) => "store",
            Contender::Queuey(Command) => "command",
            Contender::Queuey(Dashboard) => "dashboard",
            River => "River",
            Bull => "BullMQ",
            Lapin => "lapin",
        }
    }
}
