//! The rules by which the row of a tracked job changes. Pure: the time is an argument.

use queuey_core::{
    AttemptError,
    status::{Fraction, JobState},
    store::push_error,
};
use uuid::Uuid;

/// A time that never comes.
pub(crate) const NEVER: i64 = i64::MAX;

/// Time for which the row of an open job outlasts its due time. A purged job never ends.
const OPEN_RETENTION_MS: i64 = 90 * 86_400_000;

/// Value of `replays` after an end that may not concern every copy of the job. Any start reopens such a row.
const PROVISIONAL: i64 = -1;

/// A row of `queuey_jobs`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct JobRow {
    pub(crate) id: Uuid,
    pub(crate) group: Option<Uuid>,
    /// Empty in a locked row, like `queue` and `answer`, because no rule reads them.
    pub(crate) job_type: String,
    pub(crate) queue: String,
    /// Never `Interrupted` or `Overdue`, which only a reader derives.
    pub(crate) state: JobState,
    /// A list of [`AttemptError`] as JSON, or empty.
    pub(crate) errors: String,
    /// JSON, or empty.
    pub(crate) answer: String,
    /// Number of the newest run.
    pub(crate) run: i64,
    pub(crate) attempt: i64,
    /// Number of replays of the delivery that has last started or ended the job.
    pub(crate) replays: i64,
    /// True if the job's group was cancelled while the job ran.
    pub(crate) is_cancelling: bool,
    /// Due time of a waiting job, or the end of a running job's lease. Zero if unknown.
    pub(crate) due_at: i64,
    pub(crate) progress: Option<Fraction>,
    pub(crate) updated_at: i64,
    pub(crate) expires_at: i64,
}

/// The run that reports a change, with its latest progress.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reporter {
    pub(crate) run: i64,
    pub(crate) progress: Option<Fraction>,
}

/// A request to change a row. A change without a reporter comes from a delivery that started no run.
#[derive(Debug, Clone)]
pub(crate) enum Change {
    /// A producer has enqueued the job. An existing row stays as it is. `delay` is `None` later in a chain.
    Enqueue { delay: Option<i64> },
    /// A delivery asks to run. A redelivery replaces a running job, whose delivery is lost.
    Start { attempt: i64, replays: i64, is_redelivery: bool, lease: i64 },
    /// A run extends its lease, or ends it with zero.
    Renew { by: Reporter, lease: i64 },
    /// The job runs again after `delay`. A retry has the attempt that failed, and its error.
    Wait { by: Option<Reporter>, delay: i64, error: Option<(i64, String)> },
    /// A delivery has a final outcome. `text` is the answer of a success, and otherwise the reason.
    End { by: Option<Reporter>, state: JobState, attempt: i64, replays: i64, text: String },
    /// A job that never started has expired, or has lost the earlier job of its chain.
    Lapse { state: JobState, reason: &'static str },
    /// The job's id or its group was cancelled.
    Cancel { of_group: bool },
}

/// The reply to [`Change::Start`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Admission {
    /// The job runs with this number.
    Run(i64),
    /// Another copy of the job runs.
    Busy,
    /// The job has ended in this state, with this last error.
    Ended(JobState, String),
}

impl JobRow {
    /// Creates the row of a waiting job. `delay` is `None` for a later job of a chain.
    pub(crate) fn waiting(id: Uuid, group: Option<Uuid>, delay: Option<i64>, now: i64) -> Self {
        let due_at = delay.map_or(0, |delay| now.saturating_add(delay));
        let mut row = JobRow { id, group, due_at, updated_at: now, ..JobRow::default() };
        row.set_expiry(now, 0);
        row
    }

    /// Applies a change, unless it is outdated. Returns the reply to a start, and `Busy` for the end of a run that
    /// a newer run has superseded.
    pub(crate) fn apply(&mut self, change: &Change, now: i64, retention: i64) -> Option<Admission> {
        let (before, mut admission) = (self.clone(), None);
        match change {
            &Change::Start { attempt, replays, is_redelivery, lease } => {
                admission = Some(self.admit(replays, is_redelivery, now));
                if let Some(Admission::Run(run)) = admission {
                    (self.state, self.due_at) = (JobState::Running, now + lease);
                    (self.run, self.attempt, self.replays) = (run, attempt, replays);
                }
            }
            Change::Renew { by, lease } if self.state == JobState::Running && self.accept(Some(by), now) => {
                self.due_at = now + lease;
            }
            Change::Wait { by, delay, error } if !self.state.is_final() && self.accept(by.as_ref(), now) => {
                self.wait(now.saturating_add(*delay), by.is_some(), error.as_ref(), now);
            }
            Change::End { by, state: JobState::Succeeded, text, .. } if self.state != JobState::Succeeded => {
                self.accept(by.as_ref(), now);
                (self.state, self.answer) = (JobState::Succeeded, text.clone());
            }
            Change::End { by, state, attempt, replays, text } if self.may_end(by.as_ref(), *replays, now) => {
                // A layer or an overlap may have discarded a duplicate of a job that continues.
                let is_provisional = by.is_none() && *state == JobState::Discarded;
                self.replays = if is_provisional { PROVISIONAL } else { *replays };
                self.state = *state;
                self.add_error(*attempt, text, now);
            }
            Change::End { by: Some(_), .. } if !self.state.is_final() => admission = Some(Admission::Busy),
            Change::Lapse { state, reason } if self.run == 0 && !self.state.is_final() => {
                (self.state, self.replays) = (*state, PROVISIONAL);
                self.add_error(0, reason, now);
            }
            Change::Cancel { of_group } if !self.state.is_final() => self.request_cancel(*of_group, now),
            _ => {}
        }
        if *self != before {
            self.updated_at = now;
            self.set_expiry(now, retention);
        }
        admission
    }

    /// Returns the state that a reader sees.
    pub(crate) fn visible_state(&self, now: i64, overdue_after: i64) -> JobState {
        let is_overdue = self.due_at > 0 && now.saturating_sub(self.due_at) > overdue_after;
        match self.state {
            JobState::Running if self.due_at <= now => JobState::Interrupted,
            JobState::Waiting | JobState::Retrying if is_overdue => JobState::Overdue,
            state => state,
        }
    }

    pub(crate) fn error_list(&self) -> Vec<AttemptError> {
        serde_json::from_str(&self.errors).unwrap_or_default()
    }

    fn admit(&mut self, replays: i64, is_redelivery: bool, now: i64) -> Admission {
        if self.is_cancelling && !self.state.is_final() {
            self.cancel(now);
        }
        if self.state.is_final() && !self.is_reopened_by(replays) {
            let error = self.error_list().pop().map(|error| error.message);
            return Admission::Ended(self.state, error.unwrap_or_default());
        }
        if self.has_lease(now) && !is_redelivery {
            return Admission::Busy;
        }
        self.is_cancelling = false;
        Admission::Run(self.run + 1)
    }

    fn is_reopened_by(&self, replays: i64) -> bool {
        self.state != JobState::Succeeded && replays > self.replays
    }

    fn has_lease(&self, now: i64) -> bool {
        self.state == JobState::Running && self.due_at > now
    }

    /// Takes the progress of the newest run. Returns `false` for an older run, and for no run while one has a lease.
    fn accept(&mut self, by: Option<&Reporter>, now: i64) -> bool {
        let Some(by) = by else { return !self.has_lease(now) };
        if by.run == self.run {
            self.progress = by.progress.or(self.progress);
        }
        by.run == self.run
    }

    fn may_end(&mut self, by: Option<&Reporter>, replays: i64, now: i64) -> bool {
        match by {
            Some(_) => !self.state.is_final() && self.accept(by, now),
            // The lease may be that of a crashed run of this delivery.
            None => !self.state.is_final() || self.is_reopened_by(replays),
        }
    }

    fn wait(&mut self, due_at: i64, has_run: bool, error: Option<&(i64, String)>, now: i64) {
        let keeps_retry = self.state == JobState::Retrying && !has_run;
        self.state = if error.is_some() || keeps_retry { JobState::Retrying } else { JobState::Waiting };
        self.due_at = due_at;
        if let Some((attempt, error)) = error {
            self.add_error(*attempt, error, now);
        }
        if self.is_cancelling {
            self.cancel(now);
        }
    }

    fn request_cancel(&mut self, of_group: bool, now: i64) {
        if self.has_lease(now) {
            self.is_cancelling |= of_group;
        // A replay may have overridden the cancellation of the id.
        } else if of_group || self.replays == 0 {
            self.cancel(now);
        }
    }

    fn cancel(&mut self, now: i64) {
        self.state = JobState::Cancelled;
        self.add_error(self.attempt, "the job was cancelled", now);
    }

    fn add_error(&mut self, attempt: i64, text: &str, now: i64) {
        let mut errors = self.error_list();
        push_error(&mut errors, attempt.try_into().unwrap_or(0), now.try_into().unwrap_or(0), text);
        self.errors = serde_json::to_string(&errors).unwrap_or_default();
    }

    fn set_expiry(&mut self, now: i64, retention: i64) {
        let open_until = self.due_at.max(now).saturating_add(OPEN_RETENTION_MS);
        if self.group.is_some() {
            self.expires_at = NEVER;
        } else if self.state.is_final() {
            self.expires_at = now + retention;
        // The column has an index, so most changes should leave it alone.
        } else if self.expires_at < open_until - OPEN_RETENTION_MS / 2 {
            self.expires_at = open_until;
        }
    }
}

#[cfg(test)]
mod tests;
