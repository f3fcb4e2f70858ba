//! The jobs that circuits have turned away. They return after a delay, and may be turned away again.

use std::time::Duration;

use tokio::time::Instant;

/// Longest delay of a job in a small backlog. It bounds the time from the end of a pause to the next try.
const MAX_USUAL_DELAY: Duration = Duration::from_secs(32);

/// Time between the returns of two jobs of a type with a large backlog. Faster returns would crowd out other jobs.
const RETURN_GAP: Duration = Duration::from_millis(10);

/// Longest delay of a job in a large backlog.
const MAX_DELAY: Duration = Duration::from_secs(512);

/// Number of a circuit's jobs that keep the usual delay in any backlog. One remains if another has tried and failed.
const EARLY_JOBS: usize = 2;

/// The time until which returning jobs use up a pace.
#[derive(Default)]
pub(super) struct Pace(Option<Instant>);

/// The backlog of all circuits of a type.
#[derive(Clone, Copy)]
pub(super) struct TypeBacklog {
    /// Time that its jobs need to return at the pace of [`RETURN_GAP`].
    booked: Duration,
    circuits: u32,
}

/// The waiting jobs of one circuit.
pub(super) struct WaitingJobs {
    /// The circuit's equal share of the type's pace.
    share: Pace,
    /// The times at which the [`EARLY_JOBS`] return.
    early_returns: [Instant; EARLY_JOBS],
    oldest: Option<Oldest>,
}

/// The job that has waited longest. It counts only until its return, because another worker may then run it.
#[derive(Clone, Copy)]
struct Oldest {
    since_ms: u64,
    returns_at: Instant,
}

impl Pace {
    /// Adds a job to the pace of a type that has this number of circuits.
    pub(super) fn book_for_type(&mut self, circuits: usize, now: Instant) -> TypeBacklog {
        TypeBacklog { booked: self.book(RETURN_GAP, now), circuits: circuits.try_into().unwrap_or(u32::MAX) }
    }

    /// Adds a job that returns `gap` after the others, and returns the time until then.
    fn book(&mut self, gap: Duration, now: Instant) -> Duration {
        let earlier = self.0.map_or(Duration::ZERO, |until| until.saturating_duration_since(now));
        let booked = MAX_DELAY.min(earlier + gap);
        self.0 = Some(now + booked);
        booked
    }
}

impl WaitingJobs {
    pub(super) fn new(now: Instant) -> Self {
        WaitingJobs { share: Pace::default(), early_returns: [now; EARLY_JOBS], oldest: None }
    }

    /// Adds a job that has waited from `since_ms` on, and returns its delay.
    pub(super) fn add(
        &mut self,
        since_ms: u64,
        pause: Duration,
        backlog: TypeBacklog,
        (now, coin): (Instant, bool),
    ) -> Duration {
        // A key that stays within its share doesn't wait for the backlogs of other keys.
        let booked = backlog.booked.min(self.share.book(RETURN_GAP * backlog.circuits, now));
        let usual = pause.min(MAX_USUAL_DELAY);
        let early = self.early_returns.iter_mut().find(|returns_at| **returns_at <= now);
        let longest = if early.is_some() { usual } else { usual.max(booked) };
        // The jobs of a burst should not all return together.
        let delay = round_down(if coin { longest / 2 } else { longest });
        if let Some(returns_at) = early {
            *returns_at = now + delay;
        }
        if self.oldest_since_ms(now).is_none_or(|oldest_ms| since_ms <= oldest_ms) {
            self.oldest = Some(Oldest { since_ms, returns_at: now + delay });
        }
        delay
    }

    pub(super) fn oldest_since_ms(&self, now: Instant) -> Option<u64> {
        self.oldest.filter(|oldest| now < oldest.returns_at).map(|oldest| oldest.since_ms)
    }
}

/// Rounds down to a power of two of seconds, and to at least one second, because each delay may need its own delay queue.
fn round_down(delay: Duration) -> Duration {
    let exponent = delay.as_secs().max(1).ilog2();
    Duration::from_secs(1 << exponent)
}
