//! What a worker does at a schedule queue: told what comes, what was answered and what time it is, it says what is to be done
//! next. Pure.
//!
//! ```text
//!   outside ──first notice──► entering ──own barrier is back──► leading ──2 s──► what is missing is begun
//!      │ nothing is given to it       │ holds what comes            │ each schedule: fire ─► kept and back ─► fire …
//!      └── asks again each minute     └── fires nothing yet         └── refused: take the tick back, rest, fire it again
//! ```
//!
//! One worker is given all notices, and nobody tells it that it is the one: it knows when it is given the first. What the
//! leader before it held comes back in any order, so it asks for a barrier then, and acts once that has come after all the rest.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use uuid::Uuid;

use super::{
    firing::{Firing, Notice, Told},
    listing::Listing,
    subscription::Received,
};
use crate::envelope::Envelope;

mod schedule_state;

pub(crate) use schedule_state::ScheduleRule;
use schedule_state::{ScheduleState, Step};

/// How long after its barrier a leader still waits for the last firing of a schedule before it begins it.
const TAKEOVER_GRACE_MS: u64 = 2_000;

/// How often one who was given nothing asks whether there is anything.
const BARRIER_INTERVAL_MS: u64 = 60_000;

/// How long a job rests that is to be repeated, and was refused.
const REPUBLISH_BACKOFF_MS: u64 = 1_000;

/// Something that is to be done.
#[derive(Debug, PartialEq)]
pub(crate) enum LeaderAction {
    /// To fire a tick.
    Fire(Firing),
    PublishNotice(Notice),
    /// To put a job on its queue that may be there.
    Republish(UnconfirmedJob),
    Ack(u64),
    /// To forget the job of a firing: its queue has refused it.
    ForgetRejected(Firing),
    /// To tell somebody what the schedules are.
    ReplyWithListing(String, Listing),
    /// To tell observers that this worker leads now.
    NotifyLeadership,
    /// To warn that the previous leader fired a schedule at another time than this worker would have.
    WarnZoneMismatch {
        schedule: String,
        fired: u64,
        own: u64,
    },
    /// To take the place anew.
    Resubscribe,
}

/// What is to be done next: something, or nothing before an instant.
#[derive(Debug, PartialEq)]
pub(crate) enum LeaderPoll {
    Action(LeaderAction),
    WaitUntil(u64),
}

/// How a worker stands at a schedule queue.
enum LeaderRole {
    Follower { since: u64 },
    Candidate { since: u64 },
    Leader { since: u64 },
}

/// A job that may be on its queue, or not.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct UnconfirmedJob {
    tag: u64,
    firing: Firing,
    pub(crate) job: Box<Envelope>,
}

pub(crate) struct Leader {
    rules: Arc<[ScheduleRule]>,
    /// Who this is, for people.
    name: String,
    /// How often a notice is told anew, for the broker allows none to be held for ever.
    renewal_interval_ms: u64,
    /// The barrier that is awaited. Each next one is one more.
    barrier: u128,
    role: LeaderRole,
    schedules: BTreeMap<String, ScheduleState>,
    unconfirmed_jobs: Vec<UnconfirmedJob>,
    /// Where answers are awaited.
    listing_requests: Vec<String>,
    /// No job is repeated before.
    republish_at: u64,
    /// What the clock said last.
    last_clock_ms: u64,
    actions: VecDeque<LeaderAction>,
}

impl Leader {
    pub(crate) fn new(rules: Arc<[ScheduleRule]>, name: &str, renewal_interval_ms: u64, now: u64) -> Self {
        let mut leader = Leader {
            rules,
            name: name.to_owned(),
            renewal_interval_ms,
            barrier: Uuid::now_v7().as_u128(),
            role: LeaderRole::Follower { since: now },
            schedules: BTreeMap::new(),
            unconfirmed_jobs: Vec::new(),
            listing_requests: Vec::new(),
            republish_at: 0,
            last_clock_ms: now,
            actions: VecDeque::new(),
        };
        leader.publish_barrier();
        leader
    }

    pub(crate) fn is_leader(&self) -> bool {
        matches!(self.role, LeaderRole::Leader { .. })
    }

    /// Takes in what came.
    pub(crate) fn on_notice(&mut self, (tag, notice): Received, now: u64) {
        self.adjust_for_clock_rollback(now);
        if let LeaderRole::Follower { .. } = self.role {
            self.role = LeaderRole::Candidate { since: now };
            self.barrier += 1;
            self.publish_barrier();
        }
        match notice {
            Notice::Fired(firing) => {
                let state = self.schedules.entry(firing.schedule.clone());
                let state = state.or_insert_with(|| ScheduleState::new(firing.clone()));
                state.next_check_at = 0;
                self.actions.extend(
                    state.take_rejected_by_job_queue(firing.generation).map(LeaderAction::ForgetRejected),
                );
                self.actions.extend(state.on_notice(tag, firing, now).map(LeaderAction::Ack));
            }
            Notice::Doubt { firing, job } => self.unconfirmed_jobs.push(UnconfirmedJob { tag, firing, job }),
            Notice::Barrier(id) => {
                self.actions.push_back(LeaderAction::Ack(tag));
                if id.as_u128() == self.barrier && !self.is_leader() {
                    self.become_leader(now);
                }
            }
            Notice::Question { reply_to } => {
                self.actions.push_back(LeaderAction::Ack(tag));
                self.listing_requests.push(reply_to);
            }
            Notice::Unknown => self.actions.push_back(LeaderAction::Ack(tag)),
        }
    }

    /// Takes the answer to a firing that was told, or fired.
    pub(crate) fn on_publish_result(&mut self, firing: &Firing, outcome: &Told, now: u64) {
        self.adjust_for_clock_rollback(now);
        if let Some(state) = self.schedules.get_mut(&firing.schedule) {
            state.next_check_at = 0;
            state.on_publish_result(firing.generation, outcome, now);
            if matches!(outcome, Told::Refused(_)) && !state.is_rejection_ambiguous(firing) {
                self.actions.push_back(LeaderAction::ForgetRejected(firing.clone()));
            }
        }
    }

    /// Takes the answer to a job that was repeated.
    pub(crate) fn on_republish_result(&mut self, unconfirmed: UnconfirmedJob, outcome: &Told, now: u64) {
        self.adjust_for_clock_rollback(now);
        if let Told::Kept = outcome {
            self.actions.push_back(LeaderAction::Ack(unconfirmed.tag));
        } else {
            self.unconfirmed_jobs.push(unconfirmed);
            self.republish_at = now + REPUBLISH_BACKOFF_MS;
        }
    }

    /// Takes that a job could not be made: its tick is over.
    pub(crate) fn skip_run(&mut self, firing: &Firing) {
        if let Some(state) = self.schedules.get_mut(&firing.schedule) {
            state.next_check_at = 0;
            state.skip_run();
        }
    }

    /// What a leader knows when it has lost its place. It tells that to whoever leads next: where somebody has deleted the queue,
    /// nobody else knows.
    pub(crate) fn into_last_firings(self) -> Vec<Firing> {
        match self.role {
            LeaderRole::Leader { .. } => {
                self.schedules.into_values().map(ScheduleState::into_last_firing).collect()
            }
            _ => Vec::new(),
        }
    }

    /// What is to be done now. Asked for until there is nothing more.
    pub(crate) fn poll(&mut self, now: u64) -> LeaderPoll {
        self.adjust_for_clock_rollback(now);
        if let Some(action) = self.actions.pop_front() {
            return LeaderPoll::Action(action);
        }
        match self.role {
            LeaderRole::Follower { since } | LeaderRole::Candidate { since }
                if since + BARRIER_INTERVAL_MS <= now =>
            {
                let again = match self.role {
                    LeaderRole::Follower { .. } => LeaderRole::Follower { since: now },
                    _ => LeaderRole::Candidate { since: now },
                };
                self.role = again;
                self.publish_barrier();
                self.poll(now)
            }
            LeaderRole::Follower { since } | LeaderRole::Candidate { since } => {
                LeaderPoll::WaitUntil(since + BARRIER_INTERVAL_MS)
            }
            LeaderRole::Leader { since } => self.poll_as_leader(since, now),
        }
    }

    /// Where the clock was set back, what was to come within a time still comes within that.
    fn adjust_for_clock_rollback(&mut self, now: u64) {
        let rollback_ms = self.last_clock_ms.saturating_sub(now);
        self.last_clock_ms = now;
        if rollback_ms > 0 {
            let (LeaderRole::Follower { since }
            | LeaderRole::Candidate { since }
            | LeaderRole::Leader { since }) = &mut self.role;
            *since = since.saturating_sub(rollback_ms);
            self.republish_at = self.republish_at.saturating_sub(rollback_ms);
            self.schedules.values_mut().for_each(|state| state.shift_times_back(rollback_ms));
        }
    }

    fn publish_barrier(&mut self) {
        self.actions.push_back(LeaderAction::PublishNotice(Notice::Barrier(Uuid::from_u128(self.barrier))));
    }

    fn become_leader(&mut self, now: u64) {
        self.role = LeaderRole::Leader { since: now };
        self.actions.push_back(LeaderAction::NotifyLeadership);
        for state in self.schedules.values_mut() {
            (state.tick_at_takeover, state.is_fallback) = (state.firing.tick, state.firing.is_fallback());
            let rule = self.rules.iter().find(|rule| rule.name == state.firing.schedule);
            let own = rule.map_or(state.firing.tick, |rule| state.done_until(rule));
            if own != state.firing.tick {
                let (schedule, fired) = (state.firing.schedule.clone(), state.firing.tick);
                self.actions.push_back(LeaderAction::WarnZoneMismatch { schedule, fired, own });
            }
        }
    }

    fn poll_as_leader(&mut self, since: u64, now: u64) -> LeaderPoll {
        let grace_end = since + TAKEOVER_GRACE_MS;
        if now >= grace_end {
            self.start_new_schedules(now);
        }
        if let Some(reply_to) = self.listing_requests.pop() {
            let firings = self.schedules.values().map(|state| state.firing.clone());
            return LeaderPoll::Action(LeaderAction::ReplyWithListing(
                reply_to,
                Listing::new(Some(self.name.clone()), firings),
            ));
        }
        let mut until = if now < grace_end { grace_end } else { u64::MAX };
        if !self.unconfirmed_jobs.is_empty() {
            let from = self.republish_at.max(grace_end);
            if now < from {
                until = until.min(from);
            } else if let Some(unconfirmed) = self.unconfirmed_jobs.pop() {
                return LeaderPoll::Action(self.resolve_unconfirmed(unconfirmed));
            }
        }
        for (name, state) in &mut self.schedules {
            if state.next_check_at <= now {
                let rule = self.rules.iter().find(|rule| rule.name == *name);
                match state.step(rule, now, self.renewal_interval_ms, &self.name) {
                    Step::Fire(firing) => return LeaderPoll::Action(LeaderAction::Fire(firing)),
                    Step::Publish(firing) => {
                        return LeaderPoll::Action(LeaderAction::PublishNotice(Notice::Fired(firing)));
                    }
                    Step::Resubscribe => return LeaderPoll::Action(LeaderAction::Resubscribe),
                    Step::Remove(tag) => {
                        let name = name.clone();
                        self.schedules.remove(&name);
                        return LeaderPoll::Action(LeaderAction::Ack(tag));
                    }
                    Step::Wait(until) => state.next_check_at = until,
                }
            }
            until = until.min(state.next_check_at);
        }
        LeaderPoll::WaitUntil(until)
    }

    /// Begins the schedules that were never fired: from now on.
    fn start_new_schedules(&mut self, now: u64) {
        for rule in &*self.rules {
            if !self.schedules.contains_key(&rule.name) {
                let firing = Firing {
                    schedule: rule.name.clone(),
                    tick: now,
                    generation: 0,
                    rule: rule.text.clone(),
                    by: String::new(),
                    unknown_since: None,
                };
                self.schedules.insert(rule.name.clone(), ScheduleState::unpublished(firing));
            }
        }
    }

    /// A job whose fate is unknown is repeated, with two exceptions. If its firing was lost as well, its tick was not done, and is
    /// fired anyway. If it was refused while somebody deleted the schedule queue, it is on its own queue.
    fn resolve_unconfirmed(&self, unconfirmed: UnconfirmedJob) -> LeaderAction {
        match self.schedules.get(&unconfirmed.firing.schedule) {
            Some(state) if state.tick_at_takeover < unconfirmed.firing.tick || state.is_fallback => {
                LeaderAction::Ack(unconfirmed.tag)
            }
            _ => LeaderAction::Republish(unconfirmed),
        }
    }
}

#[cfg(test)]
mod tests;
