//! The rules by which a group counts its members and enqueues its follow-ups. Pure: the time is an argument.

use queuey_core::status::{GroupState, GroupStatus, JobState, follow_up_column, follow_up_id};
use uuid::Uuid;

use super::job_row::{NEVER, OPEN_RETENTION_MS};

/// A job that a group enqueues at most once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowUp {
    Success,
    Failure,
    End,
}

impl FollowUp {
    pub(crate) const ALL: [Self; 3] = [Self::Success, Self::Failure, Self::End];

    /// Returns the column with the job's envelope.
    pub(crate) fn column(self) -> &'static str {
        match self {
            Self::Success => "on_success",
            Self::Failure => "on_failure",
            Self::End => "on_end",
        }
    }

    /// Returns the follow-up of `group` that has this id, if there is one.
    pub(crate) fn of(group: Uuid, job_id: Uuid) -> Option<Self> {
        let column = follow_up_column(group, job_id)?;
        Self::ALL.into_iter().find(|follow_up| follow_up.column() == column)
    }

    pub(crate) fn job_id(self, group: Uuid) -> Uuid {
        follow_up_id(group, self.column())
    }
}

/// A row of `queuey_groups`, without its scope and the envelopes of its follow-ups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct GroupRow {
    pub(crate) status: GroupStatus,
    /// One bit for each [`FollowUp`] that is enqueued, and above them one for each that exists and has yet to finish.
    pub(crate) fired: i64,
    /// Time at which a sweep applies the deadline, or cancels the members.
    pub(crate) check_at: i64,
    pub(crate) expires_at: i64,
}

impl GroupRow {
    /// Moves one member from one state to another.
    pub(crate) fn count(&mut self, from: JobState, to: JobState) {
        let left = self.counter(from);
        *left = left.saturating_sub(1);
        *self.counter(to) += 1;
    }

    /// Counts new members.
    pub(crate) fn add(&mut self, members: u64) {
        self.status.total += members;
        self.status.waiting += members;
    }

    /// Records whether a follow-up has yet to finish. It may read the answers until then.
    pub(crate) fn set_unfinished(&mut self, follow_up: FollowUp, is_unfinished: bool) {
        let bit = FollowUp::ALL.len() + follow_up as usize;
        self.fired = self.fired & !(1 << bit) | i64::from(is_unfinished) << bit;
    }

    /// Cancels a group that hasn't succeeded. Its members are due for their cancellation at once.
    pub(crate) fn cancel(&mut self) {
        if self.status.state != GroupState::Succeeded {
            (self.status.state, self.check_at) = (GroupState::Cancelled, 0);
        }
    }

    /// Derives the state from the counts and the time. Returns the follow-ups that are due for the first time.
    pub(crate) fn advance(&mut self, now: i64, retention: i64) -> Vec<FollowUp> {
        let status = &mut self.status;
        let deadline = i64::try_from(status.deadline_ms).unwrap_or(NEVER);
        let is_complete = status.succeeded + status.discarded >= status.total;
        status.state = match status.state {
            GroupState::Running | GroupState::Failed if is_complete => GroupState::Succeeded,
            GroupState::Running if status.dead + status.cancelled > 0 || now >= deadline => {
                GroupState::Failed
            }
            state => state,
        };
        self.check_at = match status.state {
            GroupState::Running => deadline,
            GroupState::Cancelled if !status.has_ended() => self.check_at,
            _ => NEVER,
        };
        let is_due = |follow_up: &FollowUp| match follow_up {
            FollowUp::Success => status.state == GroupState::Succeeded,
            FollowUp::Failure => matches!(status.state, GroupState::Failed | GroupState::Cancelled),
            FollowUp::End => status.has_ended(),
        };
        let mut due = Vec::from_iter(FollowUp::ALL.into_iter().filter(is_due));
        due.retain(|follow_up| self.fired & (1 << *follow_up as u8) == 0);
        self.fired = due.iter().fold(self.fired, |fired, follow_up| fired | (1 << *follow_up as u8));
        let is_awaited = self.fired & (self.fired >> FollowUp::ALL.len()) != 0;
        let kept = if is_awaited { retention.max(OPEN_RETENTION_MS) } else { retention };
        self.expires_at = if status.has_ended() { now.saturating_add(kept) } else { NEVER };
        due
    }

    fn counter(&mut self, state: JobState) -> &mut u64 {
        match state {
            JobState::Running => &mut self.status.running,
            JobState::Retrying => &mut self.status.retrying,
            JobState::Succeeded => &mut self.status.succeeded,
            JobState::Dead => &mut self.status.dead,
            JobState::Discarded => &mut self.status.discarded,
            JobState::Cancelled => &mut self.status.cancelled,
            _ => &mut self.status.waiting,
        }
    }
}
