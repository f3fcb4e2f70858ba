//! How a worker comes to its end: signals in, one deadline for all of it, a report out.

use std::{collections::BTreeMap, future::Future, io, sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::{error, info, warn};

use crate::{
    backend::Backend,
    clock,
    error::{Error, Result, with_sources},
    health::WorkerHealth,
    pause::{Asker, Pause},
    queue_name::QueueName,
    worker::{
        receive::Consumers, report::RunReport, run::executor::Executor, shared::WorkerShared, stats::Stats,
    },
};

/// How long each step past the deadline may take: the aborted jobs to be gone, and their deliveries to be handed back.
const PATIENCE: Duration = Duration::from_millis(200);

/// How long the backend may take past the deadline to bring through what was settled: what is not will be run again. With the
/// other steps it is a second in all.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(250);

/// Time after a stop signal in which further signals belong to the same request: wrappers and process groups deliver
/// one stop as two signals.
const SAME_REQUEST: Duration = Duration::from_secs(1);

/// Time limit for closing a backend, so that a shutdown takes one second more than its own limit at most.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(300);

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
        self.ask(queue.queue_name(), Some(Pause::new("the application", "")))
    }

    /// [`pause`](Self::pause) for a time. What has not started stays in the worker where that is less than a quarter of the time in
    /// which the broker wants a delivery acknowledged (7m 30s by default).
    ///
    /// # Errors
    ///
    /// As [`pause`](Self::pause).
    pub fn pause_for(&self, queue: impl QueueName, time: Duration) -> Result<()> {
        let until = clock::now_ms().saturating_add(clock::millis(time));
        self.ask(queue.queue_name(), Some(Pause::new("the application", "").until_ms(until)))
    }

    /// Goes on with a queue that was paused here, or because a job met a rate limit. Who paused it for all workers resumes it for all.
    ///
    /// # Errors
    ///
    /// As [`pause`](Self::pause).
    pub fn resume(&self, queue: impl QueueName) -> Result<()> {
        let place = self.place(queue.queue_name())?;
        self.0.pauses.set(place, Asker::Job, None);
        self.ask(queue.queue_name(), None)
    }

    /// The queues of this worker that are paused, whoever has paused them.
    pub fn paused(&self) -> BTreeMap<&'static str, Pause> {
        self.0.paused()
    }

    fn ask(&self, queue: &str, pause: Option<Pause>) -> Result<()> {
        self.0.pauses.set(self.place(queue)?, Asker::Application, pause);
        Ok(())
    }

    fn place(&self, queue: &str) -> Result<usize> {
        let queues = &self.0.queues;
        queues.iter().position(|one| one.name == queue).ok_or_else(|| {
            let consumed: Vec<_> = queues.iter().map(|queue| format!("`{}`", queue.name)).collect();
            Error::NotConsumed { queue: queue.to_owned(), consumed: consumed.join(", ") }
        })
    }

    /// What the worker has done so far.
    pub fn stats(&self) -> Stats {
        self.0.stats()
    }

    /// How the worker stands, for a probe: answered from memory, so it can be asked at any rate.
    pub fn health(&self) -> WorkerHealth {
        self.0.health()
    }

    /// Resolves when the run is over, however it came to its end. It waits for one that has not begun, and for ever where the
    /// worker was dropped before it ran.
    pub fn ended(&self) -> impl Future<Output = ()> + Send + 'static + use<> {
        self.0.liveness.ended.cancelled()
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

/// Brings everything to its end within the plan's `shutdown_timeout`, give or take the steps past it.
pub(crate) async fn drain(
    backend: &dyn Backend,
    shared: &WorkerShared,
    consumers: Consumers,
    mut executor: Executor,
) -> RunReport {
    let deadline = clock::after(shared.shutdown_timeout);
    // The consumers end first, so that nothing that is handed back comes straight in again.
    drop(consumers);
    executor.requeue_pending();
    info!("worker shuts down");
    let in_time = tokio::select! {
        biased;
        () = executor.wait_until_idle() => true,
        () = tokio::time::sleep_until(deadline) => false,
        () = shared.stop_now.cancelled() => false,
    };
    if !in_time {
        executor.abort(PATIENCE).await;
    }
    let report = executor.into_report();
    if !report.aborted.is_empty() {
        warn!(aborted = ?report.aborted, "jobs cut off: handed back");
    }
    // Past the deadline, or told to stop at once, there is still a moment for what was handed back to be sent.
    let latest = deadline.max(Instant::now() + FLUSH_TIMEOUT);
    tokio::select! {
        biased;
        () = flush(backend, shared, latest) => {}
        () = told_to_hurry(shared) => error!("stopped before all that was settled was known to have reached the broker"),
    }
    report
}

/// Resolves a moment after the worker was told to stop at once.
async fn told_to_hurry(shared: &WorkerShared) {
    shared.stop_now.cancelled().await;
    tokio::time::sleep(PATIENCE).await;
}

async fn flush(backend: &dyn Backend, shared: &WorkerShared, deadline: Instant) {
    let flushed = tokio::time::timeout_at(deadline, async {
        for queue in &shared.queues {
            if let Err(error) = backend.flush(&queue.config).await {
                error!(
                    queue = queue.name,
                    error = with_sources(&error),
                    "not all that was settled reached the broker"
                );
            }
        }
    });
    if flushed.await.is_err() {
        error!("the broker did not answer before the deadline: what was not settled will be delivered again");
    }
}

/// Closes the backend, where the plan says so.
pub(crate) async fn close(backend: &dyn Backend, shared: &WorkerShared) {
    if !shared.close_backend {
        return;
    }
    match tokio::time::timeout(CLOSE_TIMEOUT, backend.close()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => error!(error = with_sources(&error), "the backend was closed with an error"),
        Err(_) => error!("the backend did not close in time"),
    }
}

/// The signals that ask a process to end.
#[cfg(unix)]
pub(crate) struct StopSignals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
}

#[cfg(unix)]
impl StopSignals {
    pub(crate) fn listen() -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        Ok(StopSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Resolves on the next SIGINT or SIGTERM.
    pub(crate) async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// The signals that ask a process to end.
#[cfg(not(unix))]
pub(crate) struct StopSignals;

#[cfg(not(unix))]
impl StopSignals {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(StopSignals)
    }

    /// Resolves on the next Ctrl-C.
    pub(crate) async fn next(&mut self) {
        if tokio::signal::ctrl_c().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Waits for the first signal at least a second after `first`.
pub(crate) async fn next_request(signals: &mut StopSignals, first: Instant) {
    loop {
        signals.next().await;
        if first.elapsed() >= SAME_REQUEST {
            return;
        }
        info!("another signal within a second: it belongs to the same stop request");
    }
}

/// Runs `run` to its end; `stop` begins the shutdown.
pub(crate) async fn until<T>(
    run: impl Future<Output = T>,
    stop: impl Future<Output = ()>,
    handle: WorkerHandle,
) -> T {
    tokio::pin!(run);
    tokio::select! {
        biased;
        ended = &mut run => return ended,
        () = stop => handle.shutdown(),
    }
    run.await
}
