//! The rules by which the row of a tracked job changes. Pure: the time is an argument.

mod change;

use queuey_core::{
    AttemptError,
    status::{Fraction, JobState},
    store::push_error,
};
use uuid::Uuid;

pub(crate) use self::change::{Admission, CHAIN_ENDED, Cause, Change, NewestCopy, Reporter, RunKey};
use crate::{db::json::to_ascii, outbox::held::KeyId};

/// A time that never comes.
pub(crate) const NEVER: i64 = i64::MAX;

/// Time for which the row of an open job outlasts its due time. A purged job never ends.
pub(super) const OPEN_RETENTION_MS: i64 = 90 * 86_400_000;

/// Value of `replays` after an end that may not concern every copy of the job. Any start reopens such a row.
pub(crate) const PROVISIONAL: i64 = -1;

/// Value of `replays` of a waived member, which no replay reopens.
const WAIVED: i64 = i64::MAX;

/// Value of `due_at` while an earlier job of the chain is a dead letter.
pub(super) const BLOCKED: i64 = -1;

/// A row of `queuey_jobs`. A locked row lacks `job_id`, `tags`, `answer`, `successor` and `enqueued_at`, because no
/// rule reads them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct JobRow {
    pub(crate) id: Uuid,
    /// `None` if `id` is the job's id and starts with the time of the enqueue.
    pub(crate) job_id: Option<Uuid>,
    pub(crate) group: Option<Uuid>,
    /// See [`owner_column`](super::identity::owner_column).
    pub(crate) owner: String,
    /// A list as JSON, or empty.
    pub(crate) tags: String,
    pub(crate) job_type: String,
    pub(crate) queue: String,
    /// The key of a job with a concurrency.
    pub(crate) limit: Option<KeyId>,
    /// Never `Interrupted`, `Overdue`, `Blocked` or `Held`, which only a reader derives.
    pub(crate) state: JobState,
    /// A list of [`AttemptError`] as JSON, or empty.
    pub(crate) errors: String,
    /// JSON, or empty.
    pub(crate) answer: String,
    /// The changed next job of a succeeded job of a chain as JSON, or `null`. Empty if that is unknown.
    pub(crate) successor: String,
    /// Number of the newest run.
    pub(crate) run: i64,
    /// Zero until the first start of the newest copy.
    pub(crate) attempt: i64,
    /// Number of replays of the delivery that has last started or ended the job.
    pub(crate) replays: i64,
    /// True if the job's group is known to be cancelled.
    pub(crate) is_cancelling: bool,
    /// Due time of a waiting job, or the end of a running job's lease. Zero if unknown. A cancelled job keeps the
    /// value until its delivery is settled.
    pub(crate) due_at: i64,
    pub(crate) progress: Option<Fraction>,
    pub(crate) enqueued_at: i64,
    /// Zero before the first start.
    pub(crate) started_at: i64,
    pub(crate) updated_at: i64,
    pub(crate) expires_at: i64,
}

impl JobRow {
    /// Creates the row of a waiting job. `delay` is `None` for a later job of a chain.
    pub(crate) fn waiting(id: Uuid, group: Option<Uuid>, delay: Option<i64>, now: i64) -> Self {
        let due_at = delay.map_or(0, |delay| now.saturating_add(delay));
        let mut row = JobRow { id, group, due_at, enqueued_at: now, updated_at: now, ..JobRow::default() };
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
                if let Some(Admission::Run((_, run))) = admission {
                    (self.state, self.due_at, self.started_at) = (JobState::Running, now + lease, now);
                    (self.run, self.attempt, self.replays) = (run, attempt, replays);
                }
            }
            Change::Yield { .. } if self.has_lease(now) => admission = Some(Admission::Busy),
            &Change::Yield { replays, trip_ms } => {
                let is_retry = self.state == JobState::Retrying;
                self.state = if is_retry { JobState::Retrying } else { JobState::Waiting };
                (self.replays, self.due_at, admission) = (replays, now, Some(Admission::Full { trip_ms }));
            }
            Change::Renew { by, lease } if self.state == JobState::Running && self.accept(Some(by), now) => {
                self.due_at = now + lease;
            }
            Change::Wait { by, delay, error } if !self.state.is_final() && self.accept(by.as_ref(), now) => {
                self.wait(now.saturating_add(*delay), by.is_some(), error.as_ref(), now);
            }
            Change::Leave { by, has_run, newest }
                if !self.state.is_final() && self.accept(by.as_ref(), now) =>
            {
                self.leave(*has_run, *newest);
            }
            Change::Succeed { by, answer, successor } if self.state != JobState::Succeeded => {
                self.accept(by.as_ref(), now);
                (self.state, self.answer, self.successor) =
                    (JobState::Succeeded, answer.clone(), successor.clone());
            }
            &Change::End { state: JobState::Cancelled, replays, is_provisional, .. }
                if self.state == JobState::Cancelled =>
            {
                (self.due_at, self.replays) =
                    (0, self.replays.max(if is_provisional { PROVISIONAL } else { replays }));
            }
            &Change::End { by: None, is_redelivery, state, .. }
                if self.is_taken(is_redelivery, state == JobState::Cancelled, now) =>
            {
                admission = Some(Admission::Busy);
            }
            Change::End { by, state, attempt, replays, reason, is_provisional, .. }
                if self.may_end(by.as_ref(), *replays, now) =>
            {
                // A layer or an overlap may have discarded a duplicate of a job that continues.
                let is_provisional = *is_provisional || by.is_none() && *state == JobState::Discarded;
                self.replays = if is_provisional { PROVISIONAL } else { *replays };
                (self.state, self.due_at) = (*state, 0);
                self.add_error(*attempt, reason, now);
            }
            Change::End { by: Some(_), .. } if !self.state.is_final() => {
                admission = Some(Admission::Busy);
            }
            Change::Lapse { .. } | Change::ExpireChain | Change::Remove
                if self.state == JobState::Cancelled =>
            {
                self.due_at = 0;
            }
            Change::Lapse { state, reason } if self.attempt == 0 && !self.state.is_final() => {
                self.lapse(*state, reason, now);
            }
            Change::Lapse { .. } if self.run > 0 => admission = Some(Admission::Started),
            Change::ExpireChain if self.run > 0 || self.due_at > 0 => admission = Some(Admission::Started),
            Change::ExpireChain if !self.state.is_final() => {
                self.lapse(JobState::Cancelled, CHAIN_ENDED, now);
            }
            // Only a held job returns to the outbox after a run. Any other such row is a duplicate.
            Change::Remove
                if !self.state.is_final()
                    && !self.has_lease(now)
                    && (self.run == 0 || self.limit.is_some()) =>
            {
                self.lapse(JobState::Cancelled, "an operator has deleted its outbox row", now);
            }
            Change::Postpone { due_at } if self.state == JobState::Waiting && self.run == 0 => {
                self.due_at = self.due_at.max(*due_at);
            }
            Change::Block { is_blocked } if self.state == JobState::Waiting && self.due_at <= 0 => {
                self.due_at = if *is_blocked { BLOCKED } else { 0 };
            }
            &Change::Cancel(cause, at_ms) if !self.state.is_final() => self.request_cancel(cause, at_ms, now),
            Change::Waive if self.may_be_waived(now) => {
                (self.state, self.replays) = (JobState::Discarded, WAIVED);
                self.add_error(self.attempt, "the job was waived", now);
                admission = Some(Admission::Waived);
            }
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
            JobState::Waiting if self.due_at == BLOCKED => JobState::Blocked,
            JobState::Waiting | JobState::Retrying if is_overdue => JobState::Overdue,
            state => state,
        }
    }

    pub(crate) fn is_run_by(&self, by: &Reporter) -> bool {
        self.state == JobState::Running && self.run == by.run
    }

    pub(crate) fn error_list(&self) -> Vec<AttemptError> {
        serde_json::from_str(&self.errors).unwrap_or_default()
    }

    /// Returns `true` for the row of a job outside a group with which nothing has happened.
    pub(crate) fn is_untouched(&self) -> bool {
        self.state == JobState::Waiting && self.run == 0 && self.group.is_none()
    }

    /// Returns `true` for a job outside a group whose cancellation spares a later job with its id.
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.state == JobState::Cancelled
            && self.replays == PROVISIONAL
            && self.group.is_none()
            && !self.is_cancelling
    }

    /// Returns `true` if a further enqueue of the id would share this row.
    pub(crate) fn is_shared_by_copies(&self) -> bool {
        !self.state.is_final() && self.group.is_none()
    }

    /// Returns `true` if no run has started since that enqueue.
    pub(crate) fn precedes(&self, newest: NewestCopy) -> bool {
        self.started_at <= newest.enqueued_at
    }

    /// Returns `true` if no further enqueue of the id would run.
    pub(crate) fn has_ended_for_good(&self) -> bool {
        self.state.is_final() && !self.is_reopened_by(0)
    }

    pub(crate) fn is_waived(&self) -> bool {
        self.replays == WAIVED
    }

    /// Returns `true` if the change depends on whether the member's group is cancelled. The cancellation of a group
    /// visits only its open members.
    pub(crate) fn needs_its_group(&self, change: &Change) -> bool {
        let has_failed = self.state.is_final() && self.state != JobState::Succeeded && !self.is_cancelling;
        has_failed && matches!(change, Change::Start { .. } | Change::Waive)
    }

    /// Returns `true` if a message of a job that must not run may still arrive, or be replayed.
    pub(crate) fn is_unsettled(&self) -> bool {
        self.state == JobState::Dead || (self.state == JobState::Cancelled && self.due_at > 0)
    }

    fn admit(&mut self, replays: i64, is_redelivery: bool, now: i64) -> Admission {
        if self.is_taken(is_redelivery, self.is_cancelling, now) {
            return Admission::Busy;
        }
        let is_open = !self.state.is_final() || self.is_reopened_by(replays);
        if self.is_cancelling && is_open && self.state != JobState::Cancelled {
            self.cancel(now);
        }
        if self.state == JobState::Cancelled && (self.is_cancelling || !is_open) {
            self.due_at = 0;
            return Admission::Cancelled { is_of_group: self.is_cancelling && self.group.is_some() };
        }
        match self.state {
            JobState::Succeeded => Admission::Succeeded((self.id, self.run)),
            state if !is_open => Admission::Ended(
                state,
                self.error_list().pop().map(|error| error.message).unwrap_or_default(),
            ),
            _ => Admission::Run((self.id, self.run + 1)),
        }
    }

    /// Returns `true` if a delivery must leave the job to the run that has the lease. A redelivery may be that of another
    /// copy, so it cancels no running member, whose group would end before it.
    fn is_taken(&self, is_redelivery: bool, cancels: bool, now: i64) -> bool {
        self.has_lease(now) && (!is_redelivery || cancels && self.group.is_some())
    }

    fn may_be_waived(&self, now: i64) -> bool {
        let is_complete = matches!(self.state, JobState::Succeeded | JobState::Discarded);
        self.group.is_some() && !is_complete && !self.is_cancelling && !self.has_lease(now)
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

    fn leave(&mut self, has_run: bool, newest: NewestCopy) {
        if has_run || self.precedes(newest) && self.due_at > 0 {
            (self.state, self.attempt, self.replays, self.progress, self.due_at) =
                (JobState::Waiting, 0, 0, None, newest.due_at);
        }
    }

    fn request_cancel(&mut self, cause: Cause, at_ms: u64, now: i64) {
        self.is_cancelling |= cause == Cause::Group;
        // A replay overrides the earlier cancellations of an id or a tag. Clocks differ, so its delivery decides.
        let is_replay = self.replays != 0 && cause != Cause::Group;
        if !self.has_lease(now) && (!is_replay || at_ms > self.updated_at.unsigned_abs()) {
            self.cancel(now);
            self.replays =
                if is_replay || matches!(cause, Cause::Tag { .. }) { PROVISIONAL } else { self.replays };
        }
    }

    fn lapse(&mut self, state: JobState, reason: &str, now: i64) {
        (self.state, self.replays, self.due_at) = (state, PROVISIONAL, 0);
        self.add_error(self.attempt, reason, now);
    }

    fn cancel(&mut self, now: i64) {
        self.state = JobState::Cancelled;
        self.add_error(self.attempt, "the job was cancelled", now);
    }

    fn add_error(&mut self, attempt: i64, text: &str, now: i64) {
        let mut errors = self.error_list();
        push_error(&mut errors, attempt.try_into().unwrap_or(0), now.try_into().unwrap_or(0), text);
        self.errors = to_ascii(serde_json::to_string(&errors).unwrap_or_default());
    }

    fn set_expiry(&mut self, now: i64, retention: i64) {
        let open_until = self.due_at.max(now).saturating_add(OPEN_RETENTION_MS);
        let may_be_held = self.limit.is_some() && self.state == JobState::Cancelled;
        if self.group.is_some() {
            self.expires_at = NEVER;
        } else if self.is_unsettled() && (self.is_cancelling || may_be_held) {
            self.expires_at = open_until;
        } else if self.state.is_final() {
            let is_due_later = self.state == JobState::Cancelled && self.due_at > now;
            self.expires_at = if is_due_later { self.due_at } else { now }.saturating_add(retention);
        // The column has an index, so most changes should leave it alone.
        } else if self.expires_at < open_until - OPEN_RETENTION_MS / 2 {
            self.expires_at = open_until;
        }
    }
}

#[cfg(test)]
mod tests;
