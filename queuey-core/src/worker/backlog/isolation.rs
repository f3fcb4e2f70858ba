//! Whose turn it is while suspects wait: theirs, one at a time and alone, or that of all others. Pure.

use std::time::Duration;

use tokio::time::Instant;

/// How long a suspect waits for what runs to end.
pub(crate) const ISOLATION_WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How long one that runs alone has the worker to itself. What kills a worker mostly does so at once; what hangs, and came
/// back for that, would hold up everything for ever.
const MAX_ISOLATION: Duration = Duration::from_secs(5 * 60);

/// After a wait in vain, how long suspects don't wait: what they would wait for still runs.
const WAIT_COOLDOWN: Duration = Duration::from_secs(5 * 60);

/// How often suspects that wait are looked at: they may have been lost.
const LOST_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The turns of a worker.
#[derive(Debug)]
pub(crate) struct IsolationTurns {
    /// What the others have in one turn.
    full_quota: StartQuota,
    turn: Turn,
    /// Since when the others have waited for the suspect that runs alone.
    ordinary_blocked_since: Option<Instant>,
    /// Until when it has the worker to itself.
    isolated_until: Option<Instant>,
    /// Until when the others have as much time as that took.
    ordinary_turn_until: Option<Instant>,
    /// Until when no suspect waits, because a wait was in vain.
    cooldown_until: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
enum Turn {
    /// So many of the others may still start.
    Ordinary(StartQuota),
    /// A suspect waits for what runs to end.
    Suspect { since: Instant, next_poll: Instant },
}

/// How many of the others may still start in their turn, where its time is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StartQuota {
    /// Of those that were never handed out before.
    pub(crate) fresh: usize,
    /// Of those that were. They go ahead of the suspects, lest one takes them down with it once more.
    pub(crate) redelivered: usize,
}

/// What a suspect whose turn it is may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IsolationWait {
    /// It waits for what runs.
    Pending,
    /// It is run beside that.
    Skipped,
    /// As `Skipped`, for the first time: worth a warning.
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

    /// Whether it is the turn of the others.
    pub(crate) fn is_ordinary_turn(&self) -> bool {
        matches!(self.turn, Turn::Ordinary(_))
    }

    /// Whether one more of the others may start in their turn.
    pub(crate) fn ordinary_may_start(&self, redelivered: bool, now: Instant) -> bool {
        match self.turn {
            Turn::Ordinary(quota) if redelivered => quota.redelivered > 0,
            Turn::Ordinary(quota) => {
                quota.fresh > 0 || self.ordinary_turn_until.is_some_and(|until| now < until)
            }
            Turn::Suspect { .. } => false,
        }
    }

    /// One of the others started.
    pub(crate) fn ordinary_started(&mut self, redelivered: bool) {
        if let Turn::Ordinary(quota) = &mut self.turn {
            let quota = if redelivered { &mut quota.redelivered } else { &mut quota.fresh };
            *quota = quota.saturating_sub(1);
        }
    }

    /// The others have a whole turn again, for no suspect may start, or one was started beside them.
    pub(crate) fn begin_ordinary_turn(&mut self) {
        self.turn = Turn::Ordinary(self.full_quota);
    }

    /// A suspect starts alone. The others have a whole turn after it.
    pub(crate) fn isolation_started(&mut self, now: Instant) {
        self.ordinary_blocked_since = match self.turn {
            Turn::Suspect { since, .. } => Some(since),
            Turn::Ordinary(_) => Some(now),
        };
        self.isolated_until = Some(now + MAX_ISOLATION);
        self.begin_ordinary_turn();
    }

    /// What ran alone has ended, or is not alone any more. The others have as long as they waited for it.
    pub(crate) fn isolation_ended(&mut self, now: Instant) {
        self.isolated_until = None;
        if let Some(since) = self.ordinary_blocked_since.take() {
            self.ordinary_turn_until = Some(now + now.saturating_duration_since(since));
        }
    }

    /// Whether what runs alone has had the worker to itself for long enough.
    pub(crate) fn is_isolation_expired(&self, now: Instant) -> bool {
        self.isolated_until.is_some_and(|until| until <= now)
    }

    pub(crate) fn begin_suspect_turn(&mut self, now: Instant) {
        self.turn = Turn::Suspect { since: now, next_poll: now + LOST_POLL_INTERVAL };
    }

    /// What has been waited for in vain has ended.
    pub(crate) fn end_cooldown(&mut self) {
        self.cooldown_until = None;
    }

    /// How much longer a suspect whose turn it is waits for what runs.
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

    /// Whether it is time to look at the suspects that wait.
    pub(crate) fn take_due_poll(&mut self, now: Instant) -> bool {
        match &mut self.turn {
            Turn::Suspect { next_poll, .. } if *next_poll <= now => {
                *next_poll = now + LOST_POLL_INTERVAL;
                true
            }
            _ => false,
        }
    }

    /// When there is something to do again.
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
    fn the_others_have_so_many_starts_in_a_turn_and_as_long_as_a_suspect_had() {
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
        // It waited for three seconds, and ran for two.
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
