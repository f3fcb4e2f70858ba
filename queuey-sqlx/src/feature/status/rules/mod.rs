//! The rules by which the row of a tracked job changes. Pure: the time is a field.

use queuey_core::{
    status::JobState,
    store::{push_error, sql_millis as millis},
};
use uuid::Uuid;

use crate::{
    feature::status::{
        change::{CHAIN_ENDED, Cause, Change, Ending, Reporter, Start},
        verdict::{EndVerdict, StartVerdict, Verdict},
    },
    table::{
        cursors::RunId,
        jobs::job_row::{JobRow, Replays, Success, Timing},
        tags::NewestCopy,
        time::{NEVER, REPLAY_WINDOW, signed, unsigned},
    },
};

/// Time for which the row of an open job outlasts its due time. A purged job never ends.
pub(crate) const OPEN_RETENTION_MS: i64 = 90 * 86_400_000;

impl JobRow {
    /// Creates the row of a waiting job. `delay` is `None` for a later job of a chain.
    pub(crate) fn waiting(id: Uuid, group: Option<Uuid>, delay: Option<i64>, now: i64) -> Self {
        let timing = delay.map_or(Timing::None, |delay| Timing::Due(now.saturating_add(delay)));
        let mut row =
            JobRow { id, group, timing, enqueued_at: now, updated_at: now, now, ..JobRow::default() };
        row.set_expiry(0);
        row
    }

    /// Applies a change, unless it is outdated. Returns a verdict if the sender depends on one.
    pub(crate) fn apply(&mut self, change: &Change, retention: i64) -> Option<Verdict> {
        let before = self.clone();
        let verdict = self.change(change);
        if *self != before {
            self.updated_at = self.now;
            self.set_expiry(retention);
        }
        verdict
    }

    /// Returns the state that a reader sees.
    pub(crate) fn visible_state(&self, overdue_after: i64) -> JobState {
        match (self.state, self.timing) {
            (JobState::Running, _) if !self.has_lease() => JobState::Interrupted,
            (JobState::Waiting, Timing::Blocked) => JobState::Blocked,
            (JobState::Waiting | JobState::Retrying, Timing::Due(at))
                if self.now.saturating_sub(at) > overdue_after =>
            {
                JobState::Overdue
            }
            (state, _) => state,
        }
    }

    pub(crate) fn is_run_by(&self, by: &Reporter) -> bool {
        self.state == JobState::Running && self.run == by.run
    }

    /// Returns `true` for the row of a job outside a group with which nothing has happened.
    pub(crate) fn is_untouched(&self) -> bool {
        self.state == JobState::Waiting && self.run == 0 && self.group.is_none()
    }

    /// Returns `true` for a job outside a group whose end spares a later job with its id. A dead job does so after its retention.
    pub(crate) fn is_withdrawn(&self) -> bool {
        matches!(self.state, JobState::Cancelled | JobState::Dead)
            && self.replays == Replays::Provisional
            && self.group.is_none()
            && !self.is_cancelling
    }

    /// Returns `true` if a further enqueue of the id would share this row.
    pub(crate) fn is_shared_by_copies(&self) -> bool {
        !self.state.is_final() && self.group.is_none()
    }

    /// Returns `true` if no run has started since that enqueue.
    pub(crate) fn precedes(&self, newest: NewestCopy) -> bool {
        self.started_at <= Some(newest.enqueued_at)
    }

    /// Returns `true` if no further enqueue of the id would run.
    pub(crate) fn has_ended_for_good(&self) -> bool {
        !self.is_open_to(0)
    }

    /// Returns the time until which an expired row stays if it has a cursor. `None` if no replay can need that cursor any more.
    pub(crate) fn end_of_replays(&self) -> Option<i64> {
        let may_continue = (self.state == JobState::Dead || !self.state.is_final()) && !self.is_cancelling;
        let last_expected = self.updated_at.max(self.timing.time().unwrap_or(0));
        let end = last_expected.saturating_add(millis(REPLAY_WINDOW));
        (may_continue && end > self.now).then_some(end)
    }

    pub(crate) fn is_waived(&self) -> bool {
        self.replays == Replays::Waived
    }

    /// Returns `true` if the change depends on whether the member's group is cancelled. The cancellation of a group
    /// visits only its open members.
    pub(crate) fn needs_its_group(&self, change: &Change) -> bool {
        let has_failed = self.state.is_final() && self.state != JobState::Succeeded && !self.is_cancelling;
        has_failed && matches!(change, Change::Start(_) | Change::Waive)
    }

    /// Returns `true` if a message of a job that must not run may still arrive, or be replayed.
    pub(crate) fn is_unsettled(&self) -> bool {
        self.state == JobState::Dead
            || (self.state == JobState::Cancelled && matches!(self.timing, Timing::Unsettled(_)))
    }

    fn change(&mut self, change: &Change) -> Option<Verdict> {
        let is_waiting = self.state == JobState::Waiting;
        match change {
            Change::Start(start) => return Some(Verdict::Start(self.start(start))),
            Change::Yield { replays, trip_ms } => {
                return Some(Verdict::Start(self.yield_place(*replays, *trip_ms)));
            }
            Change::Renew { by, .. } if by.run != self.run => return Some(Verdict::Displaced),
            Change::Renew { by, lease } => self.renew(by, *lease),
            Change::Wait { by, delay, error, reason } => {
                self.wait(by.as_ref(), *delay, error.as_ref(), reason.as_deref());
                return (by.is_some() && self.listens_to(by.as_ref())).then_some(Verdict::Waits);
            }
            Change::Hasten { ago } => self.hasten(*ago),
            Change::Leave { by, has_run, newest } => self.leave(by.as_ref(), *has_run, *newest),
            Change::Succeed { by, success } => self.succeed(by.as_ref(), success),
            Change::End(ending) => return self.end(ending).map(Verdict::End),
            Change::Lapse { .. } | Change::ExpireChain | Change::Remove
                if self.state == JobState::Cancelled =>
            {
                self.timing = Timing::None;
            }
            Change::Lapse { state, reason } => return self.lapse(*state, reason).map(Verdict::End),
            Change::ExpireChain => return self.expire_with_chain().map(Verdict::End),
            Change::Remove => self.remove(),
            Change::Postpone { due_at }
                if is_waiting && self.run == 0 && self.timing.time() < Some(*due_at) =>
            {
                self.timing = Timing::Due(*due_at);
            }
            Change::Block { is_blocked } if is_waiting && self.timing.time().is_none() => {
                self.timing = if *is_blocked { Timing::Blocked } else { Timing::None };
            }
            Change::Cancel(cause, at_ms) => self.request_cancel(*cause, *at_ms),
            Change::Waive => return self.waive(),
            Change::Enqueue { .. } | Change::Hold(_) | Change::Postpone { .. } | Change::Block { .. } => {}
        }
        None
    }

    fn start(&mut self, start: &Start) -> StartVerdict {
        let is_excluded = start.exclusion.is_some_and(|exclusion| self.now - self.updated_at < exclusion);
        if self.is_taken(start.is_redelivery && !is_excluded, self.is_cancelling) {
            return StartVerdict::Busy;
        }
        // An import counts the replays from its file, so only its mark tells it from a duplicate.
        let is_new_import = self.state == JobState::Dead
            && self.newest_import.is_some()
            && start.imported_at > self.newest_import;
        let is_open = self.is_open_to(start.replays) || is_new_import;
        if self.is_cancelling && is_open && self.state != JobState::Cancelled {
            self.cancel();
        }
        match self.state {
            JobState::Cancelled if self.is_cancelling || !is_open => {
                self.timing = Timing::None;
                StartVerdict::Cancelled { is_of_group: self.is_cancelling && self.group.is_some() }
            }
            JobState::Succeeded => StartVerdict::Succeeded(RunId { row: self.id, number: self.run }),
            state if !is_open => StartVerdict::Ended(
                state,
                self.errors.last().map(|error| error.message.clone()).unwrap_or_default(),
            ),
            _ => {
                self.state = JobState::Running;
                self.timing = Timing::LeaseEnd(self.now + start.lease);
                self.started_at = Some(self.now);
                self.run += 1;
                // The worker has yet to read the cancellation, which the senders of signals must go on seeing.
                if start.replays == 0 && Some(start.enqueued_at) <= self.cancelled_up_to {
                    self.cancelled_run = Some(self.run);
                }
                self.attempt = start.attempt;
                self.replays = Replays::Count(start.replays);
                StartVerdict::Run(RunId { row: self.id, number: self.run })
            }
        }
    }

    fn yield_place(&mut self, replays: i64, trip_ms: Option<i64>) -> StartVerdict {
        if self.has_lease() {
            return StartVerdict::Busy;
        }
        if self.state != JobState::Retrying {
            self.state = JobState::Waiting;
        }
        self.replays = Replays::Count(replays);
        self.timing = Timing::Due(self.now);
        StartVerdict::Full { trip_ms }
    }

    fn renew(&mut self, by: &Reporter, lease: i64) {
        if self.is_run_by(by) {
            self.take_progress(Some(by));
            self.timing = Timing::LeaseEnd(self.now + lease);
        }
    }

    fn wait(
        &mut self,
        by: Option<&Reporter>,
        delay: i64,
        error: Option<&(i64, String)>,
        reason: Option<&str>,
    ) {
        if !self.listens_to(by) {
            return;
        }
        self.take_progress(by);
        let keeps_retry = self.state == JobState::Retrying && by.is_none();
        self.state = if error.is_some() || keeps_retry { JobState::Retrying } else { JobState::Waiting };
        self.timing = Timing::Due(self.now.saturating_add(delay));
        self.wait_reason = reason.filter(|reason| !reason.is_empty()).map(str::to_owned);
        if let Some((attempt, error)) = error {
            self.add_error(*attempt, error);
        }
        if self.is_cancelling {
            self.cancel();
        }
    }

    fn hasten(&mut self, ago: i64) {
        let is_waiting = matches!(self.state, JobState::Waiting | JobState::Retrying);
        if is_waiting && self.updated_at <= self.now - ago && self.timing.time() > Some(self.now) {
            self.timing = Timing::Due(self.now);
        }
    }

    fn leave(&mut self, by: Option<&Reporter>, has_run: bool, newest: NewestCopy) {
        if !self.listens_to(by) {
            return;
        }
        self.take_progress(by);
        if has_run || self.precedes(newest) && self.timing.time().is_some() {
            self.state = JobState::Waiting;
            self.attempt = 0;
            self.replays = Replays::Count(0);
            self.progress = None;
            self.timing = Timing::Due(newest.due_at);
        }
    }

    fn succeed(&mut self, by: Option<&Reporter>, success: &Success) {
        if self.state != JobState::Succeeded {
            self.take_progress(by);
            self.state = JobState::Succeeded;
            self.success = success.clone();
        }
    }

    /// Returns `Superseded` if another run has the job.
    fn end(&mut self, ending: &Ending) -> Option<EndVerdict> {
        let cancels = ending.state == JobState::Cancelled;
        // A layer or an overlap may have discarded a duplicate of a job that continues.
        let is_provisional =
            ending.is_provisional || ending.by.is_none() && ending.state == JobState::Discarded;
        let replays = if is_provisional { Replays::Provisional } else { Replays::Count(ending.replays) };
        if cancels && self.state == JobState::Cancelled {
            self.timing = Timing::None;
            self.replays = self.replays.max(replays);
            return None;
        }
        match ending.by {
            // The lease may be that of a crashed run of this delivery.
            None if self.is_taken(ending.is_redelivery, cancels) => return Some(EndVerdict::Superseded),
            None if !self.is_open_to(ending.replays) => return None,
            Some(_) if self.state.is_final() => return None,
            Some(by) if by.run != self.run => return Some(EndVerdict::Superseded),
            _ => {}
        }
        self.take_progress(ending.by.as_ref());
        if cancels {
            self.note_cancelled_message(ending.enqueued_at);
        }
        self.state = ending.state;
        self.replays = replays;
        self.timing = Timing::None;
        self.add_error(ending.attempt, &ending.reason);
        if ending.replays > 0 {
            self.newest_import = self.newest_import.max(ending.imported_at.or(Some(0)));
        }
        None
    }

    fn lapse(&mut self, state: JobState, reason: &str) -> Option<EndVerdict> {
        if self.attempt > 0 || self.state.is_final() {
            return (self.run > 0).then_some(EndVerdict::Started);
        }
        self.end_provisionally(state, reason);
        None
    }

    fn expire_with_chain(&mut self) -> Option<EndVerdict> {
        if self.run > 0 || self.timing.time().is_some() {
            return Some(EndVerdict::Started);
        }
        if !self.state.is_final() {
            self.end_provisionally(JobState::Cancelled, CHAIN_ENDED);
        }
        None
    }

    fn remove(&mut self) {
        // Only a held job returns to the outbox after a run. Any other such row is a duplicate.
        if self.listens_to(None) && (self.run == 0 || self.limit.is_some()) {
            self.end_provisionally(JobState::Cancelled, "an operator has deleted its outbox row");
        }
    }

    fn request_cancel(&mut self, cause: Cause, at_ms: u64) {
        if self.state.is_final() {
            return;
        }
        self.is_cancelling |= cause == Cause::Group;
        // A replay overrides the earlier cancellations of an id or a tag. Clocks differ, so its delivery decides.
        let is_replay = self.replays != Replays::Count(0) && cause != Cause::Group;
        if is_replay && signed(at_ms) <= self.updated_at {
            return;
        }
        let newest =
            if let Cause::Tag { enqueued_at_ms } = cause { enqueued_at_ms.min(at_ms) } else { at_ms };
        self.note_cancelled_message(signed(newest));
        if self.has_lease() {
            // The worker ends the job. The senders of signals must know that before, and also if that worker has crashed.
            self.cancelled_run = self.takes_signals.then_some(self.run);
            return;
        }
        self.cancel();
        if is_replay || matches!(cause, Cause::Tag { .. }) {
            self.replays = Replays::Provisional;
        }
    }

    /// Records that the message of this enqueue is cancelled, and so is each duplicate of it.
    fn note_cancelled_message(&mut self, enqueued_at: i64) {
        if self.takes_signals {
            self.cancelled_up_to = self.cancelled_up_to.max(Some(enqueued_at));
        }
    }

    fn waive(&mut self) -> Option<Verdict> {
        let is_complete = matches!(self.state, JobState::Succeeded | JobState::Discarded);
        if self.group.is_none() || is_complete || self.is_cancelling || self.has_lease() {
            return None;
        }
        self.state = JobState::Discarded;
        self.replays = Replays::Waived;
        self.add_error(self.attempt, "the job was waived");
        Some(Verdict::Waived)
    }

    /// Returns `true` if a delivery must leave the job to the run that has the lease. A redelivery may be that of another
    /// copy, so it cancels no running member, whose group would end before it.
    fn is_taken(&self, replaces_run: bool, cancels: bool) -> bool {
        self.has_lease() && (!replaces_run || cancels && self.group.is_some())
    }

    /// Returns `true` if the job has yet to end, or if a delivery with this number of replays reopens it.
    fn is_open_to(&self, replays: i64) -> bool {
        !self.state.is_final() || self.state != JobState::Succeeded && Replays::Count(replays) > self.replays
    }

    fn has_lease(&self) -> bool {
        self.state == JobState::Running && self.timing.time() > Some(self.now)
    }

    /// Returns `false` for an ended job, for an older run, and for no run while one has a lease.
    fn listens_to(&self, by: Option<&Reporter>) -> bool {
        !self.state.is_final() && by.map_or(!self.has_lease(), |by| by.run == self.run)
    }

    fn take_progress(&mut self, by: Option<&Reporter>) {
        if let Some(by) = by
            && by.run == self.run
        {
            self.progress = by.progress.or(self.progress);
        }
    }

    fn end_provisionally(&mut self, state: JobState, reason: &str) {
        self.state = state;
        self.replays = Replays::Provisional;
        self.timing = Timing::None;
        self.add_error(self.attempt, reason);
    }

    fn cancel(&mut self) {
        self.state = JobState::Cancelled;
        if let Some(time) = self.timing.time() {
            self.timing = Timing::Unsettled(time);
        }
        self.add_error(self.attempt, "the job was cancelled");
    }

    fn add_error(&mut self, attempt: i64, text: &str) {
        push_error(&mut self.errors, attempt.try_into().unwrap_or(0), unsigned(self.now), text);
    }

    fn set_expiry(&mut self, retention: i64) {
        let expected_at = self.timing.time().map_or(self.now, |time| time.max(self.now));
        let open_until = expected_at.saturating_add(OPEN_RETENTION_MS);
        let may_be_held = self.limit.is_some() && self.state == JobState::Cancelled;
        if self.group.is_some() {
            self.expires_at = NEVER;
        } else if self.is_unsettled() && (self.is_cancelling || may_be_held) {
            self.expires_at = open_until;
        } else if self.state == JobState::Cancelled {
            self.expires_at = expected_at.saturating_add(retention);
        } else if self.state.is_final() {
            self.expires_at = self.now.saturating_add(retention);
        } else if self.expires_at < open_until - OPEN_RETENTION_MS / 2 {
            // The column has an index, so most changes should leave it alone.
            self.expires_at = open_until;
        }
    }
}

#[cfg(test)]
mod tests;
