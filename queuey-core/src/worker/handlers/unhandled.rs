//! Warnings for jobs that a worker has no handler for.

use std::collections::HashSet;

use parking_lot::Mutex;

/// Maximum number of job types to remember. It is bounded because any client can publish messages with new
/// types.
const MAX_WARNINGS: usize = 100;

/// Job types without a handler that were already logged.
#[derive(Default)]
pub(crate) struct UnhandledWarnings {
    warned: Mutex<HashSet<String>>,
}

impl UnhandledWarnings {
    /// Returns `true` for the first job of a type, until [`MAX_WARNINGS`] types are remembered.
    pub(crate) fn should_warn(&self, job_type: &str) -> bool {
        let mut warned = self.warned.lock();
        warned.len() < MAX_WARNINGS && warned.insert(job_type.to_owned())
    }
}
