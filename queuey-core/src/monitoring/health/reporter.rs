//! Checks of components that share a backend with a worker, such as an outbox relay.
//!
//! The record is global, because such a component and the worker share no other value.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::{Check, CheckState};
use crate::{Backend, clock};

/// The checks of all reporters, each with the address of its backend.
static CHECKS: Mutex<Vec<(usize, Weak<Mutex<Check>>)>> = Mutex::new(Vec::new());

/// Guard that adds a check to all probes of a backend until it is dropped. The check affects no readiness.
#[derive(Debug)]
pub struct CheckReporter(Arc<Mutex<Check>>);

impl CheckReporter {
    /// Adds a check that is ok. The caller must keep the backend, so that no other backend gets its address.
    pub fn new<B: Backend + ?Sized>(backend: &Arc<B>, name: String) -> Self {
        let check = Check { name, state: CheckState::Ok, since: None, detail: String::new() };
        let (check, mut checks) = (Arc::new(Mutex::new(check)), CHECKS.lock());
        checks.retain(|(_, check)| check.strong_count() > 0);
        checks.push((address_of(backend), Arc::downgrade(&check)));
        CheckReporter(check)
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

pub(super) fn address_of<B: Backend + ?Sized>(backend: &Arc<B>) -> usize {
    Arc::as_ptr(backend).cast::<()>().addr()
}

/// Returns the checks for the backend at this address, the oldest first.
pub(super) fn reported_checks(address: usize) -> Vec<Check> {
    let checks = CHECKS.lock();
    let own = checks.iter().filter(|(backend, _)| *backend == address);
    own.filter_map(|(_, check)| Some(check.upgrade()?.lock().clone())).collect()
}
