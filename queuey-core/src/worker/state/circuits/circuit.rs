//! The failures of one key, or of a whole type, since its last success.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::Instant;
use uuid::Uuid;

use super::{
    Attempt, Candidate, Cause, Change, Run,
    waiting::{TypeBacklog, WaitingJobs},
};
use crate::{Breaker, envelope::attempt_errors::shorten};

const FIRST_PAUSE: Duration = Duration::from_secs(5);

/// Time for which a whole type keeps starting new jobs, because a burst of broken jobs looks like an outage until a healthy one runs.
const GRACE: Duration = Duration::from_secs(30);

/// Duration from which a failed run is slow.
const SLOW_RUN: Duration = Duration::from_secs(5);

/// Number of slow failures in a row from which a key hangs.
const SLOW_FAILURES: u8 = 2;

pub(crate) struct Circuit {
    state: State,
    /// `None` before the first failure.
    failures: Option<Box<Failures>>,
    /// Number of the first run since the last success.
    first_run: u64,
    running: usize,
    slow_failures: u8,
    waiting: WaitingJobs,
    /// Time at which a job last arrived or ended.
    pub(super) seen_at: Instant,
}

enum State {
    /// All jobs run. `failed` has those whose first attempts have failed.
    Closed { failed: BTreeSet<Uuid> },
    /// Only the jobs that risk little run freely: first attempts that can be retried. A failure from `opens_at` on opens the circuit.
    Wary { pauses: Pauses, opens_at: Instant },
    /// One job tries after each pause.
    Open { pauses: Pauses },
}

/// A failed retry pauses only retries, because its job may be broken.
#[derive(Clone, Copy)]
struct Pauses {
    of_first_attempts: Pause,
    of_retries: Pause,
    /// Number of the run that tries now, if any.
    trial: Option<u64>,
}

#[derive(Clone, Copy)]
struct Pause {
    length: Duration,
    /// Time from which a job may try.
    until: Instant,
}

/// The failures of a circuit, for operators.
pub(crate) struct Failures {
    /// The start of the key. `None` for the whole type.
    pub(crate) key: Option<String>,
    /// The start of the latest error.
    pub(crate) error: String,
    /// Time of the opening, and before that of the first failure.
    pub(crate) since: Instant,
}

impl Circuit {
    pub(super) fn new(first: Run) -> Self {
        Circuit {
            state: State::Closed { failed: BTreeSet::new() },
            failures: None,
            first_run: first.number,
            running: 0,
            slow_failures: 0,
            waiting: WaitingJobs::new(first.began),
            seen_at: first.began,
        }
    }

    /// Returns `None` unless such an attempt has to wait for the end of a pause, or for the job that tries.
    pub(super) fn pauses(&self, attempt: Attempt, now: Instant) -> Option<Cause> {
        let cause = if self.is_wary() { Cause::Wary } else { Cause::Open };
        (!self.pauses_for(attempt)?.allow_trial(attempt, now)).then_some(cause)
    }

    /// Returns the delay of a job that has to wait.
    pub(super) fn turn_away(
        &mut self,
        job: Candidate<'_>,
        backlog: TypeBacklog,
        now: Instant,
        coin: bool,
    ) -> Duration {
        let pauses = self.pauses_for(job.attempt).filter(|pauses| !pauses.allow_trial(job.attempt, now));
        // The wait for a slot of the hanging keys has no known end.
        let pause = pauses.map_or(Duration::MAX, |pauses| pauses.of(job.attempt).length);
        self.waiting.add(job.since_ms, pause, backlog, (now, coin))
    }

    pub(super) fn begin(&mut self, attempt: Attempt, run: Run) {
        self.running += 1;
        if self.pauses_for(attempt).is_some()
            && let State::Wary { pauses, .. } | State::Open { pauses } = &mut self.state
        {
            pauses.trial = Some(run.number);
        }
    }

    /// Records the error of a run, and the time of its failure.
    pub(super) fn fail(
        &mut self,
        job: Candidate<'_>,
        run: Run,
        (error, now): (&str, Instant),
        settings: Breaker,
    ) -> Option<Change> {
        let is_slow = now - run.began >= SLOW_RUN;
        self.slow_failures = if is_slow { self.slow_failures.saturating_add(1) } else { 0 };
        self.count_failure(job, run, now, settings);
        let has_opened = self.open_if_due(job.attempt, now);
        let since = self.failures.as_ref().filter(|_| !has_opened).map_or(now, |earlier| earlier.since);
        self.failures = Some(Box::new(Failures { key: job.key.map(shorten), error: shorten(error), since }));
        has_opened.then_some(Change::Opened)
    }

    /// Ends a run that has not succeeded. Another job may then try.
    pub(super) fn end(&mut self, run: Run, now: Instant) {
        self.running -= 1;
        self.seen_at = now;
        if let State::Wary { pauses, .. } | State::Open { pauses } = &mut self.state {
            pauses.trial.take_if(|trial| *trial == run.number);
        }
    }

    /// Returns `true` if the run began after the last success.
    pub(super) fn has_begun(&self, run: Run) -> bool {
        run.number >= self.first_run
    }

    pub(super) fn has_runs(&self) -> bool {
        self.running > 0
    }

    pub(super) fn hangs(&self) -> bool {
        self.slow_failures >= SLOW_FAILURES
    }

    /// Returns `true` if the circuit knows no more than a new one.
    pub(super) fn is_blank(&self) -> bool {
        matches!(&self.state, State::Closed { failed } if failed.is_empty())
            && !self.has_runs()
            && self.slow_failures == 0
    }

    pub(super) fn is_closed(&self) -> bool {
        matches!(self.state, State::Closed { .. })
    }

    pub(crate) fn is_wary(&self) -> bool {
        matches!(self.state, State::Wary { .. })
    }

    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state, State::Open { .. })
    }

    pub(crate) fn failures(&self) -> Option<&Failures> {
        self.failures.as_deref()
    }

    /// Returns the time until a first attempt may try.
    pub(crate) fn pause_left(&self, now: Instant) -> Duration {
        self.pauses_for(Attempt::First)
            .map_or(Duration::ZERO, |pauses| pauses.of_first_attempts.until.saturating_duration_since(now))
    }

    /// Returns the [`since_ms`](Candidate::since_ms) of the oldest job that was turned away, and has yet to return.
    pub(crate) fn oldest_since_ms(&self, now: Instant) -> Option<u64> {
        self.waiting.oldest_since_ms(now)
    }

    /// Begins the first pause after enough failed jobs, and a longer one after a failed trial.
    fn count_failure(&mut self, job: Candidate<'_>, run: Run, now: Instant, settings: Breaker) {
        match &mut self.state {
            // In a quiet hour, the retries of a few broken jobs are all that runs.
            State::Closed { .. } if job.attempt == Attempt::Retry => {}
            State::Closed { failed } => {
                failed.insert(job.job_id);
                if failed.len() >= settings.failures.into() {
                    let has_grace = job.key.is_none() && !settings.opens_at_once;
                    let opens_at = if has_grace { run.began + GRACE } else { now };
                    self.state = State::Wary { pauses: Pauses::first(settings, now), opens_at };
                }
            }
            State::Wary { pauses, .. } | State::Open { pauses } if pauses.trial == Some(run.number) => {
                pauses.lengthen(job.attempt, settings.max_pause);
                pauses.restart(job.attempt, now);
            }
            State::Wary { .. } | State::Open { .. } => {}
        }
    }

    /// Opens a wary circuit after the failure of such an attempt, unless its time has yet to come. Returns `true` if it does.
    fn open_if_due(&mut self, attempt: Attempt, now: Instant) -> bool {
        let State::Wary { mut pauses, opens_at } = self.state else { return false };
        if now < opens_at {
            return false;
        }
        pauses.restart(attempt, now);
        self.state = State::Open { pauses };
        true
    }

    /// Returns `None` if such an attempt runs freely.
    fn pauses_for(&self, attempt: Attempt) -> Option<&Pauses> {
        match &self.state {
            State::Closed { .. } => None,
            State::Wary { .. } if attempt == Attempt::First => None,
            State::Wary { pauses, .. } | State::Open { pauses } => Some(pauses),
        }
    }
}

impl Pauses {
    fn first(settings: Breaker, now: Instant) -> Self {
        let length = FIRST_PAUSE.min(settings.max_pause);
        let pause = Pause { length, until: now + length };
        Pauses { of_first_attempts: pause, of_retries: pause, trial: None }
    }

    fn of(&self, attempt: Attempt) -> Pause {
        if attempt == Attempt::Retry { self.of_retries } else { self.of_first_attempts }
    }

    fn allow_trial(&self, attempt: Attempt, now: Instant) -> bool {
        self.trial.is_none() && self.of(attempt).until <= now
    }

    /// Doubles the pause of such attempts.
    fn lengthen(&mut self, attempt: Attempt, max_pause: Duration) {
        let pause =
            if attempt == Attempt::Retry { &mut self.of_retries } else { &mut self.of_first_attempts };
        pause.length = max_pause.min(2 * pause.length);
    }

    /// Begins the pauses again after the failure of such an attempt.
    fn restart(&mut self, attempt: Attempt, now: Instant) {
        let pause = Pause { until: now + self.of(attempt).length, ..self.of(attempt) };
        self.of_retries = pause;
        if attempt != Attempt::Retry {
            self.of_first_attempts = pause;
        }
    }
}
