//! A lease: the time after a round trip for which a worker trusts what the broker has told it.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use tokio::{sync::Notify, time::Instant};

use crate::{clock, observe::StallReason};

/// Number of consecutive renewals that outlast the lease, from which on each grants [`SLOW_LINK_LEASE`].
const MAX_LATE_RENEWALS: usize = 3;

/// Lease from the end of a round trip, so that jobs still start if every round trip outlasts the regular lease.
const SLOW_LINK_LEASE: Duration = Duration::from_millis(100);

/// End of a waived lease, whose check needs no clock.
const WAIVED: u64 = u64::MAX;

/// Permission to start jobs, shared between the jobs and the task that renews it.
pub(crate) struct Lease {
    /// Reason to report while jobs wait for the lease.
    pub(crate) reason: StallReason,
    duration: Duration,
    created_at: Instant,
    /// End of the lease, in milliseconds since `created_at`.
    end_ms: AtomicU64,
    /// Time before the end from which the lease should be renewed, in milliseconds.
    ahead_ms: AtomicU64,
    late_renewals: AtomicUsize,
    /// Wakes the task that renews the lease. Only starting jobs do that, so an idle worker is silent.
    renewal_wanted: Notify,
    renewed: Notify,
    /// True while jobs start although the lease has ended.
    is_suspended: AtomicBool,
}

impl Lease {
    /// Creates a lease that has ended.
    pub(crate) fn new(duration: Duration, reason: StallReason) -> Self {
        Lease {
            reason,
            duration,
            created_at: Instant::now(),
            end_ms: AtomicU64::new(0),
            ahead_ms: AtomicU64::new(clock::millis(duration / 2)),
            late_renewals: AtomicUsize::new(0),
            renewal_wanted: Notify::new(),
            renewed: Notify::new(),
            is_suspended: AtomicBool::new(false),
        }
    }

    /// Returns `false` if the lease has ended. Requests a renewal at half of the lease.
    pub(crate) fn is_held(&self) -> bool {
        let end_ms = self.end_ms.load(SeqCst);
        if end_ms == WAIVED {
            return true;
        }
        let left_ms = end_ms.saturating_sub(clock::millis(self.created_at.elapsed()));
        if left_ms < self.ahead_ms.load(SeqCst) {
            self.renewal_wanted.notify_one();
        }
        left_ms > 0 || self.is_suspended.load(SeqCst)
    }

    /// Lets jobs start without the lease, and returns once a renewal has succeeded.
    pub(crate) async fn suspend(&self) {
        self.is_suspended.store(true, SeqCst);
        self.renewed.notify_waiters();
        loop {
            let renewed = self.renewed.notified();
            if !self.is_suspended.load(SeqCst) {
                return;
            }
            renewed.await;
        }
    }

    /// Waits until the lease is held.
    pub(crate) async fn wait(&self) {
        loop {
            let renewed = self.renewed.notified();
            if self.is_held() {
                return;
            }
            renewed.await;
        }
    }

    /// Waits for a request to renew the lease.
    pub(crate) async fn renewal_wanted(&self) {
        self.renewal_wanted.notified().await;
    }

    /// Renews the lease after a round trip that began at `began`.
    pub(crate) fn renew(&self, began: Instant) {
        self.renew_for(began, self.duration);
    }

    /// Renews the lease with another duration.
    pub(crate) fn renew_for(&self, began: Instant, duration: Duration) {
        self.ahead_ms.store(clock::millis(duration / 2), SeqCst);
        let mut end = began + duration;
        let now = Instant::now();
        if end >= now + Duration::from_millis(1) {
            self.late_renewals.store(0, SeqCst);
        } else if self.late_renewals.fetch_add(1, SeqCst) + 1 >= MAX_LATE_RENEWALS {
            end = now + SLOW_LINK_LEASE;
        }
        self.end_ms.store(clock::millis(end - self.created_at), SeqCst);
        self.is_suspended.fetch_and(end <= now, SeqCst);
        self.renewed.notify_waiters();
    }

    /// Lets jobs start until the next call of [`renew`](Self::renew) or [`end`](Self::end).
    pub(crate) fn waive(&self) {
        self.end_ms.store(WAIVED, SeqCst);
        self.is_suspended.store(false, SeqCst);
        self.renewed.notify_waiters();
    }

    pub(crate) fn end(&self) {
        self.end_ms.store(0, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_third_late_renewal_in_a_row_grants_a_lease() {
        let lease = Lease::new(Duration::from_millis(250), StallReason::CancelLog);
        let mut held = Vec::new();
        for round_trip_ms in [300, 300, 10, 5_000, 300, 300, 300] {
            let began = Instant::now();
            tokio::time::sleep(Duration::from_millis(round_trip_ms)).await;
            lease.renew(began);
            held.push(lease.is_held());
        }
        assert_eq!(held, [false, false, true, false, false, true, true]);
    }
}
