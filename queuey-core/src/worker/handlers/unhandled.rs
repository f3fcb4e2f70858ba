//! Time limit and warnings for jobs that a worker has no handler for.

use std::{
    collections::HashSet,
    sync::{Mutex, PoisonError},
    time::Duration,
};

/// Maximum number of job types to remember. It is bounded because any client can publish messages with new types.
const MAX_WARNINGS: usize = 100;

/// Time limit of jobs without a handler, and the types that were logged.
pub(crate) struct UnhandledWarnings {
    /// Time after which such a job becomes a dead letter.
    pub(crate) limit: Duration,
    warned: Mutex<HashSet<String>>,
}

impl UnhandledWarnings {
    pub(crate) fn new(limit: Duration) -> Self {
        UnhandledWarnings { limit, warned: Mutex::default() }
    }

    /// Returns `true` for the first job of a type, until [`MAX_WARNINGS`] types are remembered.
    pub(crate) fn is_new(&self, job_type: &str) -> bool {
        let mut warned = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        warned.len() < MAX_WARNINGS && warned.insert(job_type.to_owned())
    }
}
