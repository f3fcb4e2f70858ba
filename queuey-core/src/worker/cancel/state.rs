//! The cancellations that a worker knows, and its lease on them.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use parking_lot::RwLock;
use tokio::{
    sync::{Notify, futures::Notified},
    time::Instant,
};

use crate::{
    Envelope,
    cancel::log::{record::Record, set::CancelSet, transport::LEASE},
    clock,
};

/// Number of consecutive reads that outlast the lease, from which on each read grants [`SLOW_LINK_LEASE`].
const MAX_LATE_READS: usize = 3;

/// Lease from the end of a read, so that jobs still start if every round trip outlasts the regular lease.
const SLOW_LINK_LEASE: Duration = Duration::from_millis(100);

/// Cancelled ids and tags, shared between the jobs and the task that reads the log.
pub(crate) struct Cancellations {
    pub(super) control_log: String,
    set: RwLock<CancelSet>,
    /// False until the first cancellation, so that other programs take no lock.
    is_used: AtomicBool,
    created_at: Instant,
    /// End of the lease, in milliseconds since `created_at`.
    lease_end_ms: AtomicU64,
    /// Number of consecutive reads that outlasted the lease.
    late_reads: AtomicUsize,
    /// Wakes the task that reads the log. Only starting jobs renew the lease, so an idle worker is silent.
    pub(super) renewal_wanted: Notify,
    renewed: Notify,
    extended: Notify,
}

impl Cancellations {
    pub(super) fn new(control_log: String) -> Self {
        Cancellations {
            control_log,
            set: RwLock::default(),
            is_used: AtomicBool::new(false),
            created_at: Instant::now(),
            lease_end_ms: AtomicU64::new(0),
            late_reads: AtomicUsize::new(0),
            renewal_wanted: Notify::new(),
            renewed: Notify::new(),
            extended: Notify::new(),
        }
    }

    /// Returns `false` if the lease has ended. Requests a renewal at half of the lease.
    pub(crate) fn has_lease(&self) -> bool {
        let left_ms = self.lease_end_ms.load(SeqCst).saturating_sub(self.now_ms());
        if left_ms < clock::millis(LEASE / 2) {
            self.renewal_wanted.notify_one();
        }
        left_ms > 0
    }

    /// Returns `true` if a known cancellation applies to the job.
    pub(crate) fn contains(&self, job: &Envelope) -> bool {
        self.is_used() && self.set.read().contains(job)
    }

    /// Waits until the worker knows every cancellation that has returned to its caller.
    pub(crate) async fn wait_for_lease(&self) {
        loop {
            let renewed = self.renewed.notified();
            if self.has_lease() {
                return;
            }
            renewed.await;
        }
    }

    /// Returns a future that resolves at the next new cancellation, even if it is first polled later.
    pub(crate) fn extended(&self) -> Notified<'_> {
        self.extended.notified()
    }

    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(SeqCst)
    }

    pub(super) fn extend(&self, records: &[Record]) {
        if !records.is_empty() {
            self.set.write().extend(records, clock::now_ms());
            if !self.is_used.swap(true, SeqCst) {
                // The lease may be waived, which is only safe for a log without cancellations.
                self.lease_end_ms.store(0, SeqCst);
            }
            self.extended.notify_waiters();
        }
    }

    /// Renews the lease after a read that began at `read_at` and reached the end of the log.
    pub(super) fn renew(&self, read_at: Instant) {
        let (mut end, now) = (read_at + LEASE, Instant::now());
        if end >= now + Duration::from_millis(1) {
            self.late_reads.store(0, SeqCst);
        } else if self.late_reads.fetch_add(1, SeqCst) + 1 >= MAX_LATE_READS {
            end = now + SLOW_LINK_LEASE;
        }
        self.lease_end_ms.store(clock::millis(end - self.created_at), SeqCst);
        self.renewed.notify_waiters();
    }

    /// Lets jobs start without a lease, until the next renewal or the first cancellation.
    pub(super) fn waive_lease(&self) {
        self.renew(clock::deadline_after(clock::FAR_FUTURE));
    }

    fn now_ms(&self) -> u64 {
        clock::millis(self.created_at.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_first_cancellation_ends_a_waiver() {
        let known = Cancellations::new(String::new());
        known.waive_lease();
        known.extend(&[]);
        assert!(known.has_lease());
        known.extend(&[Record { key: uuid::Uuid::nil(), at_ms: clock::now_ms() }]);
        assert!(!known.has_lease());
        known.renew(Instant::now());
        assert!(known.has_lease());
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_third_late_read_in_a_row_grants_a_lease() {
        let known = Cancellations::new(String::new());
        let mut leases = Vec::new();
        for round_trip_ms in [300, 300, 10, 5_000, 300, 300, 300] {
            let read_at = Instant::now();
            tokio::time::sleep(Duration::from_millis(round_trip_ms)).await;
            known.renew(read_at);
            leases.push(known.has_lease());
        }
        assert_eq!(leases, [false, false, true, false, false, true, true]);
    }
}
