//! The state that a worker and its tracker share for one delivery of a tracked job.

use std::{
    any::Any,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;
use serde_json::value::RawValue;
use tokio::time::Instant;

use crate::{Check, CheckState, clock};

/// End of the [name](crate::Layer::layer_name) of each layer that records tracked jobs.
pub const TRACKER_SUFFIX: &str = "::Tracker";

/// Time for which health reports a problem. Each waiting job reports it again sooner.
const PROBLEM_LIFETIME: Duration = Duration::from_secs(15);

/// An answer, or the description of a value that JSON would change.
pub(crate) type Answer = Result<Box<RawValue>, String>;

/// State that lasts from the start of a tracked job to its settlement.
pub struct Tracking {
    run: OnceLock<Arc<dyn Any + Send + Sync>>,
    pub(crate) answer: Mutex<Option<Answer>>,
    pub(crate) is_superseded: AtomicBool,
    health: Arc<TrackerHealth>,
    /// Name and aliases of the handler's job type. `None` if the job has no handler.
    names: Option<(&'static str, &'static [&'static str])>,
}

impl Tracking {
    pub(crate) fn new(
        health: &Arc<TrackerHealth>,
        names: Option<(&'static str, &'static [&'static str])>,
    ) -> Arc<Self> {
        Arc::new(Tracking {
            run: OnceLock::new(),
            answer: Mutex::default(),
            is_superseded: AtomicBool::new(false),
            health: health.clone(),
            names,
        })
    }

    /// Returns the name and the aliases of the job's type, or nothing if this worker has no handler for it.
    pub fn job_names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.names.into_iter().flat_map(|(name, aliases)| [name].into_iter().chain(aliases.iter().copied()))
    }

    /// Keeps the tracker's record of this run until the delivery is settled, lost or aborted.
    pub fn attach(&self, run: Arc<dyn Any + Send + Sync>) {
        let _ = self.run.set(run);
    }

    /// Returns the attached record, or `None` if the tracker has started no run.
    pub fn run<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.run.get()?.clone().downcast().ok()
    }

    /// Returns the answer that the handler has set, if any.
    pub fn answer(&self) -> Option<Answer> {
        self.answer.lock().clone()
    }

    /// Refuses the final outcome of this run, because a newer run has started. That run may have lost its delivery,
    /// so the worker defers the job instead.
    pub fn mark_superseded(&self) {
        self.is_superseded.store(true, Relaxed);
    }

    /// Shows a problem in the worker's health.
    pub fn report(&self, problem: String) {
        self.health.report(problem);
    }
}

impl std::fmt::Debug for Tracking {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tracking").finish_non_exhaustive()
    }
}

/// The latest reason for which a worker can't record jobs, with the times of its first and its last report.
#[derive(Default)]
pub(crate) struct TrackerHealth(Mutex<Option<(SystemTime, Instant, String)>>);

impl TrackerHealth {
    /// Returns `true` if the problem is the first of an outage.
    pub(crate) fn report(&self, problem: String) -> bool {
        let mut latest = self.0.lock();
        let since =
            latest.take().filter(|(_, at, _)| at.elapsed() < PROBLEM_LIFETIME).map(|(since, ..)| since);
        *latest = Some((since.unwrap_or_else(clock::now), Instant::now(), problem));
        since.is_none()
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = None;
    }

    /// Returns the degraded check, or `None` without a recent problem.
    pub(crate) fn check(&self) -> Option<Check> {
        let (since, _, detail) =
            self.0.lock().clone().filter(|(_, at, _)| at.elapsed() < PROBLEM_LIFETIME)?;
        Some(Check { name: "tracker".to_owned(), state: CheckState::Degraded, since: Some(since), detail })
    }
}
