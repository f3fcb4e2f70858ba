//! The results of a call that enqueues many jobs.

use std::{
    ops::{Deref, DerefMut},
    slice, vec,
};

use futures_util::FutureExt;
use tracing::warn;
use uuid::Uuid;

use crate::{BoxFuture, Error, Result};

/// One result for each job of a call, in the order of the jobs. It derefs to a `Vec`, and converts into one.
#[derive(Debug)]
#[must_use = "some jobs may have failed: check the results, or call the variant with `try_`"]
pub struct BulkResults(Vec<Result<Uuid>>);

impl Deref for BulkResults {
    type Target = Vec<Result<Uuid>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for BulkResults {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl From<BulkResults> for Vec<Result<Uuid>> {
    fn from(results: BulkResults) -> Self {
        results.0
    }
}

impl IntoIterator for BulkResults {
    type Item = Result<Uuid>;
    type IntoIter = vec::IntoIter<Result<Uuid>>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a> IntoIterator for &'a BulkResults {
    type Item = &'a Result<Uuid>;
    type IntoIter = slice::Iter<'a, Result<Uuid>>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

/// A running call, which returns one result for each job.
type Enqueuing = BoxFuture<'static, BulkResults>;

/// Logs one warning if any job fails, because a caller may still drop the results.
pub(super) fn log_failures(call: BoxFuture<'static, Vec<Result<Uuid>>>) -> Enqueuing {
    Box::pin(call.map(BulkResults).inspect(|results| {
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
    Box::pin(call.map(|BulkResults(results)| {
        if results.iter().all(Result::is_ok) {
            results.into_iter().collect()
        } else {
            Err(Error::Incomplete { results })
        }
    }))
}
