//! Declares the control log, the stream that carries control messages to all workers.

use std::time::Duration;

use queuey_syntax::auxiliary::PAUSE_MARKER_SUFFIX;
use tokio::time::timeout;
use tracing::warn;

use crate::{
    Backend, Error, Result, clock,
    control::SetNames,
    error::format_error_chain,
    fleet::former_names::Entry,
    renames::{locate_log, patiently, record},
};

/// Maximum time that `build()` waits for the control log to be declared.
const CONTROL_LOG_TIMEOUT: Duration = Duration::from_secs(10);

/// Name of a worker's control log, and the worker's id in it.
#[derive(Debug)]
pub(crate) struct ControlLog {
    /// Random id by which control messages address this worker.
    pub(crate) worker_id: String,
    /// Time at which the worker was built, in milliseconds since the Unix epoch.
    pub(crate) started_ms: u64,
    /// Name of the log. `None` if it can't be declared; the worker then polls for marker queues.
    pub(crate) name: Option<String>,
}

impl ControlLog {
    pub(crate) fn new(name: Option<String>) -> Self {
        ControlLog { worker_id: format!("{:08x}", fastrand::u32(..)), started_ms: clock::now_ms(), name }
    }

    /// Finds and declares the control log of a set, and records it unless the names of the queues lead there first.
    pub(crate) async fn prepare(backend: &dyn Backend, set: &SetNames) -> Result<Self> {
        let found = patiently(|| locate_log(backend, set)).await?;
        let log = Self::declare(backend, found.name).await;
        let Some(name) = &log.name else { return Ok(log) };
        let entry = Entry::Log(name.clone());
        for queue in found.unrecorded {
            match patiently(|| record(backend, queue, &entry)).await {
                Err(error) if set.depends_on_record(queue, name) => return Err(error),
                Err(error) => {
                    let error = format_error_chain(&error);
                    warn!(
                        queue,
                        error, "cannot record the queue's control log, so commands may need `--log {name}`"
                    );
                }
                Ok(()) => {}
            }
        }
        Ok(log)
    }

    /// Declares the control log. After a permanent error, logs a warning and falls back to marker queues.
    ///
    /// After a timeout or a transient error the listener joins the log later. Every stream is unavailable for
    /// a moment after a broker crash.
    async fn declare(backend: &dyn Backend, log: String) -> Self {
        match timeout(CONTROL_LOG_TIMEOUT, backend.prepare_control(&log)).await {
            Err(_)
            | Ok(Ok(()) | Err(Error::Unavailable { .. } | Error::NotConnected | Error::Blocked { .. })) => {
                ControlLog::new(Some(log))
            }
            Ok(Err(error)) => {
                let error = format_error_chain(&error);
                warn!(
                    log,
                    error,
                    "cannot declare the control log; this worker polls for `{PAUSE_MARKER_SUFFIX}` marker queues and does not share rate limits"
                );
                ControlLog::new(None)
            }
        }
    }
}
