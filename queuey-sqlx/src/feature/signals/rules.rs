//! The rules by which a wait gets its outcome. Pure: the time is a field.

use queuey_core::status::{JobState, SignalReceipt, WaitOutcome};

use crate::table::{jobs::job_row::JobRow, signals::SignalRow};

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

    /// Returns `true` if a signal that a worker can't read may be replaced while its job waits for another worker. Any other may
    /// be right for the next release, and its sender was told that it has counted.
    pub(crate) fn is_replaceable_at_once(&self, parses: bool) -> bool {
        self.is_by_operator && !parses
    }

    /// Returns `true` if a signal that no worker has read may be replaced. A program's new field only needs its release.
    pub(crate) fn is_replaceable_in_dead_letter(&self, parses: bool) -> bool {
        self.is_by_operator || !parses
    }

    fn take(&mut self, signal: Signal<'_>) {
        self.outcome = WaitOutcome::Signal;
        self.value = Some(signal.json.to_owned());
        self.is_by_operator = signal.is_by_operator;
        self.sent_at = self.now;
        // The check at the deadline stays, in case the wake has missed its row.
        if self.outbox_row.is_none() {
            self.check_at = self.now + ORPHAN_CHECK_MS;
        }
    }
}

/// A value on its way to a wait.
#[derive(Clone, Copy)]
pub(crate) struct Signal<'a> {
    pub(crate) json: &'a str,
    pub(crate) is_by_operator: bool,
}

/// The job of a signal, as its sender finds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Recipient {
    Open,
    Dead,
    Ended,
    Unknown,
}

impl Recipient {
    pub(super) fn of(status: &JobRow) -> Self {
        let is_cancelled = status.is_cancelling || status.cancelled_run == Some(status.run);
        match status.state {
            JobState::Dead if !status.is_cancelling => Recipient::Dead,
            state if state.is_final() || is_cancelled => Recipient::Ended,
            _ => Recipient::Open,
        }
    }
}

/// Gives the rows of one wait this signal, unless an earlier outcome stands or the job has ended.
pub(super) fn send(rows: &mut [SignalRow], signal: Signal<'_>, mut recipient: Recipient) -> SignalReceipt {
    // An operator repairs a dead letter before its replay.
    if recipient == Recipient::Dead && signal.is_by_operator {
        recipient = Recipient::Open;
    }
    for row in rows.iter_mut() {
        row.apply_deadline();
        // The end of the job has skipped the row if another sender had locked it.
        if matches!(recipient, Recipient::Dead | Recipient::Ended) {
            row.end();
        }
    }
    let has = |outcome| rows.iter().any(|row| row.outcome == outcome);
    let receipt = match recipient {
        _ if has(WaitOutcome::Signal) => SignalReceipt::AlreadySignalled,
        _ if has(WaitOutcome::Deadline) => SignalReceipt::TimedOut,
        Recipient::Dead => SignalReceipt::Dead,
        Recipient::Ended => SignalReceipt::Ended,
        _ if has(WaitOutcome::Ended) => SignalReceipt::Ended,
        _ if has(WaitOutcome::Unreadable) => SignalReceipt::Replaced,
        // The snapshot of a long transaction may lack the status of a sleeping job.
        _ if rows.iter().any(SignalRow::is_awaited) => SignalReceipt::Woken,
        Recipient::Open => SignalReceipt::Kept,
        Recipient::Unknown => SignalReceipt::Unknown,
    };
    if receipt.has_counted() || receipt == SignalReceipt::Unknown {
        rows.iter_mut().for_each(|row| row.take(signal));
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

    fn send_to(recipient: Recipient, row: &mut SignalRow, json: &str) -> SignalReceipt {
        send(slice::from_mut(row), Signal { json, is_by_operator: false }, recipient)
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
                        if send_to(Recipient::Open, &mut row, &step.to_string()).has_counted() {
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
        assert_eq!(send_to(Recipient::Unknown, &mut row, "1"), SignalReceipt::Unknown);
        row.now = row.check_at;
        assert_eq!(row.now, 5 + ORPHAN_CHECK_MS);
        assert!(row.clone().check(true));
        assert!(!row.check(false));
    }
}
