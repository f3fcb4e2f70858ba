//! The options and the result of a clear, and the choice of its jobs. No I/O.

use std::{
    fmt,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use queuey_core::{
    BoxError, BoxFuture, Envelope,
    store::{SCOPE_METADATA, follow_up_column, group_of},
};
use uuid::Uuid;

use crate::{
    Filter, Gap, Letter, OperationProgress, handle::target::Target, queue::ClearRecord, time::epoch_ms,
};

/// The options of [`QueueHandle::clear_with`](crate::QueueHandle::clear_with).
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Clear {
    until: Option<SystemTime>,
    /// True if `until` names an unfinished clear, whose record has the filter.
    pub(super) finishes: bool,
    filter: Filter,
    pub(super) reads_any_size: bool,
    pub(super) progress: OperationProgress,
    pub(super) callback: Option<Callback>,
}

/// The function of [`Clear::before_remove`].
#[derive(Clone)]
pub(super) struct Callback(pub(super) Arc<dyn Fn(Vec<Envelope>) -> CallbackFuture + Send + Sync>);

type CallbackFuture = BoxFuture<'static, Result<(), BoxError>>;

impl fmt::Debug for Callback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Callback")
    }
}

/// The result of a [clear](crate::QueueHandle::clear).
///
/// Notes leave the clear complete. One says that hold queues are left out without the management API.
/// On a classic queue, that gap makes the clear incomplete.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "jobs may have been out of reach"]
pub struct ClearReport {
    /// The cut-off. Jobs that were enqueued later have stayed.
    pub until: SystemTime,
    /// Number of the jobs that are gone. After an outage during the clear, it may lack one batch of up to 256, or
    /// include the redeliveries of running jobs.
    pub removed: u64,
    /// Number of the removed jobs that had a key with `until_started`. Enqueue them again if you need the run that such a key
    /// promises, because an enqueue that has returned `Exists` during the clear relies on one of them.
    pub until_started: u64,
    /// The jobs and places that were out of reach, and notes on what the clear couldn't check.
    pub gaps: Vec<Gap>,
}

/// The rule for the jobs that a clear removes.
pub(super) struct Choice {
    pub(super) record: ClearRecord,
}

impl Clear {
    /// Creates the options that remove all waiting jobs up to the start of the call.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates the options that finish the unfinished clear with this cut-off. They use that clear's stored filter and scope, and
    /// leave out the database if it had none. The call is refused if the queue has no such clear, or if you add a filter.
    pub fn finish(cut_off: SystemTime) -> Self {
        Clear { until: Some(cut_off), finishes: true, ..Self::default() }
    }

    /// Sets the cut-off. With the cut-off and the filter of an unfinished clear, this one takes over its pause. Default: the start
    /// of the call.
    ///
    /// While a clear is unfinished, one with another filter or scope is refused. After four minutes, one with the same filter may
    /// have a later cut-off.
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

    /// Calls `callback` with each batch of up to 256 jobs, so that you can close your own rows. A clear calls no hook of a worker.
    ///
    /// The call comes just before the batch is removed, so a crash skips no job, but a job can be passed twice. If the call fails,
    /// the batch stays, and the clear ends incomplete.
    pub fn before_remove<F>(self, callback: impl Fn(Vec<Envelope>) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), BoxError>> + Send + 'static,
    {
        Clear { callback: Some(Callback(Arc::new(move |jobs| Box::pin(callback(jobs))))), ..self }
    }

    /// Returns the handle that counts the removed jobs. Its `stop` ends the clear after the current batch, and restores the
    /// queue's former state.
    pub fn progress(&self) -> &OperationProgress {
        &self.progress
    }
}

impl ClearReport {
    pub(super) fn new(until: SystemTime, removed: u64, until_started: u64, mut gaps: Vec<Gap>) -> Self {
        if until_started > 0 {
            let text = format!(
                "some removed jobs had an `until_started` key, on which an enqueue during the clear may have relied; enqueue them \
                 again if you need a run after each change (jobs: {until_started})"
            );
            gaps.push(Gap { text, misses_jobs: false });
        }
        ClearReport { until, removed, until_started, gaps }
    }

    /// Returns `false` if jobs are probably left that should have been removed. They run once the queue is resumed.
    pub fn is_complete(&self) -> bool {
        self.gaps.iter().all(|gap| !gap.misses_jobs)
    }
}

impl Choice {
    pub(super) fn new(options: &Clear, target: &Target, now_ms: u64) -> Self {
        let record = ClearRecord {
            until_ms: options.until.map_or(now_ms, epoch_ms),
            newest_id: if options.until.is_some() { Uuid::max() } else { Uuid::now_v7() },
            scope: target.scope.clone(),
            filter: options.filter.clone(),
            has_database: target.tables.is_some(),
        };
        Choice { record }
    }

    pub(super) fn until(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.record.until_ms)
    }

    /// Returns `false` for a job that stays, and for a message that is not a job.
    pub(super) fn removes(&self, letter: &Letter) -> bool {
        let is_chosen = |job| self.is_old(job) && self.is_of_scope(job);
        letter.envelope.as_ref().is_some_and(is_chosen) && self.record.filter.matches_waiting(letter)
    }

    fn is_old(&self, job: &Envelope) -> bool {
        // A follow-up has the enqueue time of its group, and the clear itself may have caused it.
        let is_follow_up = group_of(job).is_some_and(|group| follow_up_column(group, job.job_id).is_some());
        let arrived_ms =
            job.due_at_ms.filter(|_| job.replays > 0 || is_follow_up).unwrap_or(job.enqueued_at_ms);
        let is_later_id = job.job_id.get_version_num() == 7 && job.job_id > self.record.newest_id;
        arrived_ms < self.record.until_ms || arrived_ms == self.record.until_ms && !is_later_id
    }

    fn is_of_scope(&self, job: &Envelope) -> bool {
        self.record
            .scope
            .as_ref()
            .zip(job.metadata.get(SCOPE_METADATA))
            .is_none_or(|(own, other)| own == other)
    }
}
