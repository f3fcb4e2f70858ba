//! The handle that stops, pauses and inspects a worker from other tasks.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use crate::{
    clock,
    error::{Error, Result},
    health::WorkerHealth,
    pause::{Pause, PauseSource},
    queue::QueueName,
    worker::{report::RunReport, settings::read_counters, shared::WorkerShared, stats::Stats},
};

/// Stops a worker and tells how it stands, from anywhere. Cheap to clone.
#[derive(Clone)]
pub struct WorkerHandle(pub(crate) Arc<WorkerShared>);

impl WorkerHandle {
    /// Begins the shutdown: no new job starts, running ones may finish. Repeating it changes nothing.
    pub fn shutdown(&self) {
        self.0.shutdown.cancel();
    }

    /// Whether the shutdown has begun.
    pub fn is_shutdown(&self) -> bool {
        self.0.shutdown.is_cancelled()
    }

    /// Pauses a queue in this worker until somebody [resumes](Self::resume) it: its consumer ends, running jobs finish, and jobs wait
    /// on their queue. They can be enqueued, and are held, as ever. What has not started goes back, with its counters unchanged.
    ///
    /// Repeating it changes nothing. For all workers there is [`control`](crate::WorkerBuilder::control).
    ///
    /// # Errors
    ///
    /// [`Error::NotConsumed`] for a queue that the worker does not consume.
    pub fn pause(&self, queue: impl QueueName) -> Result<()> {
        self.set_pause(queue.queue_name(), Some(Pause::new("the application", "")))
    }

    /// [`pause`](Self::pause) for a time. What has not started stays in the worker where that is less than a quarter of the time in
    /// which the broker wants a delivery acknowledged (7m 30s by default).
    ///
    /// # Errors
    ///
    /// As [`pause`](Self::pause).
    pub fn pause_for(&self, queue: impl QueueName, time: Duration) -> Result<()> {
        let until = clock::now_ms().saturating_add(clock::millis(time));
        self.set_pause(queue.queue_name(), Some(Pause::new("the application", "").until_ms(until)))
    }

    /// Goes on with a queue that was paused here, or because a job met a rate limit. Who paused it for all workers resumes it for all.
    ///
    /// # Errors
    ///
    /// As [`pause`](Self::pause).
    pub fn resume(&self, queue: impl QueueName) -> Result<()> {
        let index = self.queue_index(queue.queue_name())?;
        self.0.pauses.set(index, PauseSource::RateLimit, None);
        self.set_pause(queue.queue_name(), None)
    }

    /// The queues of this worker that are paused, whoever has paused them.
    pub fn paused(&self) -> BTreeMap<&'static str, Pause> {
        self.0.pauses.by_name(&self.0.settings.queues)
    }

    fn set_pause(&self, queue: &str, pause: Option<Pause>) -> Result<()> {
        self.0.pauses.set(self.queue_index(queue)?, PauseSource::Application, pause);
        Ok(())
    }

    fn queue_index(&self, queue: &str) -> Result<usize> {
        let queues = &self.0.settings.queues;
        queues.iter().position(|consumed| consumed.name == queue).ok_or_else(|| {
            let consumed: Vec<_> = queues.iter().map(|queue| format!("`{}`", queue.name)).collect();
            Error::NotConsumed { queue: queue.to_owned(), consumed: consumed.join(", ") }
        })
    }

    /// What the worker has done so far.
    pub fn stats(&self) -> Stats {
        let mut stats = read_counters(&self.0.settings.queues);
        stats.paused = self.paused().into_keys().collect();
        stats
    }

    /// How the worker stands, for a probe: answered from memory, so it can be asked at any rate.
    pub fn health(&self) -> WorkerHealth {
        self.0.health.check()
    }

    /// Resolves when the run is over, however it came to its end. It waits for one that has not begun, and for ever where the
    /// worker was dropped before it ran.
    pub fn ended(&self) -> impl Future<Output = ()> + Send + 'static + use<> {
        self.0.health.liveness.ended.cancelled()
    }

    /// What the worker has left behind, once its run has come to an end: also where that end is an error, which
    /// [`run`](crate::Worker::run) gives instead. `None` before, and after a run that was dropped.
    pub fn report(&self) -> Option<RunReport> {
        self.0.report.get().cloned()
    }
}

impl std::fmt::Debug for WorkerHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WorkerHandle").field("is_shutdown", &self.is_shutdown()).finish_non_exhaustive()
    }
}
