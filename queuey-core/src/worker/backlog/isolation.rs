//! Alternates between suspects (suspected poison jobs), which run one at a time in isolation, and ordinary
//! jobs.

use std::time::Duration;

use tokio::time::Instant;

/// Maximum time that a suspected poison job waits for the running jobs to finish.
pub(crate) const ISOLATION_WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum time that a suspected poison job runs in isolation. A poison job usually crashes its worker at
/// once, but a job that was redelivered because it hangs would block the worker forever.
const MAX_ISOLATION: Duration = Duration::from_secs(5 * 60);

/// Maximum time after an [`ISOLATION_WAIT_TIMEOUT`] in which suspected poison jobs start without isolation.
/// Another wait would probably time out too, because the same long jobs still run.
const WAIT_COOLDOWN: Duration = Duration::from_secs(5 * 60);

/// Interval of the check for lost deliveries among the waiting suspected poison jobs.
const LOST_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// State machine that decides whether ordinary jobs or a suspected poison job may start.
#[derive(Debug)]
pub(crate) struct IsolationTurns {
    /// Number of ordinary jobs that may start between two suspected poison jobs.
    full_quota: StartQuota,
    turn: Turn,
    /// Time at which the isolated job began to block other jobs, including its wait for isolation.
    ordinary_blocked_since: Option<Instant>,
    /// Deadline of the current isolation. `None` if no job is isolated.
    isolated_until: Option<Instant>,
    /// Time until which first deliveries may start beyond their quota, to make up for the last isolation.
    ordinary_turn_until: Option<Instant>,
    /// End of the [`WAIT_COOLDOWN`] after a timed-out wait.
    cooldown_until: Option<Instant>,
}

/// Kind of job that starts next: a suspected poison job, or an ordinary job (any other).
#[derive(Debug, Clone, Copy)]
enum Turn {
    /// Ordinary jobs may start, up to the remaining quota.
    Ordinary(StartQuota),
    /// A suspected poison job waits for the running jobs to finish.
    Suspect { since: Instant, next_poll: Instant },
}

/// Number of ordinary jobs that may still start before the next suspected poison job runs in isolation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StartQuota {
    /// Starts left for jobs that were never redelivered.
    pub(crate) fresh: usize,
    /// Starts left for redelivered jobs. They go before suspected poison jobs, because another crash would
    /// raise their redelivery count.
    pub(crate) redelivered: usize,
}

/// State of a suspected poison job's wait for the running jobs to finish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IsolationWait {
    /// The job keeps waiting.
    Pending,
    /// An earlier wait timed out recently, so the job starts without isolation.
    Skipped,
    /// This wait has just timed out. The job starts without isolation, and the executor logs a warning.
    TimedOut,
}

impl IsolationTurns {
    pub(crate) fn new(full_quota: StartQuota) -> Self {
        IsolationTurns {
            full_quota,
            turn: Turn::Ordinary(full_quota),
            ordinary_blocked_since: None,
            isolated_until: None,
            ordinary_turn_until: None,
            cooldown_until: None,
        }
    }

    pub(crate) fn is_ordinary_turn(&self) -> bool {
        matches!(self.turn, Turn::Ordinary(_))
    }

    /// Returns `true` if one more ordinary job may start before the next suspected poison job. Redelivered
    /// jobs have a separate quota.
    pub(crate) fn ordinary_may_start(&self, redelivered: bool, now: Instant) -> bool {
        match self.turn {
            Turn::Ordinary(quota) if redelivered => quota.redelivered > 0,
            Turn::Ordinary(quota) => {
                quota.fresh > 0 || self.ordinary_turn_until.is_some_and(|until| now < until)
            }
            Turn::Suspect { .. } => false,
        }
    }

    /// Counts a start against the quota. Does nothing while a suspected poison job waits for isolation.
    pub(crate) fn ordinary_started(&mut self, redelivered: bool) {
        if let Turn::Ordinary(quota) = &mut self.turn {
            let quota = if redelivered { &mut quota.redelivered } else { &mut quota.fresh };
            *quota = quota.saturating_sub(1);
        }
    }

    /// Lets ordinary jobs start, and resets the number that may start before the next suspected poison job.
    pub(crate) fn begin_ordinary_turn(&mut self) {
        self.turn = Turn::Ordinary(self.full_quota);
    }

    /// Records that a suspected poison job started in isolation. Ordinary jobs start next.
    pub(crate) fn isolation_started(&mut self, now: Instant) {
        self.ordinary_blocked_since = match self.turn {
            Turn::Suspect { since, .. } => Some(since),
            Turn::Ordinary(_) => Some(now),
        };
        self.isolated_until = Some(now + MAX_ISOLATION);
        self.begin_ordinary_turn();
    }

    /// Records that the isolation ended or expired. Ordinary jobs may then start for as long as they were
    /// blocked.
    pub(crate) fn isolation_ended(&mut self, now: Instant) {
        self.isolated_until = None;
        if let Some(since) = self.ordinary_blocked_since.take() {
            self.ordinary_turn_until = Some(now + now.saturating_duration_since(since));
        }
    }

    /// Returns `true` if a job has been isolated for [`MAX_ISOLATION`].
    pub(crate) fn is_isolation_expired(&self, now: Instant) -> bool {
        self.isolated_until.is_some_and(|until| until <= now)
    }

    /// Stops starting ordinary jobs, so that a suspected poison job can run once the worker is idle.
    pub(crate) fn begin_suspect_turn(&mut self, now: Instant) {
        self.turn = Turn::Suspect { since: now, next_poll: now + LOST_POLL_INTERVAL };
    }

    /// Makes suspected poison jobs wait for isolation again. Called when all running jobs have finished.
    pub(crate) fn end_cooldown(&mut self) {
        self.cooldown_until = None;
    }

    /// Decides whether a suspected poison job keeps waiting for the running jobs to finish. After a timeout,
    /// such jobs start without isolation for up to [`WAIT_COOLDOWN`].
    pub(crate) fn check_wait(&mut self, now: Instant) -> IsolationWait {
        if self.cooldown_until.is_some_and(|until| now < until) {
            return IsolationWait::Skipped;
        }
        match self.turn {
            Turn::Suspect { since, .. } if now.saturating_duration_since(since) >= ISOLATION_WAIT_TIMEOUT => {
                self.cooldown_until = Some(now + WAIT_COOLDOWN);
                IsolationWait::TimedOut
            }
            _ => IsolationWait::Pending,
        }
    }

    /// Returns `true` once per [`LOST_POLL_INTERVAL`] while a suspected poison job waits for isolation. The
    /// caller then drops the suspected poison jobs whose delivery was lost.
    pub(crate) fn take_due_poll(&mut self, now: Instant) -> bool {
        match &mut self.turn {
            Turn::Suspect { next_poll, .. } if *next_poll <= now => {
                *next_poll = now + LOST_POLL_INTERVAL;
                true
            }
            _ => false,
        }
    }

    /// Returns the time of the next poll or the isolation's deadline, whichever is first. `None` if there is
    /// neither.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let next_poll = match self.turn {
            Turn::Suspect { next_poll, .. } => Some(next_poll),
            Turn::Ordinary(_) => None,
        };
        next_poll.into_iter().chain(self.isolated_until).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL_QUOTA: StartQuota = StartQuota { fresh: 2, redelivered: 3 };

    #[test]
    fn a_suspect_waits_a_minute_and_those_after_it_do_not_wait_again() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut turns = IsolationTurns::new(FULL_QUOTA);
        turns.begin_suspect_turn(at(0));
        assert_eq!(turns.check_wait(at(0)), IsolationWait::Pending);
        assert_eq!(turns.deadline(), Some(at(1)));
        assert!(turns.take_due_poll(at(59)) && !turns.take_due_poll(at(59)));
        assert_eq!(turns.deadline(), Some(at(60)));
        assert_eq!(turns.check_wait(at(60)), IsolationWait::TimedOut);
        turns.begin_ordinary_turn();
        assert_eq!(turns.deadline(), None);
        turns.begin_suspect_turn(at(61));
        assert_eq!(turns.check_wait(at(61)), IsolationWait::Skipped);
        assert_eq!(turns.check_wait(at(359)), IsolationWait::Skipped);
        turns.begin_suspect_turn(at(361));
        assert_eq!(turns.check_wait(at(361)), IsolationWait::Pending);
        assert_eq!(turns.check_wait(at(421)), IsolationWait::TimedOut);
        turns.end_cooldown();
        turns.begin_suspect_turn(at(422));
        assert_eq!(turns.check_wait(at(422)), IsolationWait::Pending);
    }

    #[test]
    fn ordinary_jobs_get_their_quota_and_as_much_time_as_a_suspect_took() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut turns = IsolationTurns::new(FULL_QUOTA);
        let both = |turns: &IsolationTurns, now| {
            (turns.ordinary_may_start(false, now), turns.ordinary_may_start(true, now))
        };
        (0..2).for_each(|_| turns.ordinary_started(false));
        assert_eq!(both(&turns, at(0)), (false, true));
        (0..4).for_each(|_| turns.ordinary_started(true));
        assert_eq!(both(&turns, at(0)), (false, false));
        turns.begin_suspect_turn(at(0));
        assert_eq!((both(&turns, at(0)), turns.is_ordinary_turn()), ((false, false), false));
        // The suspect waits for three seconds and runs for two.
        turns.isolation_started(at(3));
        assert_eq!(turns.deadline(), Some(at(303)));
        assert!(turns.is_isolation_expired(at(303)) && !turns.is_isolation_expired(at(302)));
        turns.isolation_ended(at(5));
        assert_eq!((both(&turns, at(5)), turns.is_ordinary_turn()), ((true, true), true));
        assert_eq!(turns.deadline(), None);
        (0..9).for_each(|_| turns.ordinary_started(false));
        assert!(turns.ordinary_may_start(false, at(9)) && !turns.ordinary_may_start(false, at(10)));
    }
}
