//! Stored times, and the order of ids in time. No I/O.

use std::time::Duration;

use uuid::Uuid;

/// A time that never comes.
pub(crate) const NEVER: i64 = i64::MAX;

/// Time for which a job that may be replayed keeps its mark, its cursor and its group.
pub(crate) const REPLAY_WINDOW: Duration = Duration::from_secs(400 * 86_400);

/// Largest difference between the time in an id and the creation of its row, for which the id orders a list.
const MAX_ID_AGE_MS: u64 = 60_000;

/// Returns `true` if an id starts with about this time.
pub(crate) fn orders_by_time(id: Uuid, now: i64) -> bool {
    id.get_version_num() == 7 && (id.as_u64_pair().0 >> 16).abs_diff(now.unsigned_abs()) <= MAX_ID_AGE_MS
}

/// Returns the place in lists of a row that is created now. Places sort like the ids that start with a time.
pub(crate) fn place(id: Uuid, now: i64) -> Uuid {
    match orders_by_time(id, now) {
        true => id,
        false => Uuid::from_u128(u128::from(now.unsigned_abs()) << 80 | id.as_u128() & (u128::MAX >> 48)),
    }
}

/// Returns a place above all ids that start with the time of their creation.
pub(crate) fn end_of_timed_ids(now: i64) -> Uuid {
    place(Uuid::nil(), now + 3_600_000)
}

/// Converts a time or a count for a column.
pub(crate) fn signed(number: u64) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

/// Converts a stored time or count. A negative one becomes zero.
pub(crate) fn unsigned(number: i64) -> u64 {
    number.try_into().unwrap_or(0)
}

pub(crate) fn duration_of(ms: i64) -> Duration {
    Duration::from_millis(unsigned(ms))
}
