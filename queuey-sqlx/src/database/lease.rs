//! The one lease, which claims and tracked runs both have. Pure: the time is an argument.
//!
//! A renewal needs a connection of the application's pool, and its row. The application can hold either for longer than a
//! lease. A lease that is late therefore gets a *rescue*, which has a connection of its own.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// Longest time between two checks of a lease.
pub(super) const MAX_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Time after a renewal from which news or a failure cause the next. With the checks, that is once a second.
const RENEWAL_PAUSE: Duration = Duration::from_millis(750);

/// The way of a renewal to the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    Regular,
    Rescue,
}

/// The renewals of a row that expires unless its holder is alive.
pub(crate) struct Lease {
    duration: Duration,
    /// The state of each [`Route`].
    routes: Mutex<[Renewals; 2]>,
    has_ended: AtomicBool,
}

#[derive(Clone, Copy)]
struct Renewals {
    /// Start of the last renewal that has succeeded.
    confirmed_at: Instant,
    /// Start of the last renewal.
    tried_at: Instant,
    /// True until its reply. A second renewal of a locked row would hold up a batch at each check.
    is_awaited: bool,
}

impl Lease {
    pub(crate) fn new(duration: Duration, now: Instant) -> Self {
        let renewals = Renewals { confirmed_at: now, tried_at: now, is_awaited: false };
        Lease { duration, routes: Mutex::new([renewals; 2]), has_ended: AtomicBool::new(false) }
    }

    /// Stops the renewals. Returns `false` if they were stopped before.
    pub(crate) fn end(&self) -> bool {
        !self.has_ended.swap(true, Relaxed)
    }

    pub(super) fn check_interval(&self) -> Duration {
        MAX_CHECK_INTERVAL.min(self.duration / 10)
    }

    /// Returns the routes on which a renewal begins now. The caller must [finish](Self::finish_renewal) each.
    pub(super) fn begin_renewals(&self, now: Instant, has_news: bool) -> Vec<Route> {
        let mut due = Vec::new();
        if self.has_ended.load(Relaxed) {
            return due;
        }
        let [regular, rescue] = &mut *self.routes.lock();
        let age = now - regular.confirmed_at;
        let is_needed = age >= self.duration / 3 || has_news && age >= RENEWAL_PAUSE;
        if is_needed && regular.begin_after(RENEWAL_PAUSE.min(self.duration / 10), now) {
            due.push(Route::Regular);
        }
        if age >= self.duration / 2 && rescue.begin_after(self.duration / 6, now) {
            due.push(Route::Rescue);
        }
        due
    }

    pub(super) fn finish_renewal(&self, route: Route, has_succeeded: bool) {
        let renewals = &mut self.routes.lock()[route as usize];
        renewals.is_awaited = false;
        if has_succeeded {
            renewals.confirmed_at = renewals.tried_at;
        }
    }
}

impl Renewals {
    /// Begins a renewal and returns `true`, unless the last one is awaited or more recent than `pause`.
    fn begin_after(&mut self, pause: Duration, now: Instant) -> bool {
        if self.is_awaited || now - self.tried_at < pause {
            return false;
        }
        self.tried_at = now;
        self.is_awaited = true;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_renewed_after_a_third_and_rescued_after_half_of_its_time() {
        let start = Instant::now();
        let lease = Lease::new(Duration::from_secs(30), start);
        let at = |second| lease.begin_renewals(start + Duration::from_secs(second), false);
        assert_eq!(
            [9, 10, 14, 15, 16].map(at),
            [vec![], vec![Route::Regular], vec![], vec![Route::Rescue], vec![]]
        );
        lease.finish_renewal(Route::Rescue, false);
        lease.finish_renewal(Route::Regular, false);
        assert_eq!([17, 20].map(at), [[Route::Regular], [Route::Rescue]]);
        lease.finish_renewal(Route::Regular, true);
        assert_eq!(at(26), []);
        assert!(lease.end() && !lease.end());
        assert_eq!(at(27), []);
    }
}
