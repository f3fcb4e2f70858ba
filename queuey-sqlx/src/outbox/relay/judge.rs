//! Decides what a failed publish means for its row. No I/O.

use std::time::Duration;

use queuey_core::Error;

use crate::table::outbox::{
    due::{DueRow, Penalty},
    selection::EVENT_LABEL,
};

/// Number of permanent failures after which a row is set aside.
const MAX_TRIES: i64 = 10;

/// The same number for a row that keeps its place. Its pauses don't grow, so it needs more tries for the same time.
const MAX_TRIES_IN_PLACE: i64 = 1 << (MAX_TRIES - 1);

/// Number of steps in which the pause of an unconfirmed event grows.
const MAX_UNCONFIRMED_STEPS: i64 = 5;

/// Longest pause of a forbidden event, in seconds.
const MAX_FORBIDDEN_SECONDS: u64 = 30;

/// Returns `true` if one subscriber has refused an event that the others may have.
pub(super) fn is_partly_delivered(error: &Error) -> bool {
    matches!(error, Error::Refused { queue, .. } if queue.starts_with(EVENT_LABEL))
}

/// Inputs of [`judge`] besides the error.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) row: &'a DueRow,
    pub(super) has_key: bool,
    pub(super) is_event: bool,
    /// Time since the enqueue.
    pub(super) age: Duration,
    /// True if the relay of another virtual host may have the row's queue.
    pub(super) is_contested: bool,
    pub(super) retry_pause: Duration,
}

/// Returns the penalty for an error, or for a malformed row with `None`.
pub(super) fn judge(
    error: Option<&Error>,
    Case { row, has_key, is_event, age, is_contested, retry_pause }: Case<'_>,
) -> Penalty {
    let failures = row.tries.failures().saturating_add(1);
    // Each try of an event repeats it for the healthy subscribers, so its pauses grow faster.
    let event_pause =
        |most| Penalty::Pause(retry_pause.saturating_mul(3u32.pow(failures.min(most) as u32 - 1)));
    let keeps_place = match error {
        Some(error) if is_partly_delivered(error) && failures >= MAX_TRIES => return Penalty::SetAside,
        Some(error) if is_partly_delivered(error) => return event_pause(MAX_TRIES),
        // One subscriber may have no leader, or the connection may have failed before any delivery.
        Some(Error::Unconfirmed { .. }) if is_event && !has_key => return event_pause(MAX_UNCONFIRMED_STEPS),
        // Such events of all exchanges share a lane, so a forbidden one must let the others pass. Its pause doubles
        // with its age. Whole seconds let the rows of a batch share a statement.
        Some(Error::AccessRefused { .. }) if is_event && !has_key => {
            let pause = Duration::from_secs(age.as_secs().min(MAX_FORBIDDEN_SECONDS));
            return Penalty::Wait(pause.max(retry_pause));
        }
        Some(
            Error::NotConnected
            | Error::AccessRefused { .. }
            | Error::Blocked { .. }
            | Error::Unconfirmed { .. }
            | Error::Refused { .. }
            | Error::Unavailable { .. },
        ) => return Penalty::None,
        Some(Error::Unroutable { .. }) if is_contested => return Penalty::None,
        // Such a job is like a dead letter: the later jobs of its key continue.
        None | Some(Error::TooLarge { .. } | Error::InvalidOption { .. }) => false,
        Some(_) => has_key,
    };
    match failures {
        ..MAX_TRIES_IN_PLACE if keeps_place => Penalty::Try,
        MAX_TRIES.. => Penalty::SetAside,
        _ => Penalty::Pause(retry_pause.saturating_mul(1 << (failures - 1))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::outbox::due::Tries;

    fn row(tries: i64) -> DueRow {
        DueRow { id: 1, tries: Tries::Failed(tries), due_at: 0 }
    }

    fn case(row: &DueRow, has_key: bool) -> Case<'_> {
        let retry_pause = Duration::from_secs(1);
        Case { row, has_key, is_event: false, age: Duration::ZERO, is_contested: false, retry_pause }
    }

    fn penalty(error: &Error, tries: i64, has_key: bool) -> Penalty {
        judge(Some(error), case(&row(tries), has_key))
    }

    #[test]
    fn a_forbidden_row_uses_no_try_and_only_an_event_without_an_order_leaves_its_place() {
        let forbidden = Error::AccessRefused { what: String::new() };
        assert_eq!([false, true].map(|has_key| penalty(&forbidden, 999, has_key)), [Penalty::None; 2]);
        let of_event = |has_key, seconds| {
            let age = Duration::from_secs(seconds);
            judge(Some(&forbidden), Case { is_event: true, age, ..case(&row(999), has_key) })
        };
        let waits = [1, 4, 30].map(|seconds| Penalty::Wait(Duration::from_secs(seconds)));
        assert_eq!([0, 4, 86_400].map(|age| of_event(false, age)), waits);
        assert_eq!(of_event(true, 4), Penalty::None);
    }

    #[test]
    fn the_pause_doubles_until_the_tenth_failure() {
        let pauses =
            [1, 2, 4, 8, 16, 32, 64, 128, 256].map(|pause| Penalty::Pause(Duration::from_secs(pause)));
        let penalties = (0..10).map(|tries| penalty(&Error::TooLarge { size: 2, limit: 1 }, tries, true));
        assert!(penalties.eq(pauses.into_iter().chain([Penalty::SetAside])));
    }

    #[test]
    fn a_job_with_a_key_keeps_its_place_for_the_time_of_those_pauses() {
        let missing = Error::Unroutable { job_id: uuid::Uuid::nil(), queue: String::new() };
        assert_eq!([510, 511].map(|tries| penalty(&missing, tries, true)), [Penalty::Try, Penalty::SetAside]);
        assert_eq!(penalty(&missing, 9, false), Penalty::SetAside);
        assert_eq!(penalty(&Error::NotConnected, 999, false), Penalty::None);
    }
}
