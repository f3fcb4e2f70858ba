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
const LOST_AFTER: u64 = 10_000;

/// How long the last firing of a schedule is kept that no leader knows: longer than any roll-out, and back.
const UNKNOWN_FOR: u64 = 7 * 86_400_000;

/// A last firing that is so far ahead was told by a clock that was wrong.
const TOO_FAR_AHEAD: u64 = 3_600_000;

/// The first pause after a refusal. It doubles up to 32 times that.
const PAUSE: u64 = 250;

/// A schedule as this worker has it.
#[derive(Debug, Clone)]
pub(crate) struct Rule {
    pub(crate) name: String,
    pub(crate) recurrence: Recurrence,
    pub(crate) text: String,
    pub(crate) catch_up: CatchUp,
}

/// After so many refusals in a row, some eight seconds, the place is taken anew: RabbitMQ 3.10 goes on to refuse whoever it has refused for
/// a full quorum queue, also once its limit is lifted, until he comes with another channel.
const MOST_REFUSALS: u32 = 5;

pub(super) struct Record {
    /// The last firing, as it was told or heard.
    pub(super) firing: Firing,
    /// What it was when this worker began to lead.
    pub(super) inherited: u64,
    /// Whether that is what another remembers, and the schedule queue did not have.
    pub(super) is_remembered: bool,
    held: Option<Held>,
    under_way: Option<UnderWay>,
    /// A firing that was refused, until it is known by whom.
    refused: Option<Firing>,
    /// When the last firing must be told again: nobody has it as it is here.
    untold: Option<u64>,
    refusals: u32,
    /// No tick is fired before.
    rests_until: u64,
    /// Nothing is to be done before, unless something comes.
    pub(super) quiet_until: u64,
}

/// The notice that is kept from others.
struct Held {
    number: u64,
    firing: Firing,
    since: u64,
}

/// Something told whose answer or return is awaited.
struct UnderWay {
    generation: u64,
    /// What holds if it is refused.
    before: Option<Firing>,
    kept: Option<u64>,
    has_returned: bool,
}

/// What is to be done about a schedule.
#[derive(Debug, PartialEq)]
pub(super) enum Step {
    Fire(Firing),
    Tell(Firing),
    /// Lets go of it: nobody has known it for long.
    Forget(u64),
    /// The place is not what it was.
    Leave,
    Wait(u64),
}

impl Record {
    /// Of a schedule that begins with this, which is yet to be told.
    pub(super) fn untold(firing: Firing) -> Self {
        Record { is_remembered: false, untold: Some(0), ..Self::new(firing) }
    }

    pub(super) fn new(firing: Firing) -> Self {
        Record {
            inherited: firing.tick,
            is_remembered: firing.is_remembered(),
            firing,
            held: None,
            under_way: None,
            refused: None,
            untold: None,
            refusals: 0,
            rests_until: 0,
            quiet_until: 0,
        }
    }

    /// Keeps the notice that holds, and gives the number of the other one.
    pub(super) fn receive(&mut self, number: u64, firing: Firing, now: u64) -> Option<u64> {
        if let Some(under_way) = &mut self.under_way {
            under_way.has_returned |= firing.generation >= under_way.generation;
        }
        let let_go = if self.held.as_ref().is_some_and(|held| !firing.beats(&held.firing)) {
            Some(number)
        } else {
            if firing.beats(&self.firing) {
                self.firing = firing.clone();
            }
            self.held.replace(Held { number, firing, since: now }).map(|held| held.number)
        };
        self.end_if_over();
        let_go
    }

    /// The firing that its queue has refused, for the schedule queue has it, or what was told after it.
    pub(super) fn refused_by_its_queue(&mut self, returned: u64) -> Option<Firing> {
        self.refused.take_if(|refused| refused.generation <= returned)
    }

    pub(super) fn is_unsure_of(&self, firing: &Firing) -> bool {
        self.refused.as_ref() == Some(firing)
    }

    /// Takes the answer to what was told last.
    pub(super) fn answer(&mut self, generation: u64, told: &Told, now: u64) {
        let Some(under_way) = self.under_way.as_mut().filter(|under_way| under_way.generation == generation)
        else {
            return;
        };
        match told {
            Told::Kept => {
                under_way.kept = Some(now);
                self.refusals = if under_way.before.is_some() { 0 } else { self.refusals };
                self.end_if_over();
            }
            // What becomes of it is known where the place is taken anew.
            Told::InDoubt => {}
            Told::Refused(error) => {
                let pause = PAUSE << self.refusals.min(5);
                self.refusals += 1;
                // The schedule queue may have taken it, so that it must hear at once that the tick is not done.
                self.untold = Some(if under_way.before.is_some() { now } else { now + pause });
                self.rests_until = now + pause;
                // Its number is taken: what is told next must hold against it.
                if let Some(UnderWay { before: Some(before), generation, has_returned, .. }) =
                    self.under_way.take()
                    && self.firing.generation == generation
                {
                    let refused = std::mem::replace(&mut self.firing, Firing { generation, ..before });
                    // The broker doesn't say which of the two queues has refused it.
                    let by_either = matches!(error, Error::Refused { .. }) && !has_returned;
                    self.refused = by_either.then_some(refused);
                }
            }
        }
    }

    /// The tick that was to be fired has no job, and counts as done.
    pub(super) fn pass(&mut self) {
        (self.under_way, self.untold) = (None, Some(0));
    }

    /// What holds as far as anybody knows: a tick whose fate is unknown is not done.
    pub(super) fn known(self) -> Firing {
        if let Some(refused) = self.refused {
            // The schedule queue never gave it back. If it was deleted, that was the refusal, and the job is on its queue; if not,
            // what it has holds against this.
            return refused.remembered();
        }
        match self.under_way {
            Some(UnderWay { before: Some(before), kept: None, .. }) => before,
            _ => self.firing,
        }
    }

    fn end_if_over(&mut self) {
        if self.under_way.as_ref().is_some_and(|under_way| under_way.kept.is_some() && under_way.has_returned)
        {
            self.under_way = None;
        }
    }

    /// Takes that the clock was set back by so much.
    pub(super) fn set_back(&mut self, by: u64) {
        let held = self.held.as_mut().map(|held| &mut held.since);
        let kept = self.under_way.as_mut().and_then(|under_way| under_way.kept.as_mut());
        let times = [&mut self.rests_until].into_iter().chain(&mut self.untold).chain(held).chain(kept);
        times.for_each(|time| *time = time.saturating_sub(by));
        self.quiet_until = 0;
    }

    pub(super) fn step(&mut self, rule: Option<&Rule>, now: u64, renewal: u64, by: &str) -> Step {
        if let Some(under_way) = &self.under_way {
            return match under_way.kept.map(|kept| kept + LOST_AFTER) {
                Some(lost) if lost <= now => Step::Leave,
                lost => Step::Wait(lost.unwrap_or(u64::MAX)),
            };
        }
        if let Some(due) = self.untold {
            return if due <= now { self.tell() } else { Step::Wait(due) };
        }
        let renewed = self.held.as_ref().map_or(0, |held| held.since).saturating_add(renewal);
        let Some(rule) = rule else { return self.keep_unknown(now, renewed) };
        self.firing.unknown_since = None;
        if self.firing.rule != rule.text || self.firing.tick > now + TOO_FAR_AHEAD {
            (self.firing.rule, self.firing.tick, self.firing.by) = (rule.text.clone(), now, String::new());
            return self.tell();
        }
        if now < self.rests_until {
            return Step::Wait(self.rests_until);
        }
        if self.refusals >= MOST_REFUSALS {
            return Step::Leave;
        }
        let lag = if self.was_fired(rule) { rule.recurrence.lag_of(self.firing.tick) } else { 0 };
        match rule.catch_up.due(&rule.recurrence, self.done_until(rule), lag, now) {
            Due::Fire(tick) => self.fire(tick, by),
            Due::Wait(_) if renewed <= now => self.tell(),
            Due::Wait(until) => Step::Wait(until.unwrap_or(u64::MAX).min(renewed)),
        }
    }

    /// Returns the time up to which no scheduled run is missing. A previous leader with other time zone data may have
    /// fired the next run of this worker already.
    pub(super) fn done_until(&self, rule: &Rule) -> u64 {
        if self.was_fired(rule) { rule.recurrence.tick_fired_at(self.firing.tick) } else { self.firing.tick }
    }

    /// Returns true if the last firing was one of this rule. `by` is empty if the schedule has not fired under its present rule.
    fn was_fired(&self, rule: &Rule) -> bool {
        !self.firing.by.is_empty() && self.firing.rule == rule.text
    }

    fn keep_unknown(&mut self, now: u64, renewed: u64) -> Step {
        let since = *self.firing.unknown_since.get_or_insert(now);
        match &self.held {
            Some(held) if since + UNKNOWN_FOR <= now => Step::Forget(held.number),
            _ if renewed <= now => self.tell(),
            _ => Step::Wait(renewed),
        }
    }

    fn fire(&mut self, tick: u64, by: &str) -> Step {
        let firing =
            Firing { tick, generation: self.firing.generation + 1, by: by.to_owned(), ..self.firing.clone() };
        let before = Some(std::mem::replace(&mut self.firing, firing.clone()));
        let generation = firing.generation;
        self.under_way = Some(UnderWay { generation, before, kept: None, has_returned: false });
        Step::Fire(firing)
    }

    fn tell(&mut self) -> Step {
        self.firing.generation += 1;
        self.untold = None;
        let generation = self.firing.generation;
        self.under_way = Some(UnderWay { generation, before: None, kept: None, has_returned: false });
        Step::Tell(self.firing.clone())
    }
}
