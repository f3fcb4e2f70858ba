//! The rules by which a wait gets its outcome. Pure: the time is a field.

use queuey_core::status::{SignalReceipt, WaitOutcome};

use crate::table::signals::SignalRow;

/// Time for which a signal waits for the status of its job, and between two checks that this status still exists.
const ORPHAN_CHECK_MS: i64 = 7 * 86_400_000;

impl SignalRow {
    /// Returns `true` if the job has waited, and the wait has no outcome yet.
    pub(crate) fn is_awaited(&self) -> bool {
        self.outcome == WaitOutcome::Open && self.deadline.is_some()
    }

    /// Begins or continues the wait. Returns its deadline, or `None` if it has an outcome. The deadline of the first run stands.
    pub(crate) fn wait(&mut self, timeout: i64) -> Option<i64> {
        // The job runs, so its end concerned another copy.
        if self.outcome == WaitOutcome::Ended {
            self.outcome = WaitOutcome::Open;
        }
        if self.outcome != WaitOutcome::Open {
            return None;
        }
        self.check_at = *self.deadline.get_or_insert(self.now.saturating_add(timeout));
        self.apply_deadline();
        self.deadline.filter(|_| self.is_awaited())
    }

    /// Ends the wait of a job that has ended. Returns `false` if the wait had an outcome.
    pub(crate) fn end(&mut self) -> bool {
        let was_awaited = self.is_awaited();
        if was_awaited {
            self.outcome = WaitOutcome::Ended;
        }
        was_awaited
    }

    /// Applies the visit of a sweep, which wakes the job. Returns `false` if the row is to be deleted.
    pub(crate) fn check(&mut self, has_status: bool) -> bool {
        self.apply_deadline();
        // A job whose status has expired during the wait still needs its outcome.
        let was_asleep = self.outbox_row.take().is_some();
        let kept_from = if has_status || was_asleep { self.now } else { self.sent_at };
        self.check_at = kept_from + ORPHAN_CHECK_MS;
        self.check_at > self.now
    }

    /// The deadline counts from its time, however late a sweep comes.
    pub(crate) fn apply_deadline(&mut self) {
        if self.is_awaited() && self.deadline <= Some(self.now) {
            self.outcome = WaitOutcome::Deadline;
        }
    }
}

/// Gives the rows of one wait this value, unless an earlier outcome stands.
pub(super) fn send(rows: &mut [SignalRow], value: &str) -> SignalReceipt {
    rows.iter_mut().for_each(SignalRow::apply_deadline);
    let has = |outcome| rows.iter().any(|row| row.outcome == outcome);
    let receipt = if has(WaitOutcome::Unreadable) {
        SignalReceipt::Replaced
    } else if has(WaitOutcome::Signal) {
        SignalReceipt::AlreadySignalled
    } else if has(WaitOutcome::Deadline) {
        SignalReceipt::TimedOut
    } else if has(WaitOutcome::Ended) {
        SignalReceipt::Ended
    } else if rows.iter().any(SignalRow::is_awaited) {
        SignalReceipt::Woken
    } else {
        SignalReceipt::Kept
    };
    for row in rows.iter_mut().filter(|_| receipt.has_counted()) {
        row.outcome = WaitOutcome::Signal;
        row.value = Some(value.to_owned());
        row.sent_at = row.now;
        // The check at the deadline stays, in case the wake has missed its row.
        if row.outbox_row.is_none() {
            row.check_at = row.now + ORPHAN_CHECK_MS;
        }
    }
    receipt
}

#[cfg(test)]
mod tests {
    use std::slice;

    use super::*;

    fn row_at(now: i64) -> SignalRow {
        let mut row = SignalRow::default();
        row.now = now;
        row
    }

    #[test]
    fn in_any_order_the_first_outcome_stands_and_only_its_sender_is_told_so() {
        for seed in 0..2_000 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut row = row_at(1);
            let mut counted = Vec::new();
            let mut first = None;
            for step in 0..8 {
                row.now += random.i64(0..40);
                match random.u8(0..3) {
                    0 => {
                        let is_late = row.deadline.is_some_and(|deadline| deadline <= row.now);
                        if send(slice::from_mut(&mut row), &step.to_string()).has_counted() {
                            assert!(!is_late, "seed {seed}");
                            counted.push(step.to_string());
                        }
                    }
                    1 => assert!(row.wait(50).is_none_or(|deadline| deadline > row.now), "seed {seed}"),
                    _ => row.apply_deadline(),
                }
                assert!(row.outcome != WaitOutcome::Deadline || row.deadline <= Some(row.now), "seed {seed}");
                first = first.or((row.outcome != WaitOutcome::Open).then_some(row.outcome));
                assert_eq!(first.unwrap_or_default(), row.outcome, "seed {seed}");
            }
            assert_eq!(counted, Vec::from_iter(row.value), "seed {seed}");
        }
    }

    #[test]
    fn a_signal_without_a_status_is_kept_for_a_week() {
        let mut row = row_at(5);
        assert_eq!(send(slice::from_mut(&mut row), "1"), SignalReceipt::Kept);
        row.now = row.check_at;
        assert_eq!(row.now, 5 + ORPHAN_CHECK_MS);
        assert!(row.clone().check(true));
        assert!(!row.check(false));
    }
}
