//! The options and the result of a clear, and the choice of its jobs. No I/O.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use queuey_core::{
    Envelope,
    backend::shell_word,
    store::{SCOPE_METADATA, follow_up_column, group_of},
};
use uuid::Uuid;

use crate::{
    Filter, Gap, Letter, OperationProgress,
    handle::target::Target,
    queue::{ClearPause, cut_off_option},
    time::epoch_ms,
};

/// The options of [`QueueHandle::clear_with`](crate::QueueHandle::clear_with).
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Clear {
    until: Option<SystemTime>,
    pub(super) filter: Filter,
    pub(super) reads_any_size: bool,
    pub(super) progress: OperationProgress,
}

/// The result of a [clear](crate::QueueHandle::clear).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "jobs may have been out of reach"]
pub struct ClearReport {
    /// The cut-off. Jobs that were enqueued later have stayed.
    pub until: SystemTime,
    /// Number of the jobs that are gone. After an outage during the clear, it may lack one batch of up to 256, or
    /// include the redeliveries of running jobs.
    pub removed: u64,
    /// The jobs and places that were out of reach.
    pub gaps: Vec<Gap>,
}

/// The rule for the jobs that a clear removes.
pub(super) struct Choice {
    pub(super) until_ms: u64,
    /// An id from the start of the call. It orders this process's jobs within the millisecond of the cut-off.
    newest_id: Uuid,
    scope: Option<String>,
    filter: Filter,
}

impl Clear {
    /// Creates the options that remove all waiting jobs up to the start of the call.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the cut-off, such as that of an unfinished clear, whose pause this one then takes over. Default: the start of the call.
    pub fn until(self, cut_off: SystemTime) -> Self {
        Clear { until: Some(cut_off), ..self }
    }

    /// Removes only the jobs that match. The others may gain a redelivery, and the clear ends after skipping 100,000. It is
    /// refused for an ordered queue, and for a quorum queue on RabbitMQ 3. Default: all jobs.
    pub fn filter(self, filter: Filter) -> Self {
        Clear { filter, ..self }
    }

    /// Reads delay queues even if the broker may lack the memory for that, and then block all publishers. Default: `false`, which
    /// without the management API leaves out a delay queue with more than 10,000 jobs.
    pub fn any_size(self, reads_any_size: bool) -> Self {
        Clear { reads_any_size, ..self }
    }

    /// Returns the handle that counts the removed jobs. Its `stop` ends the clear after the current batch, and restores the
    /// queue's former state.
    pub fn progress(&self) -> &OperationProgress {
        &self.progress
    }
}

impl ClearReport {
    /// Returns `false` if jobs are probably left that should have been removed. They run once the queue is resumed.
    pub fn is_complete(&self) -> bool {
        self.gaps.iter().all(|gap| !gap.misses_jobs)
    }
}

impl Choice {
    pub(super) fn new(options: &Clear, target: &Target, now_ms: u64) -> Self {
        Choice {
            until_ms: options.until.map_or(now_ms, epoch_ms),
            newest_id: if options.until.is_some() { Uuid::max() } else { Uuid::now_v7() },
            scope: target.scope.clone(),
            filter: options.filter.clone(),
        }
    }

    pub(super) fn until(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.until_ms)
    }

    /// Returns `false` for a job that stays, and for a message that is not a job.
    pub(super) fn removes(&self, letter: &Letter) -> bool {
        let is_chosen = |job| self.is_old(job) && self.is_of_scope(job);
        letter.envelope.as_ref().is_some_and(is_chosen) && self.filter.matches_waiting(letter)
    }

    /// Returns `true` if this clear repeats another one, or removes all jobs that the other has abandoned.
    pub(super) fn finishes(&self, other: &ClearPause, now_ms: u64) -> bool {
        let covers = self.filter.is_empty() && other.until_ms() <= Some(self.until_ms);
        other.until_ms() == Some(self.until_ms) || covers && other.is_abandoned(now_ms)
    }

    /// Returns the step that finishes this clear.
    pub(super) fn advice(&self, target: &Target) -> String {
        let mut command =
            format!("queuey queue clear {}{}", shell_word(target.name()), cut_off_option(self.until_ms));
        if let Some(scope) = &self.scope {
            command += &format!(" --scope {}", shell_word(scope));
        }
        let needs = match (target.tables.is_some(), self.filter.is_empty()) {
            (false, true) => "",
            (true, true) => " with its `--database`",
            (false, false) => " WITH THE SAME FILTERS",
            (true, false) => " with its `--database` and WITH THE SAME FILTERS",
        };
        format!("run `{command}`{needs}")
    }

    fn is_old(&self, job: &Envelope) -> bool {
        // A follow-up has the enqueue time of its group, and the clear itself may have caused it.
        let is_follow_up = group_of(job).is_some_and(|group| follow_up_column(group, job.job_id).is_some());
        let arrived_ms =
            job.due_at_ms.filter(|_| job.replays > 0 || is_follow_up).unwrap_or(job.enqueued_at_ms);
        let is_later_id = job.job_id.get_version_num() == 7 && job.job_id > self.newest_id;
        arrived_ms < self.until_ms || arrived_ms == self.until_ms && !is_later_id
    }

    fn is_of_scope(&self, job: &Envelope) -> bool {
        self.scope.as_ref().zip(job.metadata.get(SCOPE_METADATA)).is_none_or(|(own, other)| own == other)
    }
}
