//! The stored groups agree with their members, and their follow-ups start at the right time.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::{FINAL_STATES, stored};
use crate::{
    checker::{
        Report, Rule,
        timeline::{JobLine, Moment, NEVER, Timeline},
    },
    history::{Ending, Event, FollowUp, GroupId, JobId, StatusEvent, StoredGroup},
    scenario::Tracking,
};

/// The states of a job that each of [`StoredGroup::counts`] includes.
const COUNTED: [&[&str]; 7] = [
    &["waiting", "overdue"],
    &["running", "interrupted"],
    &["retrying"],
    &["succeeded"],
    &["dead"],
    &["discarded"],
    &["cancelled"],
];

/// A history, sorted by group.
struct GroupLine<'a> {
    number: GroupId,
    id: Uuid,
    members: Vec<&'a JobLine>,
    /// Stored states of the members that have a status in this group.
    states: Vec<&'static str>,
    stored: Option<StoredGroup>,
    is_cancelled: bool,
    /// Starts of follow-ups, with their job ids and the groups that their contexts name.
    starts: Vec<(Moment, FollowUp, Uuid, Option<Uuid>)>,
    dead: Vec<FollowUp>,
}

pub(super) fn check(timeline: &Timeline<'_>, end: u64, report: Report<'_>) {
    let mut owners = BTreeMap::new();
    for group in sort_by_group(timeline).values() {
        let (number, jobs) = (group.number, group.jobs());
        if let Some(problem) = group.find_disagreement(timeline, end) {
            let text = format!("group {number} {problem}: {:?}, {:?}", group.stored, group.states);
            report(Rule::GroupStatus, end, &jobs, text);
        }
        for &(at, kind, id, of) in &group.starts {
            if let Some(rule) = group.find_early_start(timeline, at, kind) {
                report(rule, at.ms, &jobs, format!("{kind:?} of group {number} starts without a cause"));
            }
            let has_other_id = group.starts.iter().any(|other| other.1 == kind && other.2 != id);
            let shares_id = *owners.entry(id).or_insert((number, kind)) != (number, kind);
            if has_other_id || shares_id || of != Some(group.id) {
                report(
                    Rule::FollowUp,
                    end,
                    &jobs,
                    format!("{kind:?} of group {number} has a wrong id or group"),
                );
            }
        }
        if let Some(kind) = group.find_missing_follow_up().filter(|_| timeline.is_drained()) {
            report(Rule::FollowUp, end, &jobs, format!("{kind:?} of group {number} never starts"));
        }
    }
}

fn sort_by_group<'a>(timeline: &'a Timeline<'_>) -> BTreeMap<GroupId, GroupLine<'a>> {
    let mut groups = BTreeMap::new();
    for (position, &(ms, ref event)) in timeline.events.iter().enumerate() {
        let Event::Status(event) = *event else { continue };
        match event {
            StatusEvent::Grouped { group, id } => {
                _ = groups.insert(group, GroupLine::new(timeline, group, id));
            }
            StatusEvent::GroupCancelled { group } => groups.get_mut(&group).unwrap().is_cancelled = true,
            StatusEvent::FollowedUp { group, kind, id, of } => {
                groups.get_mut(&group).unwrap().starts.push((Moment { ms, position }, kind, id, of));
            }
            StatusEvent::FollowUpDead { group, kind } => groups.get_mut(&group).unwrap().dead.push(kind),
            StatusEvent::StoredGroup { group, status } => {
                groups.get_mut(&group).unwrap().stored = Some(status);
            }
            StatusEvent::Settling { .. } | StatusEvent::Stored { .. } => {}
        }
    }
    groups
}

impl<'a> GroupLine<'a> {
    fn new(timeline: &'a Timeline<'_>, number: GroupId, id: Uuid) -> Self {
        let is_member = |job: &&JobLine| job.written.is_some_and(|(_, transaction)| transaction == number);
        let members = Vec::from_iter(timeline.jobs.iter().filter(is_member));
        let statuses = members.iter().filter_map(|job| stored(timeline, job.id));
        let states = statuses.filter(|status| status.group == Some(id)).map(|status| status.state).collect();
        let (starts, dead) = Default::default();
        GroupLine { number, id, members, states, stored: None, is_cancelled: false, starts, dead }
    }

    fn find_disagreement(&self, timeline: &Timeline<'_>, end: u64) -> Option<&'static str> {
        let is_committed = self.members[0].enqueued != NEVER;
        let Some(StoredGroup { state, total, counts }) = self.stored else {
            return is_committed.then_some("has no status");
        };
        let count =
            |states: &[&str]| self.states.iter().filter(|state| states.contains(state)).count() as u64;
        let has_right_state = match state {
            _ if self.is_cancelled => state == "cancelled",
            _ if count(&["succeeded", "discarded"]) == total => state == "succeeded",
            "failed" => self.may_have_failed(timeline, Moment { ms: end, ..NEVER }),
            _ => state == "running" && count(&["dead", "cancelled"]) == 0,
        };
        let problems = [
            (!is_committed, "has a status without a commit"),
            ([self.members.len(), self.states.len()] != [total as usize; 2], "has a wrong number of members"),
            (counts != COUNTED.map(count), "has wrong counts"),
            (!has_right_state, "has a wrong state"),
        ];
        problems.into_iter().find_map(|(is_found, problem)| is_found.then_some(problem))
    }

    /// Returns the rule that a start of a follow-up breaks, if any.
    fn find_early_start(&self, timeline: &Timeline<'_>, at: Moment, kind: FollowUp) -> Option<Rule> {
        let is_complete = |job: &&JobLine| job.first_end(&[Ending::Succeeded, Ending::Discarded]) < at;
        let has_ended = |job: &&JobLine| is_complete(job) || first_failure(job) < at;
        let (is_due, rule) = match kind {
            FollowUp::Then => (self.members.iter().all(is_complete) && !self.is_cancelled, Rule::Then),
            FollowUp::OnFailure => (self.may_have_failed(timeline, at), Rule::OnFailure),
            FollowUp::Finally => (self.members.iter().all(has_ended), Rule::Finally),
        };
        (!is_due).then_some(rule)
    }

    fn may_have_failed(&self, timeline: &Timeline<'_>, at: Moment) -> bool {
        let is_late = match (self.members[0].plan.tracking, self.members[0].written) {
            (Tracking::Groups { deadline_ms: Some(ms), .. }, Some((written, _))) => {
                written.ms + ms <= at.ms + timeline.tolerance.clock_ms
            }
            _ => false,
        };
        is_late || self.members.iter().any(|job| first_failure(job) < at)
    }

    /// Returns a follow-up that the stored state calls for, and that is neither started nor a dead letter.
    fn find_missing_follow_up(&self) -> Option<FollowUp> {
        let state = self.stored?.state;
        let due = [
            (FollowUp::Then, state == "succeeded"),
            (FollowUp::OnFailure, ["failed", "cancelled"].contains(&state)),
            (FollowUp::Finally, self.states.iter().all(|state| FINAL_STATES.contains(state))),
        ];
        let is_seen = |kind| self.dead.contains(&kind) || self.starts.iter().any(|start| start.1 == kind);
        due.into_iter().find_map(|(kind, is_due)| (is_due && !is_seen(kind)).then_some(kind))
    }

    fn jobs(&self) -> Vec<JobId> {
        self.members.iter().map(|job| job.id).collect()
    }
}

/// Returns the first moment at which a member may have been dead or cancelled, or [`NEVER`].
fn first_failure(job: &JobLine) -> Moment {
    job.first_outcome(&["dead", "expired"]).min(job.cancelling)
}
