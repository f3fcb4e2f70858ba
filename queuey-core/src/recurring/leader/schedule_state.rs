//! What the leader knows of one schedule, and what it does next about it. Pure.

use crate::{
    Error,
    recurring::{
        firing::{Firing, Told},
        missed::{CatchUp, Due},
        recurrence::Recurrence,
    },
};

/// How long a notice that is kept may take to come back. After that it went elsewhere, or somebody purged the queue.
const NOTICE_DELIVERY_TIMEOUT_MS: u64 = 10_000;

/// How long the last firing of a schedule is kept that no leader knows: longer than any roll-out, and back.
const UNKNOWN_SCHEDULE_TTL_MS: u64 = 7 * 86_400_000;

/// A last firing that is so far ahead was told by a clock that was wrong.
const MAX_CLOCK_SKEW_MS: u64 = 3_600_000;

/// The first pause after a refusal. It doubles up to 32 times that.
const INITIAL_BACKOFF_MS: u64 = 250;

/// A schedule as this worker has it.
#[derive(Debug, Clone)]
pub(crate) struct ScheduleRule {
    pub(crate) name: String,
    pub(crate) recurrence: Recurrence,
    pub(crate) text: String,
    pub(crate) catch_up: CatchUp,
}

/// After so many refusals in a row, some eight seconds, the place is taken anew: RabbitMQ 3.10 goes on to refuse whoever it has refused for
/// a full quorum queue, also once its limit is lifted, until he comes with another channel.
const MAX_REJECTIONS: u32 = 5;

pub(super) struct ScheduleState {
    /// The last firing, as it was told or heard.
    pub(super) firing: Firing,
    /// What it was when this worker began to lead.
    pub(super) tick_at_takeover: u64,
    /// Whether that is what another remembers, and the schedule queue did not have.
    pub(super) is_fallback: bool,
    held: Option<HeldNotice>,
    pending: Option<PendingPublish>,
    /// A firing that was refused, until it is known by whom.
    rejected: Option<Firing>,
    /// When the last firing must be told again: nobody has it as it is here.
    publish_again_at: Option<u64>,
    rejections: u32,
    /// No tick is fired before.
    backoff_until: u64,
    /// Nothing is to be done before, unless something comes.
    pub(super) next_check_at: u64,
}

/// The notice that is kept from others.
struct HeldNotice {
    tag: u64,
    firing: Firing,
    since: u64,
}

/// Something told whose answer or return is awaited.
struct PendingPublish {
    generation: u64,
    /// What holds if it is refused.
    rollback_to: Option<Firing>,
    confirmed_at: Option<u64>,
    is_delivered: bool,
}

/// What is to be done about a schedule.
#[derive(Debug, PartialEq)]
pub(super) enum Step {
    Fire(Firing),
    Publish(Firing),
    /// Lets go of it: nobody has known it for long.
    Remove(u64),
    /// The place is not what it was.
    Resubscribe,
    Wait(u64),
}

impl ScheduleState {
    /// Of a schedule that begins with this, which is yet to be told.
    pub(super) fn unpublished(firing: Firing) -> Self {
        ScheduleState { is_fallback: false, publish_again_at: Some(0), ..Self::new(firing) }
    }

    pub(super) fn new(firing: Firing) -> Self {
        ScheduleState {
            tick_at_takeover: firing.tick,
            is_fallback: firing.is_fallback(),
            firing,
            held: None,
            pending: None,
            rejected: None,
            publish_again_at: None,
            rejections: 0,
            backoff_until: 0,
            next_check_at: 0,
        }
    }

    /// Keeps the notice that holds, and gives the number of the other one.
    pub(super) fn on_notice(&mut self, tag: u64, firing: Firing, now: u64) -> Option<u64> {
        if let Some(pending) = &mut self.pending {
            pending.is_delivered |= firing.generation >= pending.generation;
        }
        let to_ack = if self.held.as_ref().is_some_and(|held| !firing.supersedes(&held.firing)) {
            Some(tag)
        } else {
            if firing.supersedes(&self.firing) {
                self.firing = firing.clone();
            }
            self.held.replace(HeldNotice { tag, firing, since: now }).map(|held| held.tag)
        };
        self.clear_pending_if_done();
        to_ack
    }

    /// The firing that its queue has refused, for the schedule queue has it, or what was told after it.
    pub(super) fn take_rejected_by_job_queue(&mut self, delivered_generation: u64) -> Option<Firing> {
        self.rejected.take_if(|rejected| rejected.generation <= delivered_generation)
    }

    pub(super) fn is_rejection_ambiguous(&self, firing: &Firing) -> bool {
        self.rejected.as_ref() == Some(firing)
    }

    /// Takes the answer to what was told last.
    pub(super) fn on_publish_result(&mut self, generation: u64, outcome: &Told, now: u64) {
        let Some(pending) = self.pending.as_mut().filter(|pending| pending.generation == generation) else {
            return;
        };
        match outcome {
            Told::Kept => {
                pending.confirmed_at = Some(now);
                self.rejections = if pending.rollback_to.is_some() { 0 } else { self.rejections };
                self.clear_pending_if_done();
            }
            // What becomes of it is known where the place is taken anew.
            Told::InDoubt => {}
            Told::Refused(error) => {
                let backoff_ms = INITIAL_BACKOFF_MS << self.rejections.min(5);
                self.rejections += 1;
                // The schedule queue may have taken it, so that it must hear at once that the tick is not done.
                self.publish_again_at =
                    Some(if pending.rollback_to.is_some() { now } else { now + backoff_ms });
                self.backoff_until = now + backoff_ms;
                // Its number is taken: what is told next must hold against it.
                if let Some(PendingPublish {
                    rollback_to: Some(rollback_to), generation, is_delivered, ..
                }) = self.pending.take()
                    && self.firing.generation == generation
                {
                    let rejected = std::mem::replace(&mut self.firing, Firing { generation, ..rollback_to });
                    // The broker doesn't say which of the two queues has refused it.
                    let is_ambiguous = matches!(error, Error::Refused { .. }) && !is_delivered;
                    self.rejected = is_ambiguous.then_some(rejected);
                }
            }
        }
    }

    /// The tick that was to be fired has no job, and counts as done.
    pub(super) fn skip_run(&mut self) {
        (self.pending, self.publish_again_at) = (None, Some(0));
    }

    /// What holds as far as anybody knows: a tick whose fate is unknown is not done.
    pub(super) fn into_last_firing(self) -> Firing {
        if let Some(rejected) = self.rejected {
            // The schedule queue never gave it back. If it was deleted, that was the refusal, and the job is on its queue; if not,
            // what it has holds against this.
            return rejected.into_fallback();
        }
        match self.pending {
            Some(PendingPublish { rollback_to: Some(rollback_to), confirmed_at: None, .. }) => rollback_to,
            _ => self.firing,
        }
    }

    fn clear_pending_if_done(&mut self) {
        if self.pending.as_ref().is_some_and(|pending| pending.confirmed_at.is_some() && pending.is_delivered)
        {
            self.pending = None;
        }
    }

    /// Takes that the clock was set back by so much.
    pub(super) fn shift_times_back(&mut self, by: u64) {
        let held = self.held.as_mut().map(|held| &mut held.since);
        let confirmed_at = self.pending.as_mut().and_then(|pending| pending.confirmed_at.as_mut());
        let times = [&mut self.backoff_until]
            .into_iter()
            .chain(&mut self.publish_again_at)
            .chain(held)
            .chain(confirmed_at);
        times.for_each(|time| *time = time.saturating_sub(by));
        self.next_check_at = 0;
    }

    pub(super) fn step(
        &mut self,
        rule: Option<&ScheduleRule>,
        now: u64,
        renewal_interval_ms: u64,
        by: &str,
    ) -> Step {
        if let Some(pending) = &self.pending {
            return match pending.confirmed_at.map(|confirmed_at| confirmed_at + NOTICE_DELIVERY_TIMEOUT_MS) {
                Some(lost) if lost <= now => Step::Resubscribe,
                lost => Step::Wait(lost.unwrap_or(u64::MAX)),
            };
        }
        if let Some(due) = self.publish_again_at {
            return if due <= now { self.publish() } else { Step::Wait(due) };
        }
        let renew_at = self.held.as_ref().map_or(0, |held| held.since).saturating_add(renewal_interval_ms);
        let Some(rule) = rule else { return self.step_without_rule(now, renew_at) };
        self.firing.unknown_since = None;
        if self.firing.rule != rule.text || self.firing.tick > now + MAX_CLOCK_SKEW_MS {
            (self.firing.rule, self.firing.tick, self.firing.by) = (rule.text.clone(), now, String::new());
            return self.publish();
        }
        if now < self.backoff_until {
            return Step::Wait(self.backoff_until);
        }
        if self.rejections >= MAX_REJECTIONS {
            return Step::Resubscribe;
        }
        let lag = if self.was_fired(rule) { rule.recurrence.lag_of(self.firing.tick) } else { 0 };
        match rule.catch_up.due(&rule.recurrence, self.done_until(rule), lag, now) {
            Due::Fire(tick) => self.fire(tick, by),
            Due::Wait(_) if renew_at <= now => self.publish(),
            Due::Wait(until) => Step::Wait(until.unwrap_or(u64::MAX).min(renew_at)),
        }
    }

    /// Returns the time up to which no scheduled run is missing. A previous leader with other time zone data may have
    /// fired the next run of this worker already.
    pub(super) fn done_until(&self, rule: &ScheduleRule) -> u64 {
        if self.was_fired(rule) { rule.recurrence.tick_fired_at(self.firing.tick) } else { self.firing.tick }
    }

    /// Returns true if the last firing was one of this rule. `by` is empty if the schedule has not fired under its present rule.
    fn was_fired(&self, rule: &ScheduleRule) -> bool {
        !self.firing.by.is_empty() && self.firing.rule == rule.text
    }

    fn step_without_rule(&mut self, now: u64, renew_at: u64) -> Step {
        let since = *self.firing.unknown_since.get_or_insert(now);
        match &self.held {
            Some(held) if since + UNKNOWN_SCHEDULE_TTL_MS <= now => Step::Remove(held.tag),
            _ if renew_at <= now => self.publish(),
            _ => Step::Wait(renew_at),
        }
    }

    fn fire(&mut self, tick: u64, by: &str) -> Step {
        let firing =
            Firing { tick, generation: self.firing.generation + 1, by: by.to_owned(), ..self.firing.clone() };
        let rollback_to = Some(std::mem::replace(&mut self.firing, firing.clone()));
        let generation = firing.generation;
        self.pending =
            Some(PendingPublish { generation, rollback_to, confirmed_at: None, is_delivered: false });
        Step::Fire(firing)
    }

    fn publish(&mut self) -> Step {
        self.firing.generation += 1;
        self.publish_again_at = None;
        let generation = self.firing.generation;
        self.pending =
            Some(PendingPublish { generation, rollback_to: None, confirmed_at: None, is_delivered: false });
        Step::Publish(self.firing.clone())
    }
}
