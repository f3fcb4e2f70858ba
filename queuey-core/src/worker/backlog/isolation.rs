//! Whose turn it is while suspects wait: theirs, one at a time and alone, or that of all others. Pure.

use std::time::Duration;

use tokio::time::Instant;

/// How long a suspect waits for what runs to end.
pub(crate) const WAIT: Duration = Duration::from_secs(60);

/// How long one that runs alone has the worker to itself. What kills a worker mostly does so at once; what hangs, and came
/// back for that, would hold up everything for ever.
const ALONE: Duration = Duration::from_secs(5 * 60);

/// After a wait in vain, how long suspects don't wait: what they would wait for still runs.
const PAUSE: Duration = Duration::from_secs(5 * 60);

/// How often suspects that wait are looked at: they may have been lost.
const LOOK: Duration = Duration::from_secs(1);

/// The turns of a worker.
#[derive(Debug)]
pub(crate) struct Turns {
    /// What the others have in one turn.
    whole: Left,
    turn: Turn,
    /// Since when the others have waited for the suspect that runs alone.
    alone_since: Option<Instant>,
    /// Until when it has the worker to itself.
    alone_until: Option<Instant>,
    /// Until when the others have as much time as that took.
    time_until: Option<Instant>,
    /// Until when no suspect waits, because a wait was in vain.
    paused_until: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
enum Turn {
    /// So many of the others may still start.
    Others(Left),
    /// A suspect waits for what runs to end.
    Suspect { since: Instant, look: Instant },
}

/// How many of the others may still start in their turn, where its time is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Left {
    /// Of those that were never handed out before.
    pub(crate) fresh: usize,
    /// Of those that were. They go ahead of the suspects, lest one takes them down with it once more.
    pub(crate) counted: usize,
}

/// What a suspect whose turn it is may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Patience {
    /// It waits for what runs.
    Waits,
    /// It is run beside that.
    Over,
    /// As `Over`, for the first time: worth a warning.
    JustOver,
}

impl Turns {
    pub(crate) fn new(whole: Left) -> Self {
        Turns {
            whole,
            turn: Turn::Others(whole),
            alone_since: None,
            alone_until: None,
            time_until: None,
            paused_until: None,
        }
    }

    /// Whether it is the turn of the others.
    pub(crate) fn is_of_others(&self) -> bool {
        matches!(self.turn, Turn::Others(_))
    }

    /// Whether one more of the others may start in their turn.
    pub(crate) fn others_may_start(&self, counted: bool, now: Instant) -> bool {
        match self.turn {
            Turn::Others(left) if counted => left.counted > 0,
            Turn::Others(left) => left.fresh > 0 || self.time_until.is_some_and(|until| now < until),
            Turn::Suspect { .. } => false,
        }
    }

    /// One of the others started.
    pub(crate) fn other_started(&mut self, counted: bool) {
        if let Turn::Others(left) = &mut self.turn {
            let left = if counted { &mut left.counted } else { &mut left.fresh };
            *left = left.saturating_sub(1);
        }
    }

    /// The others have a whole turn again, for no suspect may start, or one was started beside them.
    pub(crate) fn give_to_others(&mut self) {
        self.turn = Turn::Others(self.whole);
    }

    /// A suspect starts alone. The others have a whole turn after it.
    pub(crate) fn alone(&mut self, now: Instant) {
        self.alone_since = match self.turn {
            Turn::Suspect { since, .. } => Some(since),
            Turn::Others(_) => Some(now),
        };
        self.alone_until = Some(now + ALONE);
        self.give_to_others();
    }

    /// What ran alone has ended, or is not alone any more. The others have as long as they waited for it.
    pub(crate) fn alone_ended(&mut self, now: Instant) {
        self.alone_until = None;
        if let Some(since) = self.alone_since.take() {
            self.time_until = Some(now + now.saturating_duration_since(since));
        }
    }

    /// Whether what runs alone has had the worker to itself for long enough.
    pub(crate) fn is_alone_for_long(&self, now: Instant) -> bool {
        self.alone_until.is_some_and(|until| until <= now)
    }

    pub(crate) fn give_to_suspects(&mut self, now: Instant) {
        self.turn = Turn::Suspect { since: now, look: now + LOOK };
    }

    /// What has been waited for in vain has ended.
    pub(crate) fn nothing_runs(&mut self) {
        self.paused_until = None;
    }

    /// How much longer a suspect whose turn it is waits for what runs.
    pub(crate) fn patience(&mut self, now: Instant) -> Patience {
        if self.paused_until.is_some_and(|until| now < until) {
            return Patience::Over;
        }
        match self.turn {
            Turn::Suspect { since, .. } if now.saturating_duration_since(since) >= WAIT => {
                self.paused_until = Some(now + PAUSE);
                Patience::JustOver
            }
            _ => Patience::Waits,
        }
    }

    /// Whether it is time to look at the suspects that wait.
    pub(crate) fn is_time_to_look(&mut self, now: Instant) -> bool {
        match &mut self.turn {
            Turn::Suspect { look, .. } if *look <= now => {
                *look = now + LOOK;
                true
            }
            _ => false,
        }
    }

    /// When there is something to do again.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let look = match self.turn {
            Turn::Suspect { look, .. } => Some(look),
            Turn::Others(_) => None,
        };
        look.into_iter().chain(self.alone_until).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: Left = Left { fresh: 2, counted: 3 };

    #[test]
    fn a_suspect_waits_a_minute_and_those_after_it_do_not_wait_again() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut turns = Turns::new(WHOLE);
        turns.give_to_suspects(at(0));
        assert_eq!(turns.patience(at(0)), Patience::Waits);
        assert_eq!(turns.deadline(), Some(at(1)));
        assert!(turns.is_time_to_look(at(59)) && !turns.is_time_to_look(at(59)));
        assert_eq!(turns.deadline(), Some(at(60)));
        assert_eq!(turns.patience(at(60)), Patience::JustOver);
        turns.give_to_others();
        assert_eq!(turns.deadline(), None);
        turns.give_to_suspects(at(61));
        assert_eq!(turns.patience(at(61)), Patience::Over);
        assert_eq!(turns.patience(at(359)), Patience::Over);
        turns.give_to_suspects(at(361));
        assert_eq!(turns.patience(at(361)), Patience::Waits);
        assert_eq!(turns.patience(at(421)), Patience::JustOver);
        turns.nothing_runs();
        turns.give_to_suspects(at(422));
        assert_eq!(turns.patience(at(422)), Patience::Waits);
    }

    #[test]
    fn the_others_have_so_many_starts_in_a_turn_and_as_long_as_a_suspect_had() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut turns = Turns::new(WHOLE);
        let both =
            |turns: &Turns, now| (turns.others_may_start(false, now), turns.others_may_start(true, now));
        (0..2).for_each(|_| turns.other_started(false));
        assert_eq!(both(&turns, at(0)), (false, true));
        (0..4).for_each(|_| turns.other_started(true));
        assert_eq!(both(&turns, at(0)), (false, false));
        turns.give_to_suspects(at(0));
        assert_eq!((both(&turns, at(0)), turns.is_of_others()), ((false, false), false));
        // It waited for three seconds, and ran for two.
        turns.alone(at(3));
        assert_eq!(turns.deadline(), Some(at(303)));
        assert!(turns.is_alone_for_long(at(303)) && !turns.is_alone_for_long(at(302)));
        turns.alone_ended(at(5));
        assert_eq!((both(&turns, at(5)), turns.is_of_others()), ((true, true), true));
        assert_eq!(turns.deadline(), None);
        (0..9).for_each(|_| turns.other_started(false));
        assert!(turns.others_may_start(false, at(9)) && !turns.others_may_start(false, at(10)));
    }
}
