//! Graceful shutdown: a second stop signal, the drain with its deadline, and closing the backend.

use std::{future::Future, time::Duration};

use tokio::time::Instant;
use tracing::{error, info, warn};

use crate::{
    Backend, RunReport, WorkerHandle, clock,
    error::format_error_chain,
    stop_signals::StopSignals,
    worker::{receive::Consumers, run::executor::Executor, shared::WorkerShared},
};

/// Time limit for each of two steps after the deadline: joining aborted jobs, and requeuing their deliveries.
const ABORT_TIMEOUT: Duration = Duration::from_millis(200);

/// Minimum time that the backend gets to flush settlements, even after the deadline. Jobs with unflushed
/// settlements run again. All steps after the deadline add up to at most one second.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(250);

/// Time after a stop signal in which further signals belong to the same request: wrappers and process groups
/// deliver one stop as two signals.
const SIGNAL_DEBOUNCE: Duration = Duration::from_secs(1);

/// Time limit for closing a backend.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The same after the deadline or a forced stop, so that a shutdown takes one second more than its own limit at most.
const LATE_CLOSE_TIMEOUT: Duration = Duration::from_millis(300);

/// Cancels the consumers, requeues the backlog, waits for running jobs, and flushes the settlements. Jobs are
/// aborted after `shutdown_timeout`, or on a forced stop.
pub(crate) async fn drain(
    backend: &dyn Backend,
    shared: &WorkerShared,
    consumers: Consumers,
    mut executor: Executor,
) -> RunReport {
    let deadline =
        *shared.shutdown_deadline.get_or_init(|| clock::deadline_after(shared.settings.shutdown_timeout));
    executor.return_unstarted(consumers);
    info!("worker shuts down");
    let in_time = tokio::select! {
        biased;
        () = executor.wait_until_idle() => true,
        () = tokio::time::sleep_until(deadline) => false,
        () = shared.stop_now.cancelled() => false,
    };
    if !in_time {
        executor.abort(ABORT_TIMEOUT).await;
    }
    let report = executor.into_report();
    if !report.aborted.is_empty() {
        warn!(aborted = ?report.aborted, "jobs aborted by the shutdown and requeued");
    }
    // Even after the deadline or a forced stop, the requeues need a moment to reach the broker.
    let latest = deadline.max(Instant::now() + FLUSH_TIMEOUT);
    tokio::select! {
        biased;
        () = flush(backend, shared, latest) => {}
        () = forced_stop_deadline(shared) => error!("worker stopped before its acknowledgements were flushed; some jobs may run again"),
    }
    report
}

/// Resolves [`ABORT_TIMEOUT`] after it sees a forced stop.
async fn forced_stop_deadline(shared: &WorkerShared) {
    shared.stop_now.cancelled().await;
    tokio::time::sleep(ABORT_TIMEOUT).await;
}

/// Waits until the broker has received all settlements, or until `deadline`. Failures are logged.
async fn flush(backend: &dyn Backend, shared: &WorkerShared, deadline: Instant) {
    let flushed = tokio::time::timeout_at(deadline, async {
        for (queue, state) in shared.settings.queues.iter().zip(&*shared.states) {
            state.order_tasks.closed().await;
            if let Err(error) = backend.flush(&queue.config).await {
                error!(
                    queue = queue.name,
                    error = format_error_chain(&error),
                    "cannot flush acknowledgements to the broker; some jobs may run again"
                );
            }
        }
    });
    if flushed.await.is_err() {
        error!("the broker did not answer before the deadline: unacknowledged jobs will be redelivered");
    }
}

/// Closes the backend if `close_backend_on_shutdown` is set. Failures are logged.
pub(crate) async fn close_backend(backend: &dyn Backend, shared: &WorkerShared) {
    if !shared.settings.close_backend {
        return;
    }
    let left = match shared.shutdown_deadline.get() {
        Some(deadline) if !shared.stop_now.is_cancelled() => {
            deadline.saturating_duration_since(Instant::now())
        }
        _ => Duration::ZERO,
    };
    match tokio::time::timeout(left.clamp(LATE_CLOSE_TIMEOUT, CLOSE_TIMEOUT), backend.close()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => error!(error = format_error_chain(&error), "the backend was closed with an error"),
        Err(_) => error!("the backend did not close in time"),
    }
}

/// Waits for the first signal at least a second after `first`.
pub(crate) async fn next_stop_request(signals: &mut StopSignals, first: Instant) {
    loop {
        signals.next().await;
        if first.elapsed() >= SIGNAL_DEBOUNCE {
            return;
        }
        info!("another signal within a second: it belongs to the same stop request");
    }
}

/// Awaits `run`, and begins the shutdown if `stop` resolves first.
pub(crate) async fn run_until_stopped<T>(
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
