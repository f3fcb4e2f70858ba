//! Searches the dead letters of all queues for one id.
//!
//! Each request advances the search, so an abandoned search ends by itself.

use std::time::Duration;

use queuey_core::{backend::now_ms, control::JobReport};
use tokio::time::Instant;
use uuid::Uuid;

use super::{scans::PageRequest, summary::Entry};
use crate::{failure::Result, params::Params};

/// Time after which a request returns, even if more queues are left.
const STEP_TIME: Duration = Duration::from_millis(500);

/// Progress and result of one search.
#[derive(Default)]
pub(crate) struct Lookup {
    pub(crate) started_ms: u64,
    /// Time of the job's latest settlement at the start. A later settlement outdates the result.
    settled_ms: Option<u64>,
    /// The queues that are left, the next one last.
    queues: Vec<String>,
    pub(crate) found: Option<JobReport>,
    /// Sentences about the queues that could not be read to their end.
    pub(crate) gaps: Vec<String>,
}

impl Lookup {
    pub(crate) fn new(queues: Vec<String>, settled_ms: Option<u64>) -> Self {
        Lookup { started_ms: now_ms(), settled_ms, queues, ..Lookup::default() }
    }

    /// Returns `true` if the job has settled again, or if the search is over and has started by `newer_than`.
    pub(crate) fn is_outdated(&self, settled_ms: Option<u64>, newer_than: u64) -> bool {
        settled_ms > self.settled_ms || (!self.is_running() && self.started_ms <= newer_than)
    }

    pub(crate) fn is_running(&self) -> bool {
        self.found.is_none() && !self.queues.is_empty()
    }

    /// Returns the request for the next queue. Returns `None` if the search is over, or has used its time.
    pub(crate) fn next_request(&self, id: Uuid, began: Instant) -> Option<Result<PageRequest>> {
        let queue = self.queues.last().filter(|_| self.is_running() && began.elapsed() < STEP_TIME)?;
        let params = Params::of_queue(queue).with("id", &id.to_string());
        Some(PageRequest::parse(params.with("newer_than", &self.started_ms.saturating_sub(1).to_string())))
    }

    /// Records the result of the current queue: its last match, and the reason why the scan is incomplete.
    pub(crate) fn finish_queue(&mut self, entry: Option<&Entry>, problem: Option<String>) {
        let queue = self.queues.pop().unwrap_or_default();
        self.gaps
            .extend(problem.map(|why| format!("Some dead letters of `{queue}` were not searched: {why}.")));
        self.found = entry.map(|entry| {
            let mut job = JobReport::default();
            job.queue = queue;
            job.job_type = entry.job_type.clone().unwrap_or_default();
            job.attempt = entry.attempts.unwrap_or(0);
            job.since_ms = entry.dead_ms;
            job.key.clone_from(&entry.order_key);
            job.detail.clone_from(&entry.reason);
            job.errors.clone_from(&entry.earlier_errors);
            job
        });
    }
}
