//! The state of one handler's [`Breaker`]: a circuit for the whole type, or for each key. Pure; time and randomness are
//! arguments.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;
use uuid::Uuid;

use crate::Breaker;

mod circuit;
mod waiting;

pub(crate) use circuit::{Circuit, Failures};
use waiting::Pace;

/// Maximum number of circuits. The jobs of further keys run unguarded until a sweep makes room.
const MAX_CIRCUITS: usize = 10_000;

/// Time without any job after which a circuit is forgotten. It exceeds the longest pause and the longest delay.
const IDLE_TTL: Duration = Duration::from_secs(15 * 60);

/// Number of the handler's slots for each slot that the hanging keys may take together.
const SLOTS_PER_HANGING_RUN: usize = 4;

pub(crate) struct Circuits {
    settings: Breaker,
    /// The circuits with jobs that have failed or begun since their last success, by the hash of their key.
    by_key: BTreeMap<Uuid, Circuit>,
    /// The pace at which the waiting jobs of all keys return.
    pace: Pace,
    next_run: u64,
    /// Number of further runs that the hanging keys may begin.
    hanging_slots: usize,
    /// True once a job with a key has run.
    has_keys: bool,
}

/// A job that wants to start.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<'a> {
    pub(crate) job_id: Uuid,
    pub(crate) attempt: Attempt,
    /// `None` for a job without a key.
    pub(crate) key: Option<&'a str>,
    /// Time since which the attempt has waited, in milliseconds since the Unix epoch.
    pub(crate) since_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attempt {
    First,
    /// A first attempt whose failure would make its job a dead letter.
    Only,
    Retry,
}

/// The decision that a job has to wait on the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) delay: Duration,
    pub(crate) cause: Cause,
    /// True if the job waits for its own key.
    pub(crate) is_of_key: bool,
    /// True if every other job of the type would have to wait too.
    pub(crate) stops_type: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Open,
    Wary,
    /// The hanging keys have taken their share of the slots.
    HangingKeys,
}

/// A run that has begun.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Run {
    number: u64,
    began: Instant,
    has_hanging_slot: bool,
}

/// The end of a run, as far as it tells about the service behind the handler.
#[derive(Clone, Copy)]
pub(crate) enum Evidence<'a> {
    Works,
    /// The run has failed with this retryable error.
    Fails(&'a str),
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Opened,
    Closed,
}

impl Candidate<'_> {
    /// Returns an id that all jobs of the key share.
    pub(crate) fn key_id(&self) -> Uuid {
        self.key.map_or(Uuid::nil(), |key| Uuid::new_v5(&Uuid::nil(), key.as_bytes()))
    }
}

impl Circuits {
    /// Creates the state of a handler that may take this number of slots.
    pub(crate) fn new(settings: Breaker, slots: usize) -> Self {
        let hanging_slots = (slots / SLOTS_PER_HANGING_RUN).max(1);
        Circuits {
            settings,
            by_key: BTreeMap::new(),
            pace: Pace::default(),
            next_run: 0,
            hanging_slots,
            has_keys: false,
        }
    }

    /// Returns `None` if the job may start. `coin` spreads the returns of a burst.
    pub(crate) fn refuse(&mut self, job: Candidate<'_>, now: Instant, coin: bool) -> Option<Refusal> {
        let circuits = self.by_key.len();
        let circuit = self.by_key.get_mut(&job.key_id())?;
        circuit.seen_at = now;
        let lacks_slot = job.key.is_some() && circuit.hangs() && self.hanging_slots == 0;
        let cause = circuit.pauses(job.attempt, now).or(lacks_slot.then_some(Cause::HangingKeys))?;
        Some(Refusal {
            delay: circuit.turn_away(job, self.pace.book_for_type(circuits, now), now, coin),
            cause,
            is_of_key: job.key.is_some(),
            stops_type: !self.has_keys && circuit.pauses(Attempt::First, now).is_some(),
        })
    }

    /// Begins a run, unless the job has to wait.
    pub(crate) fn begin(&mut self, job: Candidate<'_>, now: Instant, coin: bool) -> Result<Run, Refusal> {
        if let Some(refusal) = self.refuse(job, now, coin) {
            return Err(refusal);
        }
        self.has_keys |= job.key.is_some();
        self.next_run += 1;
        let mut run = Run { number: self.next_run, began: now, has_hanging_slot: false };
        let id = job.key_id();
        if self.by_key.len() < MAX_CIRCUITS {
            self.by_key.entry(id).or_insert_with(|| Circuit::new(run));
        }
        if let Some(circuit) = self.by_key.get_mut(&id) {
            run.has_hanging_slot = job.key.is_some() && circuit.hangs();
            circuit.begin(job.attempt, run);
        }
        self.hanging_slots -= usize::from(run.has_hanging_slot);
        Ok(run)
    }

    /// Ends a run. Returns the change of its circuit, if any.
    pub(crate) fn end(
        &mut self,
        job: Candidate<'_>,
        run: Run,
        evidence: Evidence<'_>,
        now: Instant,
    ) -> Option<Change> {
        self.hanging_slots += usize::from(run.has_hanging_slot);
        let id = job.key_id();
        // Failures return sooner than successes, so the success of an earlier run counts too.
        if let Evidence::Works = evidence {
            return self.by_key.remove(&id)?.is_open().then_some(Change::Closed);
        }
        // The timeouts of a few hanging jobs arrive in a row, so a failure counts only if no job has succeeded during its run.
        let circuit = self.by_key.get_mut(&id).filter(|circuit| circuit.has_begun(run))?;
        let change = match evidence {
            Evidence::Fails(error) => circuit.fail(job, run, (error, now), self.settings),
            _ => None,
        };
        circuit.end(run, now);
        if circuit.is_blank() {
            self.by_key.remove(&id);
        }
        change
    }

    /// Closes the circuit of a listed key, which is empty for the whole type.
    pub(crate) fn close(&mut self, key: &str) {
        self.by_key.retain(|_, circuit| {
            circuit.failures().is_none_or(|failures| failures.key.as_deref().unwrap_or("") != key)
        });
    }

    /// Forgets the idle circuits. At the bound, also forgets the closed circuits that run nothing.
    pub(crate) fn sweep(&mut self, now: Instant) {
        let is_full = self.by_key.len() >= MAX_CIRCUITS;
        self.by_key.retain(|_, circuit| {
            let is_recent = now - circuit.seen_at < IDLE_TTL;
            circuit.has_runs() || is_recent && !(is_full && circuit.is_closed())
        });
    }

    /// Returns `false` if each job may start.
    pub(crate) fn may_refuse(&self) -> bool {
        self.hanging_slots == 0 || self.by_key.values().any(|circuit| !circuit.is_closed())
    }

    /// Returns the circuit of the jobs without a key, if it has a state.
    pub(crate) fn of_type(&self) -> Option<&Circuit> {
        self.by_key.get(&Uuid::nil())
    }

    pub(crate) fn has_open(&self) -> bool {
        self.by_key.values().any(Circuit::is_open)
    }

    /// Returns the circuits that are open, or for which jobs wait.
    pub(crate) fn listed(&self, now: Instant) -> impl Iterator<Item = (&Circuit, &Failures)> {
        let is_listed = move |circuit: &&Circuit| circuit.is_open() || circuit.oldest_since_ms(now).is_some();
        self.by_key.values().filter(is_listed).filter_map(|circuit| Some((circuit, circuit.failures()?)))
    }
}

#[cfg(test)]
mod tests;
