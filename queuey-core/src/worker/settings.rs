//! Settings of a worker: everything that `build()` has resolved, and that stays the same while the worker runs.

use std::{path::PathBuf, time::Duration};

use crate::{
    backend::Delivery,
    dead_letter::ErasedHook,
    layer::Layers,
    observe::{Observation, Observers, Operation, Scope},
    propagator::Propagation,
    queue::{QueueConfig, QueueKind},
    worker::{
        handlers::registry::Registry,
        stats::{Counters, Stats, snapshot},
    },
};

/// RabbitMQ's default limit on how long a delivery may stay unacknowledged.
pub(crate) const DEFAULT_ACK_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// From here on a quorum queue takes a priority for a high one.
const MIN_HIGH_QUORUM_PRIORITY: u8 = 5;

/// Resolved and checked settings of a worker.
pub(crate) struct Settings {
    /// Consumed queues. Every queue index in the worker refers to this list.
    pub(crate) queues: Vec<ConsumedQueue>,
    pub(crate) registry: Registry,
    pub(crate) layers: Layers,
    pub(crate) dead_letter_hook: Option<Box<dyn ErasedHook>>,
    /// Observers of the worker as a whole.
    pub(crate) observers: Observers,
    pub(crate) propagation: Propagation,
    /// Maximum number of jobs that run at once.
    pub(crate) concurrency: usize,
    /// Time after which a job without a handler becomes a dead letter.
    pub(crate) handler_wait: Duration,
    /// File that is touched while the worker is live.
    pub(crate) heartbeat_file: Option<PathBuf>,
    pub(crate) shutdown_timeout: Duration,
    /// True if the worker closes the backend after its run.
    pub(crate) close_backend: bool,
}

/// A queue this worker consumes.
pub(crate) struct ConsumedQueue {
    pub(crate) name: &'static str,
    pub(crate) config: QueueConfig,
    pub(crate) counters: Counters,
    /// Who hears of this queue, and of its jobs without a handler.
    pub(crate) observers: Observers,
}

impl ConsumedQueue {
    pub(crate) fn new(name: &'static str, config: QueueConfig, observers: &Observers) -> Self {
        let observers = observers.within(Scope::Queue(name));
        ConsumedQueue { name, config, counters: Counters::default(), observers }
    }

    /// Tells what is about no job that has a handler.
    pub(crate) fn notify(&self, observation: &Observation<'_>) {
        self.counters.observe(observation);
        self.observers.tell(observation);
    }

    /// Tells that a delivery has come.
    pub(crate) fn notify_delivered(&self, delivery: &dyn Delivery) {
        if self.observers.is_empty() {
            return;
        }
        let wait = |late| (Operation::of_delayed(delivery.envelope(), self.config.deferral_priority()), late);
        let late = delivery.overdue().filter(|_| !delivery.redelivered()).map(wait);
        self.notify(&Observation::Delivered { queue: self.name, late });
    }

    /// How long a delivery may wait unstarted before it is handed back: half of the broker's limit.
    pub(crate) fn max_pending_time(&self) -> Duration {
        self.config.ack_timeout.unwrap_or(DEFAULT_ACK_TIMEOUT) / 2
    }

    /// What the priority of a job means among those that wait for this queue, as it does on the broker.
    pub(crate) fn effective_priority(&self, priority: u8) -> u8 {
        match self.config.kind {
            QueueKind::Quorum => u8::from(priority >= MIN_HIGH_QUORUM_PRIORITY),
            _ => priority.min(self.config.max_priority.unwrap_or(0)),
        }
    }
}

/// Reads the counters of all queues. `Stats::paused` stays empty.
pub(crate) fn read_counters(queues: &[ConsumedQueue]) -> Stats {
    snapshot(queues.iter().map(|queue| (queue.name, &queue.counters)))
}
