//! Checks of components beside a worker, such as an outbox relay.
//!
//! A worker gets such a check as a value. The global record is the fallback for the probes of the component's backend.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::{Check, CheckState};
use crate::{Backend, backend::WeakBackend, clock};

static CHECKS: Mutex<Vec<(WeakBackend, HealthCheck)>> = Mutex::new(Vec::new());

/// Guard that adds a check to all probes of a backend until it is dropped. The check affects no readiness.
#[derive(Debug)]
pub struct CheckReporter(Arc<Mutex<Check>>);

/// The check of a [`CheckReporter`], for [`WorkerBuilder::health_check`](crate::WorkerBuilder::health_check).
#[derive(Debug, Clone)]
pub struct HealthCheck(Weak<Mutex<Check>>);

impl CheckReporter {
    /// Adds a check that is ok.
    pub fn new<B: Backend + ?Sized>(backend: &Arc<B>, name: String) -> Self {
        let check = Check { name, state: CheckState::Ok, since: None, detail: String::new() };
        let (reporter, mut checks) = (CheckReporter(Arc::new(Mutex::new(check))), CHECKS.lock());
        checks.retain(|(_, check)| check.0.strong_count() > 0);
        checks.push((WeakBackend::of(backend), reporter.check()));
        reporter
    }

    /// Returns the check, for a worker on any backend.
    pub fn check(&self) -> HealthCheck {
        HealthCheck(Arc::downgrade(&self.0))
    }

    /// Replaces the result. Returns `true` if the state has changed.
    pub fn report(&self, is_degraded: bool, detail: String) -> bool {
        let mut check = self.0.lock();
        let state = if is_degraded { CheckState::Degraded } else { CheckState::Ok };
        check.since = is_degraded.then(|| check.since.unwrap_or_else(clock::now));
        check.detail = detail;
        std::mem::replace(&mut check.state, state) != state
    }
}

/// Returns the checks that belong to `backend` or are `given`, the oldest first.
pub(super) fn reported_checks(backend: &WeakBackend, given: &[HealthCheck]) -> Vec<Check> {
    let checks = CHECKS.lock();
    let own =
        checks.iter().filter(|(of, check)| of == backend || given.iter().any(|it| it.0.ptr_eq(&check.0)));
    own.filter_map(|(_, check)| Some(check.0.upgrade()?.lock().clone())).collect()
}
