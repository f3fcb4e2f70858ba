//! The handle that stops, pauses and inspects a worker from other tasks.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use crate::{
    Error, Pause, QueueName, Result, RunReport, Stats, WorkerHealth, clock,
    queue::pause::PauseSource,
    worker::{shared::WorkerShared, state::queue::read_counters},
};

/// Handle to stop, pause and inspect a worker from any task. Cheap to clone.
///
/// ```
/// async fn stop(handle: queuey::WorkerHandle) {
///     handle.shutdown();
///     handle.ended().await;
///     println!("{} jobs succeeded", handle.stats().succeeded);
/// }
/// ```
#[derive(Clone)]
pub struct WorkerHandle(pub(crate) Arc<WorkerShared>);

impl WorkerHandle {
    /// Begins a graceful shutdown: no new job starts, and running jobs may finish. Further calls have no
    /// effect.
    pub fn shutdown(&self) {
        self.0.shutdown.cancel();
    }

    /// Returns `true` if the shutdown has begun.
    pub fn is_shutdown(&self) -> bool {
        self.0.shutdown.is_cancelled()
    }

    /// Pauses a queue in this worker until [`resume`](Self::resume) is called.
    ///
    /// The worker cancels the queue's consumer and lets running jobs finish. Jobs that were received but have
    /// not started return to the queue with their counters unchanged. Jobs can still be enqueued and delayed.
    ///
    /// Further calls have no effect. To pause a queue in all workers, see
    /// [`control`](crate::WorkerBuilder::control).
    ///
    /// # Errors
    ///
    /// [`Error::NotConsumed`] if the worker does not consume the queue.
    pub fn pause(&self, queue: impl QueueName) -> Result<()> {
        self.set_pause(queue.queue_name(), Some(Pause::new("the application", "")))
    }

    /// [Pauses](Self::pause) a queue in this worker for `time`.
    ///
    /// If `time` is less than a quarter of the queue's `ack_timeout`, received jobs wait in the worker
    /// instead of returning to the queue. That quarter is 7m 30s by default. An ordered queue always hands
    /// its shards over.
    ///
    /// # Errors
    ///
    /// [`Error::NotConsumed`] if the worker does not consume the queue.
    pub fn pause_for(&self, queue: impl QueueName, time: Duration) -> Result<()> {
        let until = clock::now_ms().saturating_add(clock::millis(time));
        self.set_pause(queue.queue_name(), Some(Pause::new("the application", "").until_ms(until)))
    }

    /// Resumes a queue that was paused through a handle, or by a rate-limited job of this worker. A pause for
    /// all workers stays in effect.
    ///
    /// # Errors
    ///
    /// [`Error::NotConsumed`] if the worker does not consume the queue.
    pub fn resume(&self, queue: impl QueueName) -> Result<()> {
        let index = self.queue_index(queue.queue_name())?;
        self.0.pauses.set(index, PauseSource::RateLimit, None);
        self.set_pause(queue.queue_name(), None)
    }

    /// Returns the paused queues of this worker by name, including those paused by rate limits and operators.
    pub fn paused(&self) -> BTreeMap<&'static str, Pause> {
        self.0.pauses.by_name(&self.0.settings.queues)
    }

    /// Returns `true` if the jobs of a queue wait for a worker that has a handler for them.
    #[doc(hidden)]
    pub fn has_stranded_jobs(&self, queue: &str) -> bool {
        self.0.states.iter().any(|state| state.name == queue && state.stranded_at.lock().is_some())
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

    /// Returns a snapshot of the worker's counters.
    pub fn stats(&self) -> Stats {
        let mut stats = read_counters(&self.0.states);
        stats.paused = self.paused().into_keys().collect();
        stats
    }

    /// Returns the worker's health, for liveness and readiness probes. It does no I/O, so it can be called
    /// often.
    ///
    /// ```
    /// fn print_problems(handle: &queuey::WorkerHandle) {
    ///     for check in handle.health().checks {
    ///         if check.state != queuey::worker_monitoring::CheckState::Ok {
    ///             println!("{}: {}", check.name, check.detail);
    ///         }
    ///     }
    /// }
    /// ```
    pub fn health(&self) -> WorkerHealth {
        self.0.health.check()
    }

    /// Waits until [`run`](crate::Worker::run) has returned, panicked or been dropped.
    ///
    /// It can be called before the worker runs. It never resolves if the worker is dropped before it runs.
    pub fn ended(&self) -> impl Future<Output = ()> + Send + 'static + use<> {
        self.0.health.liveness.ended.cancelled()
    }

    /// Returns the report of the shutdown, even if [`run`](crate::Worker::run) returned an error. Returns
    /// `None` until the worker has drained, and if the future of `run` was dropped before that.
    pub fn report(&self) -> Option<RunReport> {
        self.0.report.get().cloned()
    }
}

impl std::fmt::Debug for WorkerHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WorkerHandle").field("is_shutdown", &self.is_shutdown()).finish_non_exhaustive()
    }
}
