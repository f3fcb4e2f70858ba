//! The results of a call that enqueues many jobs.

use futures_util::FutureExt;
use tracing::warn;
use uuid::Uuid;

use crate::{BoxFuture, Error, Result};

/// A running call, which returns one result for each job.
pub(super) type Enqueuing = BoxFuture<'static, Vec<Result<Uuid>>>;

/// Logs one warning if any job fails, because the compiler doesn't notice an unused `Vec` of results.
pub(super) fn log_failures(call: Enqueuing) -> Enqueuing {
    Box::pin(call.inspect(|results| {
        let mut errors = results.iter().filter_map(|result| result.as_ref().err());
        let Some(first) = errors.next() else { return };
        let error = match first {
            // The text of this error may quote the payload.
            Error::Serde { job_type, .. } => format!("job `{job_type}` does not survive JSON"),
            other => other.to_string(),
        };
        warn!(
            failed = 1 + errors.count(),
            jobs = results.len(),
            error,
            "cannot enqueue all jobs of a call: check its results, and enqueue the failed jobs again"
        );
    }))
}

/// Returns the ids if all jobs are enqueued, and otherwise [`Error::Incomplete`].
pub(super) fn require_all(call: Enqueuing) -> BoxFuture<'static, Result<Vec<Uuid>>> {
    Box::pin(call.map(|results| {
        if results.iter().all(Result::is_ok) {
            results.into_iter().collect()
        } else {
            Err(Error::Incomplete { results })
        }
    }))
}
