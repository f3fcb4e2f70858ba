//! What `build()` worked out, and every job of the worker needs.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::future::join_all;

use crate::{
    BoxFuture,
    backend::Delivery,
    cancellation::Cancellation,
    dead_letter::ErasedHook,
    layer::Layers,
    observe::{Observation, Observers, Operation, Scope},
    pause::Pause,
    propagator::Propagation,
    queue::{QueueConfig, QueueKind},
    worker::{
        control::control_log::ControlLog,
        handlers::{registry::Registry, unhandled::UnhandledWarnings},
        health::liveness::Liveness,
        pause::state::Pauses,
        report::RunReport,
        schedules::table::QueueSchedules,
        stats::{Counters, Stats, snapshot},
    },
};

/// RabbitMQ's default limit on how long a delivery may stay unacknowledged.
pub(crate) const DEFAULT_ACK_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// A worker's settings, resolved and checked.
pub(crate) struct WorkerShared {
    pub(crate) queues: Vec<ConsumedQueue>,
    /// Of the queues that have schedules.
    pub(crate) schedules: Vec<QueueSchedules>,
    pub(crate) registry: Registry,
    pub(crate) layers: Layers,
    pub(crate) hook: Option<Box<dyn ErasedHook>>,
    /// Who hears of the worker as a whole.
    pub(crate) observers: Observers,
    /// Who ties jobs to traces.
    pub(crate) propagation: Propagation,
    /// Which of the queues are paused.
    pub(crate) pauses: Pauses,
    /// How it hears of what all workers are told, where it does.
    pub(crate) control: Option<ControlLog>,
    /// Jobs that run at once.
    pub(crate) concurrency: usize,
    pub(crate) shutdown_timeout: Duration,
    pub(crate) close_backend: bool,
    /// Fires when the worker is to come to an end.
    pub(crate) shutdown: Arc<Cancellation>,
    /// Fires when it is to end without waiting for its jobs.
    pub(crate) stop_now: Cancellation,
    /// What the run has left behind, once it is over.
    pub(crate) report: OnceLock<RunReport>,
    /// What tells whether it lives.
    pub(crate) liveness: Liveness,
    /// Jobs that this worker has no handler for.
    pub(crate) unhandled: UnhandledWarnings,
}

/// From here on a quorum queue takes a priority for a high one.
const HIGH_ON_A_QUORUM_QUEUE: u8 = 5;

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
        let wait = |late| (Operation::of_wait(delivery.envelope(), self.config.deferral_priority()), late);
        let late = delivery.overdue().filter(|_| !delivery.redelivered()).map(wait);
        self.notify(&Observation::Delivered { queue: self.name, late });
    }

    /// How long a delivery may wait unstarted before it is handed back: half of the broker's limit.
    pub(crate) fn max_pending_time(&self) -> Duration {
        self.config.ack_timeout.unwrap_or(DEFAULT_ACK_TIMEOUT) / 2
    }

    /// What the priority of a job means among those that wait for this queue, as it does on the broker.
    pub(crate) fn rank(&self, priority: u8) -> u8 {
        match self.config.kind {
            QueueKind::Quorum => u8::from(priority >= HIGH_ON_A_QUORUM_QUEUE),
            _ => priority.min(self.config.max_priority.unwrap_or(0)),
        }
    }
}

impl WorkerShared {
    /// Waits until the broker has received all settlements. Errors are ignored: the broker then redelivers those jobs.
    pub(crate) fn flush(&self) -> BoxFuture<'static, ()> {
        let Some(backend) = self.liveness.backend.upgrade() else { return Box::pin(async {}) };
        let configs: Vec<QueueConfig> = self.queues.iter().map(|queue| queue.config.clone()).collect();
        Box::pin(async move {
            join_all(configs.iter().map(|config| backend.flush(config))).await;
        })
    }

    pub(crate) fn stats(&self) -> Stats {
        let mut stats = snapshot(self.queues.iter().map(|queue| (queue.name, &queue.counters)));
        stats.paused = self.paused().into_keys().collect();
        stats
    }

    /// The queues that are paused.
    pub(crate) fn paused(&self) -> BTreeMap<&'static str, Pause> {
        if !self.pauses.are_any() {
            return BTreeMap::new();
        }
        let queues = self.queues.iter().zip(self.pauses.all());
        queues.filter_map(|(queue, pause)| Some((queue.name, pause?))).collect()
    }
}
