//! The rules by which a group counts its members and enqueues its follow-ups. Pure: the time is a field.

use queuey_core::{
    status::{GroupState, JobState},
    store::sql_millis as millis,
};

use crate::{
    feature::status::rules::OPEN_RETENTION_MS,
    table::{
        groups::{FollowUp, FollowUpState, GroupRow},
        time::{NEVER, REPLAY_WINDOW, signed},
    },
};

/// Time without progress after which a sweep takes over a cancellation. Side by side, both would lock and read each member.
const TAKEOVER_MS: i64 = 2_000;

/// Expiry of a group whose deletion has begun.
const CONDEMNED: i64 = 0;

impl GroupRow {
    /// Moves one member from one state to another.
    pub(crate) fn count(&mut self, from: JobState, to: JobState) {
        let left = self.counter(from);
        *left = left.saturating_sub(1);
        *self.counter(to) += 1;
        if to == JobState::Cancelled {
            self.check_at = self.check_at.max(self.now + TAKEOVER_MS);
        }
    }

    /// Counts new members.
    pub(crate) fn add(&mut self, members: u64) {
        self.status.total += members;
        self.status.waiting += members;
    }

    /// Records that a follow-up no longer reads the answers.
    pub(crate) fn finish(&mut self, follow_up: FollowUp) {
        let state = &mut self.follow_ups[follow_up as usize];
        if *state == FollowUpState::Enqueued {
            *state = FollowUpState::Finished;
        }
    }

    /// Cancels a group that hasn't succeeded. The caller cancels its members.
    pub(crate) fn cancel(&mut self) {
        if self.status.state != GroupState::Succeeded {
            self.status.state = GroupState::Cancelled;
            self.check_at = self.now + TAKEOVER_MS;
        }
    }

    /// Derives the state from the counts and the time. Returns the follow-ups that are due for the first time.
    pub(crate) fn advance(&mut self, retention: i64) -> Vec<FollowUp> {
        let status = &mut self.status;
        let deadline = signed(status.deadline_ms);
        let is_complete = status.succeeded + status.discarded >= status.total;
        status.state = match status.state {
            GroupState::Running | GroupState::Failed if is_complete => GroupState::Succeeded,
            GroupState::Running if status.dead + status.cancelled > 0 || self.now >= deadline => {
                GroupState::Failed
            }
            state => state,
        };
        self.check_at = match status.state {
            GroupState::Running => deadline,
            GroupState::Cancelled if !status.has_ended() => self.check_at,
            _ => NEVER,
        };
        let due = self.take_due_follow_ups();
        let is_awaited = self.follow_ups.contains(&FollowUpState::Enqueued);
        let kept = if is_awaited { retention.max(OPEN_RETENTION_MS) } else { retention };
        self.expires_at = if self.status.has_ended() { self.now.saturating_add(kept) } else { NEVER };
        due
    }

    /// Returns `true` if the replay of a dead member could still lead to `then`, or that of a follow-up could read the answers.
    pub(crate) fn may_await_replay(&self) -> bool {
        let is_repairable = self.status.state == GroupState::Failed && self.status.dead > 0;
        let is_awaited = self.follow_ups.contains(&FollowUpState::Enqueued);
        (is_repairable || is_awaited) && self.expires_at != CONDEMNED
    }

    /// Keeps an expired group for the replays after the last change of a member, or condemns it if their time is over.
    pub(crate) fn keep_for_replays(&mut self, changed_at: i64) {
        let end = changed_at.max(signed(self.status.created_at_ms)).saturating_add(millis(REPLAY_WINDOW));
        self.expires_at = if end > self.now { end } else { CONDEMNED };
    }

    /// Lets the deletion of the group begin.
    pub(crate) fn condemn(&mut self) {
        self.expires_at = CONDEMNED;
    }

    fn take_due_follow_ups(&mut self) -> Vec<FollowUp> {
        let mut due = Vec::new();
        for (follow_up, state) in FollowUp::ALL.into_iter().zip(&mut self.follow_ups) {
            let has_cause = match follow_up {
                FollowUp::Success => self.status.state == GroupState::Succeeded,
                FollowUp::Failure => matches!(self.status.state, GroupState::Failed | GroupState::Cancelled),
                FollowUp::End => self.status.has_ended(),
            };
            *state = match state {
                FollowUpState::Unknown if has_cause => FollowUpState::Finished,
                FollowUpState::Stored if has_cause => FollowUpState::Enqueued,
                _ => continue,
            };
            due.push(follow_up);
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_takes_over_only_a_cancellation_that_has_stopped() {
        let mut group = GroupRow::default();
        group.add(3);
        group.cancel();
        for (now, state, check_at) in [(500, JobState::Succeeded, 2_000), (1_000, JobState::Cancelled, 3_000)]
        {
            group.now = now;
            group.count(JobState::Waiting, state);
            group.advance(0);
            assert_eq!(group.check_at, check_at);
        }
    }
}
