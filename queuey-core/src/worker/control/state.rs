//! The parts of a worker that control messages read and change.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use tokio::time::timeout;

use crate::{
    clock,
    control::{ControlState, QueueReport, WorkerReport},
    queue::pause::PauseSource,
    signal::Signal,
    worker::{
        control::control_log::ControlLog,
        pause::state::Pauses,
        queue_state::{QueueState, read_counters},
        schedules::table::Schedules,
        settings::Settings,
    },
};

/// Maximum time to wait for the main loop to report the run time of its oldest job.
const RUN_TIME_QUERY_TIMEOUT: Duration = Duration::from_millis(500);

/// Control log of a worker, and the state that its messages act on.
pub(crate) struct Control {
    pub(crate) log: ControlLog,
    pub(crate) settings: Arc<Settings>,
    pub(crate) states: Arc<[QueueState]>,
    pub(crate) pauses: Arc<Pauses>,
    pub(crate) schedules: Arc<Schedules>,
    pub(crate) shutdown: Arc<Signal>,
}

impl Control {
    /// Applies the difference between two control states: pauses, changes or resumes each affected queue.
    pub(super) fn apply_shared_pauses(&self, before: &ControlState, now: &ControlState) {
        for (index, queue) in self.settings.queues.iter().enumerate() {
            // A queue is consumed together with the old queue that it drains, so a pause of either applies to
            // both.
            let longest_pause = |state: &ControlState| {
                let names = [Some(queue.name), queue.config.drains.as_deref()].into_iter().flatten();
                let pauses = names.filter_map(|name| state.paused.get(name));
                pauses.reduce(|longest, other| if longest.outlasts(other) { longest } else { other }).cloned()
            };
            let (old, new) = (longest_pause(before), longest_pause(now));
            if old == new {
                continue;
            }
            self.pauses.set(index, PauseSource::Control, new.clone());
            // An early resume for all workers also lifts this worker's own rate-limit pause.
            if new.is_none() && old.is_some_and(|old| old.lasts(clock::now_ms())) {
                self.pauses.set(index, PauseSource::RateLimit, None);
            }
        }
    }

    /// Builds this worker's reply to a report request.
    pub(super) async fn worker_report(&self) -> WorkerReport {
        let oldest = timeout(RUN_TIME_QUERY_TIMEOUT, self.pauses.longest_run_time()).await.ok().flatten();
        let stats = read_counters(&self.states);
        let mut paused = self.pauses.by_name(&self.settings.queues);
        let queues = self.settings.queues.iter().enumerate().map(|(index, queue)| {
            let (counts, waiting) = (&stats.queues[queue.name], &self.states[index].waiting_for_batches);
            let report = QueueReport {
                running: counts.in_flight,
                waiting: self.settings.batch_queues.contains(&index).then(|| waiting.load(Relaxed)),
                succeeded: counts.succeeded,
                failed: counts.retried + counts.dead_total(),
                latency_ms: counts.latency.map(clock::millis),
                paused: paused.remove(queue.name),
                shards: queue.config.shards,
            };
            (queue.name.to_owned(), report)
        });
        WorkerReport {
            id: self.log.worker_id.clone(),
            host: hostname(),
            pid: std::process::id(),
            started_ms: Some(self.log.started_ms),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            slots: self.settings.concurrency,
            running: stats.in_flight,
            oldest_ms: oldest.map(clock::millis),
            drains: self.shutdown.is_cancelled(),
            understands_retry_in_place: true,
            queues: queues.collect(),
        }
    }
}

/// Returns the host name, or an empty string if it can't be read.
pub fn hostname() -> String {
    hostname::get().unwrap_or_default().to_string_lossy().into_owned()
}
