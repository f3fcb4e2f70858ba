//! The id of a key with a concurrency, and the due times of its held outbox rows. No I/O.
//!
//! A *held* row has a due time that never comes, and that consists of the id of its key, a line and a rank. The index of the
//! due times therefore lists the jobs of each key in their order, and no relay reads past them. Earlier versions take
//! such a row for a delayed one.

use std::{fmt, fmt::Display};

use queuey_core::{
    Envelope,
    store::{KeyLimit, held_priority},
};
use uuid::Uuid;

use crate::{
    Result,
    database::{
        bulk::PlainKey,
        records::{Field, RowReader},
    },
};

/// The lowest due time of a held row.
pub(super) const HELD: i64 = 1 << 62;

/// Number of the ranks of one priority: one for each length of a firm reservation, and one for jobs that get none.
const TURNS: i64 = 8;

/// Number of the due times of one line.
pub(super) const RANKS: i64 = 256 * TURNS;

/// The shortest time for which a returning job keeps its next place from the other lines.
const MIN_FIRM_MS: i64 = 30_000;

/// Number of the lines of one key. Further job types share them.
pub(crate) const LINES: usize = 8;

/// Number of the due times of one key.
pub(super) const SPAN: i64 = RANKS * LINES as i64;

/// The id of a key, which is the lowest due time of its held rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyId(i64);

/// The name of a *line*: the jobs of a key that have one type and one queue.
pub(crate) type Line = std::num::NonZeroU32;

/// The place of a line in the outbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LineAddress {
    pub(crate) key: KeyId,
    /// Less than [`LINES`].
    pub(crate) position: usize,
}

/// The order of the held jobs of a key. The lowest rank is released first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank(i64);

impl KeyId {
    pub(crate) fn new(scope: &str, KeyLimit { set, group, key, .. }: &KeyLimit) -> Self {
        let name = format!("{scope}\0{set}\0{group}\0{key}");
        // The version and the variant of a UUID leave its last 62 bits alone.
        let hash = Uuid::new_v5(&Uuid::nil(), name.as_bytes()).as_u64_pair().1 % HELD as u64;
        // The highest due time stands for a row that is set aside.
        Self::of_due_time(HELD + (hash as i64).min(HELD - 2 * SPAN))
    }

    /// Reads an id as it is displayed. Returns `None` for any other text.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        text.parse().ok().filter(|id| (HELD..i64::MAX - SPAN).contains(id)).map(Self::of_due_time)
    }

    pub(crate) fn random_byte(self) -> u8 {
        (self.0 / SPAN).to_le_bytes()[0]
    }

    pub(crate) fn as_uuid(self) -> Uuid {
        Uuid::from_u64_pair(0, self.0.unsigned_abs())
    }

    pub(super) fn of_due_time(due_at: i64) -> Self {
        KeyId(due_at - due_at % SPAN)
    }
}

impl Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl PlainKey for KeyId {}

impl Field for Option<KeyId> {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Ok(KeyId::parse(&row.text()?))
    }
}

pub(crate) fn line_of(job: &Envelope) -> Line {
    let hash = Uuid::new_v5(&Uuid::nil(), format!("{}\0{}", job.job_type, job.queue).as_bytes());
    Line::new(hash.as_fields().0).unwrap_or(Line::MIN)
}

impl LineAddress {
    pub(super) fn of_due_time(due_at: i64) -> Self {
        LineAddress { key: KeyId::of_due_time(due_at), position: (due_at % SPAN / RANKS) as usize }
    }

    pub(super) fn due_time(self, rank: Rank) -> i64 {
        self.key.0 + self.position as i64 * RANKS + rank.0
    }
}

impl Rank {
    pub(super) const FIRST: Rank = Rank(0);

    /// Returns the rank of a job. Within its priority, a job that has had its turn precedes the others. Such a job
    /// passes the time of its latest trip over the broker, and its next reservation is firm for about twice as long.
    pub(crate) fn of(job: &Envelope, trip_ms: Option<i64>) -> Self {
        let covers = |turn: &i64| Rank(*turn).firm_ms() >= trip_ms.map(|trip| trip.saturating_mul(2));
        Rank(i64::from(u8::MAX - held_priority(job)) * TURNS + (0..TURNS).rev().find(covers).unwrap_or(0))
    }

    pub(crate) fn priority(self) -> u8 {
        u8::MAX - (self.0 / TURNS) as u8
    }

    /// Returns the length of the job's firm reservation, or `None` unless the job has had its turn.
    pub(crate) fn firm_ms(self) -> Option<i64> {
        let turn = self.0 % TURNS;
        (turn < TURNS - 1).then(|| MIN_FIRM_MS << (TURNS - 2 - turn))
    }

    pub(super) fn of_due_time(due_at: i64) -> Self {
        Rank(due_at % RANKS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_ids_never_change() {
        let limit = serde_json::from_str(r#"{"set":"shop","group":"export","key":"7","limit":2}"#).unwrap();
        assert_eq!(KeyId::new("eu", &limit).to_string(), "8080311057639260160");
    }

    #[test]
    fn a_firm_reservation_covers_two_trips_up_to_32_minutes() {
        let job = Envelope::raw("export", "shop.exports", Box::default());
        let lengths = [None, Some(0), Some(15_000), Some(35_000), Some(i64::MAX)]
            .map(|trip| Rank::of(&job, trip).firm_ms());
        assert_eq!(lengths, [None, Some(30_000), Some(30_000), Some(120_000), Some(1_920_000)]);
    }
}
