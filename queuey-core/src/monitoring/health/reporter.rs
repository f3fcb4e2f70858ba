//! Checks of components beside a worker's main loop, such as an outbox relay or the layers of a store.
//!
//! Each of them is a [`HealthCheck`], which a worker's probe gets as a value. The global record is the fallback for the
//! probes of a reporter's backend.

use std::{fmt, sync::Arc};

use parking_lot::Mutex;

use super::{Check, CheckState};
use crate::{Backend, backend::WeakBackend, clock, control::Problem};

static CHECKS: Mutex<Vec<(WeakBackend, HealthCheck)>> = Mutex::new(Vec::new());

/// Guard that adds a check to all probes of a backend until it is dropped. The check affects no readiness.
#[derive(Debug)]
pub struct CheckReporter {
    result: Arc<Mutex<Check>>,
    check: HealthCheck,
}

/// The check of a [`CheckReporter`], for [`WorkerBuilder::health_check`](crate::WorkerBuilder::health_check).
#[derive(Clone)]
pub struct HealthCheck(Arc<dyn Fn() -> Option<Check> + Send + Sync>);

impl CheckReporter {
    /// Adds a check that is ok.
    pub fn new<B: Backend + ?Sized>(backend: &Arc<B>, name: String) -> Self {
        let ok = Check::new(name, CheckState::Ok, None, Vec::new(), None);
        let result = Arc::new(Mutex::new(ok));
        let weak = Arc::downgrade(&result);
        let check = HealthCheck::new(move || Some(weak.upgrade()?.lock().clone()));
        let mut checks = CHECKS.lock();
        checks.retain(|(_, check)| check.read().is_some());
        checks.push((WeakBackend::of(backend), check.clone()));
        CheckReporter { result, check }
    }

    /// Returns the check, for a worker on any backend.
    pub fn check(&self) -> HealthCheck {
        self.check.clone()
    }

    /// Replaces the result. Returns `true` if the state has changed. Health shows `detail` only up to its first `key "`.
    pub fn report(&self, is_degraded: bool, mut detail: String) -> bool {
        detail.truncate(cut_at_first_key(&detail).len());
        let problem = is_degraded.then(|| Problem::from(detail.clone()));
        self.report_problems(Vec::from_iter(problem), detail)
    }

    /// Works like [`report`](Self::report). The check is degraded if there are `problems`.
    #[doc(hidden)]
    pub fn report_problems(&self, problems: Vec<Problem>, detail: String) -> bool {
        let mut check = self.result.lock();
        let is_degraded = !problems.is_empty();
        let state = if is_degraded { CheckState::Degraded } else { CheckState::Ok };
        let has_changed = check.state != state;
        let since = is_degraded.then(|| check.since.unwrap_or_else(clock::now));
        *check = Check { name: check.name.clone(), state, since, detail, problems };
        has_changed
    }
}

impl HealthCheck {
    /// Creates a check that calls `read` at each probe. Health omits the check while `read` returns `None`.
    pub(crate) fn new(read: impl Fn() -> Option<Check> + Send + Sync + 'static) -> Self {
        HealthCheck(Arc::new(read))
    }

    fn read(&self) -> Option<Check> {
        (self.0)()
    }

    fn is_among(&self, checks: &[HealthCheck]) -> bool {
        checks.iter().any(|other| Arc::ptr_eq(&self.0, &other.0))
    }
}

impl fmt::Debug for HealthCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HealthCheck")
    }
}

/// Reads each check that belongs to `backend` or is `given`: those of reporters by their age, and then the others.
pub(super) fn reported_checks(backend: &WeakBackend, given: &[HealthCheck]) -> Vec<Check> {
    let mut checks = Vec::new();
    for (owner, check) in CHECKS.lock().iter() {
        if owner == backend || check.is_among(given) {
            checks.push(check.clone());
        }
    }
    let others = given.iter().filter(|check| !check.is_among(&checks));
    checks.iter().chain(others).filter_map(HealthCheck::read).collect()
}

/// Cuts the detail of an application's check at its first key, which a dashboard may have to hide.
fn cut_at_first_key(detail: &str) -> &str {
    match detail.split_once("key \"") {
        Some(("", _)) => "an order key has many waiting jobs",
        Some((start, _)) => start.trim_end_matches([';', ' ']),
        None => detail,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemoryBackend;

    #[tokio::test]
    async fn a_plain_report_keeps_its_keys_from_health() {
        let reporter = CheckReporter::new(&Arc::new(MemoryBackend::new()), "own".to_owned());
        reporter.report(true, r#"3 rows are late; key "acme" holds 9 jobs"#.to_owned());
        let check = reporter.check().read().unwrap();
        assert_eq!(check.detail, "3 rows are late");
    }
}
