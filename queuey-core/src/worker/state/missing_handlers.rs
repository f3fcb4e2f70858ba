//! The time since which the jobs of a type have found no handler, if they have an order or a concurrency. Pure.
//!
//! Only the first jobs of a key are tried. If each began a wait of its own, their key would stand still for the sum.

use std::collections::HashMap;

/// Time without such a job after which a type's wait is over. It exceeds the longest delay between two tries.
const FORGET_AFTER_MS: u64 = 6 * 60_000;

const MAX_JOB_TYPES: usize = 100;

/// The waits of one queue, by job type.
#[derive(Default)]
pub(crate) struct MissingHandlers(HashMap<String, TypeWait>);

struct TypeWait {
    since_ms: u64,
    seen_ms: u64,
}

impl MissingHandlers {
    /// Notes a job that has waited since `since_ms`, and returns the beginning of its type's wait.
    pub(crate) fn note(&mut self, job_type: &str, since_ms: u64, now_ms: u64) -> u64 {
        self.0.retain(|_, wait| now_ms.saturating_sub(wait.seen_ms) < FORGET_AFTER_MS);
        let since_ms = self.0.remove(job_type).map_or(since_ms, |wait| wait.since_ms.min(since_ms));
        if self.0.len() < MAX_JOB_TYPES {
            self.0.insert(job_type.to_owned(), TypeWait { since_ms, seen_ms: now_ms });
        }
        since_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_belongs_to_one_type_and_ends_without_further_jobs() {
        let mut waits = MissingHandlers::default();
        let jobs = [("a", 1), ("b", 2), ("a", 300_000), ("a", 600_000), ("b", 600_000)];
        assert_eq!(jobs.map(|(job_type, now)| waits.note(job_type, now, now)), [1, 2, 1, 1, 600_000]);
    }
}
