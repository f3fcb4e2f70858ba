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

pub(crate) use schedule_state::Rule;
use schedule_state::{Record, Step};

/// How long after its barrier a leader still waits for the last firing of a schedule before it begins it.
const GRACE: u64 = 2_000;

/// How often one who was given nothing asks whether there is anything.
const ASK_AGAIN: u64 = 60_000;

/// How long a job rests that is to be repeated, and was refused.
const REPEAT_PAUSE: u64 = 1_000;

/// Something that is to be done.
#[derive(Debug, PartialEq)]
pub(crate) enum Action {
    /// To fire a tick.
    Fire(Firing),
    Tell(Notice),
    /// To put a job on its queue that may be there.
    Repeat(Doubt),
    LetGo(u64),
    /// To forget the job of a firing: its queue has refused it.
    Forget(Firing),
    /// To tell somebody what the schedules are.
    Answer(String, Listing),
    /// To tell observers that this worker leads now.
    Lead,
    /// To warn that the previous leader fired a schedule at another time than this worker would have.
    WarnOfZone {
        schedule: String,
        fired: u64,
        own: u64,
    },
    /// To take the place anew.
    Leave,
}

/// What is to be done next: something, or nothing before an instant.
#[derive(Debug, PartialEq)]
pub(crate) enum Next {
    Act(Action),
    Wait(u64),
}

/// How a worker stands at a schedule queue.
enum Standing {
    Outside { since: u64 },
    Entering { since: u64 },
    Leading { since: u64 },
}

/// A job that may be on its queue, or not.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Doubt {
    number: u64,
    firing: Firing,
    pub(crate) job: Box<Envelope>,
}

pub(crate) struct Leader {
    rules: Arc<[Rule]>,
    /// Who this is, for people.
    name: String,
    /// How often a notice is told anew, for the broker allows none to be held for ever.
    renewal: u64,
    /// The barrier that is awaited. Each next one is one more.
    barrier: u128,
    standing: Standing,
    records: BTreeMap<String, Record>,
    doubts: Vec<Doubt>,
    /// Where answers are awaited.
    questions: Vec<String>,
    /// No job is repeated before.
    repeats_from: u64,
    /// What the clock said last.
    latest: u64,
    actions: VecDeque<Action>,
}

impl Leader {
    pub(crate) fn new(rules: Arc<[Rule]>, name: &str, renewal: u64, now: u64) -> Self {
        let mut leader = Leader {
            rules,
            name: name.to_owned(),
            renewal,
            barrier: Uuid::now_v7().as_u128(),
            standing: Standing::Outside { since: now },
            records: BTreeMap::new(),
            doubts: Vec::new(),
            questions: Vec::new(),
            repeats_from: 0,
            latest: now,
            actions: VecDeque::new(),
        };
        leader.ask();
        leader
    }

    pub(crate) fn leads(&self) -> bool {
        matches!(self.standing, Standing::Leading { .. })
    }

    /// Takes in what came.
    pub(crate) fn receive(&mut self, (number, notice): Received, now: u64) {
        self.follow_clock(now);
        if let Standing::Outside { .. } = self.standing {
            self.standing = Standing::Entering { since: now };
            self.barrier += 1;
            self.ask();
        }
        match notice {
            Notice::Fired(firing) => {
                let record = self.records.entry(firing.schedule.clone());
                let record = record.or_insert_with(|| Record::new(firing.clone()));
                record.quiet_until = 0;
                self.actions.extend(record.refused_by_its_queue(firing.generation).map(Action::Forget));
                self.actions.extend(record.receive(number, firing, now).map(Action::LetGo));
            }
            Notice::Doubt { firing, job } => self.doubts.push(Doubt { number, firing, job }),
            Notice::Barrier(id) => {
                self.actions.push_back(Action::LetGo(number));
                if id.as_u128() == self.barrier && !self.leads() {
                    self.lead(now);
                }
            }
            Notice::Question { reply_to } => {
                self.actions.push_back(Action::LetGo(number));
                self.questions.push(reply_to);
            }
            Notice::Unknown => self.actions.push_back(Action::LetGo(number)),
        }
    }

    /// Takes the answer to a firing that was told, or fired.
    pub(crate) fn answer(&mut self, firing: &Firing, told: &Told, now: u64) {
        self.follow_clock(now);
        if let Some(record) = self.records.get_mut(&firing.schedule) {
            record.quiet_until = 0;
            record.answer(firing.generation, told, now);
            if matches!(told, Told::Refused(_)) && !record.is_unsure_of(firing) {
                self.actions.push_back(Action::Forget(firing.clone()));
            }
        }
    }

    /// Takes the answer to a job that was repeated.
    pub(crate) fn answer_repeat(&mut self, doubt: Doubt, told: &Told, now: u64) {
        self.follow_clock(now);
        if let Told::Kept = told {
            self.actions.push_back(Action::LetGo(doubt.number));
        } else {
            self.doubts.push(doubt);
            self.repeats_from = now + REPEAT_PAUSE;
        }
    }

    /// Takes that a job could not be made: its tick is over.
    pub(crate) fn pass(&mut self, firing: &Firing) {
        if let Some(record) = self.records.get_mut(&firing.schedule) {
            record.quiet_until = 0;
            record.pass();
        }
    }

    /// What a leader knows when it has lost its place. It tells that to whoever leads next: where somebody has deleted the queue,
    /// nobody else knows.
    pub(crate) fn into_last_firings(self) -> Vec<Firing> {
        match self.standing {
            Standing::Leading { .. } => self.records.into_values().map(Record::known).collect(),
            _ => Vec::new(),
        }
    }

    /// What is to be done now. Asked for until there is nothing more.
    pub(crate) fn next(&mut self, now: u64) -> Next {
        self.follow_clock(now);
        if let Some(action) = self.actions.pop_front() {
            return Next::Act(action);
        }
        match self.standing {
            Standing::Outside { since } | Standing::Entering { since } if since + ASK_AGAIN <= now => {
                let again = match self.standing {
                    Standing::Outside { .. } => Standing::Outside { since: now },
                    _ => Standing::Entering { since: now },
                };
                self.standing = again;
                self.ask();
                self.next(now)
            }
            Standing::Outside { since } | Standing::Entering { since } => Next::Wait(since + ASK_AGAIN),
            Standing::Leading { since } => self.next_of_schedules(since, now),
        }
    }

    /// Where the clock was set back, what was to come within a time still comes within that.
    fn follow_clock(&mut self, now: u64) {
        let back = self.latest.saturating_sub(now);
        self.latest = now;
        if back > 0 {
            let (Standing::Outside { since } | Standing::Entering { since } | Standing::Leading { since }) =
                &mut self.standing;
            *since = since.saturating_sub(back);
            self.repeats_from = self.repeats_from.saturating_sub(back);
            self.records.values_mut().for_each(|record| record.set_back(back));
        }
    }

    fn ask(&mut self) {
        self.actions.push_back(Action::Tell(Notice::Barrier(Uuid::from_u128(self.barrier))));
    }

    fn lead(&mut self, now: u64) {
        self.standing = Standing::Leading { since: now };
        self.actions.push_back(Action::Lead);
        for record in self.records.values_mut() {
            (record.inherited, record.is_remembered) = (record.firing.tick, record.firing.is_remembered());
            let rule = self.rules.iter().find(|rule| rule.name == record.firing.schedule);
            let own = rule.map_or(record.firing.tick, |rule| record.done_until(rule));
            if own != record.firing.tick {
                let (schedule, fired) = (record.firing.schedule.clone(), record.firing.tick);
                self.actions.push_back(Action::WarnOfZone { schedule, fired, own });
            }
        }
    }

    fn next_of_schedules(&mut self, since: u64, now: u64) -> Next {
        let begins = since + GRACE;
        if now >= begins {
            self.begin_what_is_missing(now);
        }
        if let Some(reply_to) = self.questions.pop() {
            let firings = self.records.values().map(|record| record.firing.clone());
            return Next::Act(Action::Answer(reply_to, Listing::new(Some(self.name.clone()), firings)));
        }
        let mut until = if now < begins { begins } else { u64::MAX };
        if !self.doubts.is_empty() {
            let from = self.repeats_from.max(begins);
            if now < from {
                until = until.min(from);
            } else if let Some(doubt) = self.doubts.pop() {
                return Next::Act(self.resolve(doubt));
            }
        }
        for (name, record) in &mut self.records {
            if record.quiet_until <= now {
                let rule = self.rules.iter().find(|rule| rule.name == *name);
                match record.step(rule, now, self.renewal, &self.name) {
                    Step::Fire(firing) => return Next::Act(Action::Fire(firing)),
                    Step::Tell(firing) => return Next::Act(Action::Tell(Notice::Fired(firing))),
                    Step::Leave => return Next::Act(Action::Leave),
                    Step::Forget(number) => {
                        let name = name.clone();
                        self.records.remove(&name);
                        return Next::Act(Action::LetGo(number));
                    }
                    Step::Wait(until) => record.quiet_until = until,
                }
            }
            until = until.min(record.quiet_until);
        }
        Next::Wait(until)
    }

    /// Begins the schedules that were never fired: from now on.
    fn begin_what_is_missing(&mut self, now: u64) {
        for rule in &*self.rules {
            if !self.records.contains_key(&rule.name) {
                let firing = Firing {
                    schedule: rule.name.clone(),
                    tick: now,
                    generation: 0,
                    rule: rule.text.clone(),
                    by: String::new(),
                    unknown_since: None,
                };
                self.records.insert(rule.name.clone(), Record::untold(firing));
            }
        }
    }

    /// A job whose fate is unknown is repeated, with two exceptions. If its firing was lost as well, its tick was not done, and is
    /// fired anyway. If it was refused while somebody deleted the schedule queue, it is on its own queue.
    fn resolve(&self, doubt: Doubt) -> Action {
        match self.records.get(&doubt.firing.schedule) {
            Some(record) if record.inherited < doubt.firing.tick || record.is_remembered => {
                Action::LetGo(doubt.number)
            }
            _ => Action::Repeat(doubt),
        }
    }
}

#[cfg(test)]
mod tests;
