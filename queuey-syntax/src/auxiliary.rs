//! The queues that queuey creates beside a work queue. No other code spells their names.

/// Default name suffix of dead-letter queues.
pub const DEAD_SUFFIX: &str = ".dead";

/// Default name suffix of hold queues, which a dot and the delay follow.
pub const HOLD_SUFFIX: &str = ".deferred";

/// Name suffix of the queue that stores the state of a queue's schedules.
pub const SCHEDULE_QUEUE_SUFFIX: &str = ".cron";

/// Name suffix of the queue through which workers share the rate limits of a queue.
pub const PERMIT_QUEUE_SUFFIX: &str = ".rate-permits";

/// Name suffix of the marker queue whose existence pauses a queue.
pub const PAUSE_MARKER_SUFFIX: &str = ".paused";

/// Name suffix of the queue that records the numbers of shards that a queue has had.
pub const SHARD_COUNTS_SUFFIX: &str = ".shard-counts";

/// Text between the queue and the job in the name of an intake queue.
pub const INTAKE_INFIX: &str = ".intake.";

/// Text between the queue and the number in the name of a delay level.
pub const LEVEL_INFIX: &str = ".delay.";

/// Regular expression for the name suffix of any shard.
pub const SHARD_PATTERN: &str = r"\.s\d+\.\d+";

/// Regular expression for the queues that have a [single active consumer](Auxiliary::has_single_consumer).
pub const SINGLE_CONSUMER_PATTERN: &str = r"\.(rate-permits|cron|s\d+\.\d+|intake\..+)$";

/// The kind of an auxiliary queue. Its *owner* is a work queue, unless the variant names another.
///
/// Match on it without a wildcard, so that the compiler shows each tool that a new kind concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Auxiliary<'a> {
    /// Stores dead letters.
    DeadLetters,
    /// Delays jobs by this number of milliseconds, as a classic queue that expires.
    Hold(u32),
    /// Delays jobs by 2ⁿ seconds.
    Level(u32),
    /// Delays ordered jobs by their last second. It is named like a level, so that tools and permissions cover it.
    KeyedLevel,
    /// Stores the state of schedules.
    Schedules,
    /// Carries the permits of shared rates.
    Permits,
    /// Pauses its owner for workers without a control log.
    PauseMarker,
    /// Locks the schedule or the source with this hash.
    RunLock(&'a str),
    /// Locks any queue for the one scan that reads it.
    Scan,
    /// Shows that a second scan waits for that lock.
    NextScan,
    /// Stores ordered jobs. The fields are the number of shards and the index.
    Shard(u16, u16),
    /// Stores the counters and due times of a shard's jobs. Its owner is the shard.
    ShardState,
    /// Records the numbers of shards that its owner has had.
    ShardCounts,
    /// Records the queues and the control log that its owner has taken over in a rename.
    FormerNames,
    /// Receives the events of the job with this name.
    Intake(&'a str),
    /// Carries control messages. Its owner is the prefix of a queue set.
    ControlLog,
    /// Stores cancellations. Its owner is a control log.
    CancelLog,
    /// Stores the older cancellations in packs. Its owner is a control log.
    CancelPacks,
    /// Announces a worker on a slow link. Its owner is a control log.
    SlowLink,
}

use Auxiliary::*;

impl<'a> Auxiliary<'a> {
    /// One value of each kind, in the order in which [`parse`](Self::parse) prefers them.
    #[rustfmt::skip]
    pub const KINDS: [Self; 19] = [
        DeadLetters, Schedules, Permits, PauseMarker, ShardCounts, NextScan, Scan, KeyedLevel, ShardState,
        FormerNames, ControlLog, CancelLog, CancelPacks, SlowLink, RunLock("*"), Hold(1_000), Level(0), Shard(1, 0),
        Intake("*"),
    ];

    /// Returns the name of this queue of `owner`, with the default suffixes.
    pub fn name(self, owner: &str) -> String {
        let suffix = match self {
            DeadLetters => DEAD_SUFFIX,
            Hold(ms) => &format!("{HOLD_SUFFIX}.{ms}"),
            Level(level) => &format!("{LEVEL_INFIX}{level:02}"),
            KeyedLevel => ".delay.000",
            Schedules => SCHEDULE_QUEUE_SUFFIX,
            Permits => PERMIT_QUEUE_SUFFIX,
            PauseMarker => PAUSE_MARKER_SUFFIX,
            RunLock(hash) => &format!(".run-{hash}.lock"),
            Scan => ".scan",
            NextScan => ".next.scan",
            Shard(count, index) => &format!(".s{count}.{index}"),
            ShardState => ".state",
            ShardCounts => SHARD_COUNTS_SUFFIX,
            FormerNames => ".former-names",
            Intake(job) => &format!("{INTAKE_INFIX}{job}"),
            ControlLog => ".control",
            CancelLog => ".cancel",
            CancelPacks => ".packs",
            SlowLink => ".slow",
        };
        [owner, suffix].concat()
    }

    /// Returns the owner and the kind of a queue, or `None` for another name. The name of an intake queue ends with
    /// that of a job, so only the queue's arguments show whether `q.intake.daily.cron` is one.
    pub fn parse(name: &'a str) -> Option<(&'a str, Self)> {
        Self::parse_with(name, DEAD_SUFFIX)
    }

    /// Parses a name like [`parse`](Self::parse), for a backend with another suffix of dead-letter queues.
    pub fn parse_with(name: &'a str, dead_suffix: &str) -> Option<(&'a str, Self)> {
        let dead = name.strip_suffix(dead_suffix).map(|owner| (owner, DeadLetters));
        let others = Self::KINDS[1..].iter().filter_map(|kind| kind.split(name));
        dead.into_iter().chain(others).find(|(owner, _)| !owner.is_empty())
    }

    /// Returns the owner if `name` has the form of this kind. The fields of `self` have no effect.
    pub fn owner(self, name: &'a str) -> Option<&'a str> {
        Some(self.split(name)?.0)
    }

    /// Returns `true` if the queue has `x-single-active-consumer`.
    pub fn has_single_consumer(self) -> bool {
        match self {
            Schedules | Permits | Shard(..) | Intake(_) => true,
            DeadLetters | Hold(_) | Level(_) | KeyedLevel | PauseMarker | RunLock(_) | Scan | NextScan => {
                false
            }
            ShardState | ShardCounts | FormerNames | ControlLog | CancelLog | CancelPacks | SlowLink => false,
        }
    }

    /// Returns `true` if delayed jobs wait in the queue.
    pub fn has_delayed_jobs(self) -> bool {
        match self {
            Hold(_) | Level(_) | KeyedLevel => true,
            DeadLetters | Schedules | Permits | PauseMarker | RunLock(_) | Scan | NextScan | Shard(..) => {
                false
            }
            ShardState | ShardCounts | FormerNames | Intake(_) => false,
            ControlLog | CancelLog | CancelPacks | SlowLink => false,
        }
    }

    /// Returns `true` if the queue is a stream.
    pub fn is_stream(self) -> bool {
        match self {
            FormerNames | ControlLog | CancelLog | CancelPacks => true,
            DeadLetters | Hold(_) | Level(_) | KeyedLevel | Schedules | Permits | PauseMarker
            | RunLock(_) => false,
            Scan | NextScan | Shard(..) | ShardState | ShardCounts | Intake(_) | SlowLink => false,
        }
    }

    fn split(self, name: &'a str) -> Option<(&'a str, Self)> {
        let fixed = || Some((name.strip_suffix(&self.name(""))?, self));
        let number = |digits: &str| digits.parse::<u32>().ok().filter(|_| !digits.starts_with('+'));
        match self {
            Hold(_) => name
                .rsplit_once('.')
                .and_then(|(rest, ms)| Some((rest.strip_suffix(HOLD_SUFFIX)?, Hold(number(ms)?)))),
            Level(_) => {
                name.rsplit_once(LEVEL_INFIX).and_then(|(owner, level)| Some((owner, Level(number(level)?))))
            }
            RunLock(_) => {
                name.strip_suffix(".lock")?.rsplit_once(".run-").map(|(owner, hash)| (owner, RunLock(hash)))
            }
            Intake(_) => name.split_once(INTAKE_INFIX).map(|(owner, job)| (owner, Intake(job))),
            Shard(..) => {
                let (owner, numbers) = name.rsplit_once(".s")?;
                let (count, index) = numbers.split_once('.')?;
                let (count, index) = (count.parse().ok()?, index.parse().ok()?);
                (index < count).then_some((owner, Shard(count, index)))
            }
            ShardState => fixed().filter(|(owner, _)| Shard(1, 0).split(owner).is_some()),
            CancelLog | CancelPacks | SlowLink => {
                fixed().filter(|(owner, _)| ControlLog.split(owner).is_some())
            }
            DeadLetters | KeyedLevel | Schedules | Permits | PauseMarker | Scan | NextScan | ShardCounts
            | FormerNames | ControlLog => fixed(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_on_the_broker_never_change() {
        for (owner, kind, name) in [
            ("a.q", DeadLetters, "a.q.dead"),
            ("a.q", Hold(30_000), "a.q.deferred.30000"),
            ("a.q", Level(7), "a.q.delay.07"),
            ("a.q", KeyedLevel, "a.q.delay.000"),
            ("a.q", Schedules, "a.q.cron"),
            ("a.q", Permits, "a.q.rate-permits"),
            ("a.q", PauseMarker, "a.q.paused"),
            ("a.q", RunLock("0f"), "a.q.run-0f.lock"),
            ("a.q.dead", Scan, "a.q.dead.scan"),
            ("a.q.dead", NextScan, "a.q.dead.next.scan"),
            ("a.q", Shard(16, 12), "a.q.s16.12"),
            ("a.q.s16.12", ShardState, "a.q.s16.12.state"),
            ("a.q", ShardCounts, "a.q.shard-counts"),
            ("a.q", FormerNames, "a.q.former-names"),
            ("a.q", Intake("mails.send"), "a.q.intake.mails.send"),
            ("a", ControlLog, "a.control"),
            ("a.control", CancelLog, "a.control.cancel"),
            ("a.control", CancelPacks, "a.control.packs"),
            ("a.control", SlowLink, "a.control.slow"),
        ] {
            assert_eq!((&*kind.name(owner), Auxiliary::parse(name)), (name, Some((owner, kind))));
        }
    }

    #[test]
    fn similar_names_belong_to_no_queue() {
        for name in [
            "a.q",
            "a.slow",
            "a.cancel",
            "a.state",
            "a.deferred.soon",
            "a.delay.+1",
            ".dead",
            "a.q.7",
            "a.s2.2",
        ] {
            assert_eq!(Auxiliary::parse(name), None, "{name}");
        }
        assert_eq!(Auxiliary::parse_with("a.dead", ".failed"), None);
        assert_eq!(Auxiliary::parse_with("a.failed", ".failed"), Some(("a", DeadLetters)));
    }
}
