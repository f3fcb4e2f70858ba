//! The recent failures of claims and marks, for health. A queue doesn't count as stalled while its excepted jobs run.

use std::time::Duration;

use parking_lot::Mutex;
use queuey_core::store::now_ms;
use tokio::time::Instant;

use crate::{database::TIMEOUT, feature::counters::count_once};

/// Time for which a failure counts. A waiting job fails again sooner.
const LIFETIME: Duration = TIMEOUT.saturating_add(Duration::from_secs(2));

/// The times of the first and of the latest failure in a row, and the latest error.
#[derive(Default)]
pub(super) struct Failures(Mutex<Option<(u64, Instant, String)>>);

impl Failures {
    pub(super) fn add(&self, job_type: &'static str, error: &str) {
        count_once(job_type, "error");
        let since_ms = self.current().map_or_else(now_ms, |(since_ms, _)| since_ms);
        *self.0.lock() = Some((since_ms, Instant::now(), format!("jobs wait for the database: {error}")));
    }

    pub(super) fn current(&self) -> Option<(u64, String)> {
        let (since_ms, at, text) = self.0.lock().clone()?;
        (at.elapsed() < LIFETIME).then_some((since_ms, text))
    }
}
