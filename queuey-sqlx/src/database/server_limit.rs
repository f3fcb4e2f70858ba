//! Remembers that the server has refused a connection because of its limit, and reports that to the log and to health.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{
    Backend,
    control::{Problem, ProblemKind},
    store::CheckReporter,
};
use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

use crate::database::failure::Failure;

/// Time after the last refusal for which the limit counts as reached.
const MEMORY: Duration = Duration::from_secs(30);

const CHECK_NAME: &str = "database connections";

/// The refusals that one pool has met.
#[derive(Default)]
pub(super) struct ServerLimit {
    latest: Mutex<Option<Refusal>>,
    /// The backends whose health shows the limit.
    backends: Mutex<Vec<Box<dyn WeakBackend>>>,
}

/// A weak reference to a backend of any type. Its methods return `None` if the backend is gone.
trait WeakBackend: Send {
    fn address(&self) -> Option<usize>;

    fn add_check(&self) -> Option<CheckReporter>;
}

struct Refusal {
    problem: Problem,
    forgotten_at: Instant,
}

impl ServerLimit {
    /// Shows the limit in the health of a backend and of its workers.
    pub(super) fn report_to<B: Backend + ?Sized>(&self, backend: &Arc<B>) {
        let backend = Arc::downgrade(backend);
        let mut backends = self.backends.lock();
        backends.retain(|known| known.address().is_some() && known.address() != backend.address());
        backends.push(Box::new(backend));
    }

    /// Notes the error of a connect. Returns `true` if the limit has caused it.
    pub(super) fn note(self: &Arc<Self>, error: &sqlx::Error) -> bool {
        let sqlx::Error::Database(refusal) = error else { return false };
        if !is_at_limit(error) {
            return false;
        }
        let facts = format!("the database is at its limit of connections ({})", refusal.message());
        let problem = Problem::new(ProblemKind::Database, facts)
            .hence("raise that limit, or give each process a smaller pool; see docs/operating/sizing.md");
        let refusal = Refusal { problem: problem.clone(), forgotten_at: Instant::now() + MEMORY };
        if self.latest.lock().replace(refusal).is_none() {
            warn!("{problem}; continuing on the open connections");
            tokio::spawn(self.clone().report(problem));
        }
        true
    }

    /// Returns a sentence with the server's text and the remedy, or `None` unless the limit is reached.
    pub(super) fn problem(&self) -> Option<String> {
        self.latest.lock().as_ref().map(|refusal| refusal.problem.to_string())
    }

    pub(super) fn is_reached(&self) -> bool {
        self.latest.lock().is_some()
    }

    /// Keeps the degraded checks until the refusals have ended.
    async fn report(self: Arc<Self>, problem: Problem) {
        let checks = Vec::from_iter(self.backends.lock().iter().filter_map(|backend| backend.add_check()));
        for check in &checks {
            check.report_problems(vec![problem.clone()], problem.to_string());
        }
        while let Some(forgotten_at) = self.forget_if_old() {
            sleep_until(forgotten_at).await;
        }
        info!("the database no longer refuses connections");
    }

    /// Returns the time at which the latest refusal is old, or `None` if it is now forgotten.
    fn forget_if_old(&self) -> Option<Instant> {
        let mut latest = self.latest.lock();
        latest.take_if(|refusal| refusal.forgotten_at <= Instant::now());
        latest.as_ref().map(|refusal| refusal.forgotten_at)
    }
}

/// Returns `true` if the server's limit has caused the error of a connect.
pub(super) fn is_at_limit(error: &sqlx::Error) -> bool {
    error.as_database_error().is_some_and(|refusal| Failure::of_refusal(refusal) == Failure::ConnectionLimit)
}

impl<B: Backend + ?Sized> WeakBackend for Weak<B> {
    fn address(&self) -> Option<usize> {
        (self.strong_count() > 0).then(|| self.as_ptr().addr())
    }

    fn add_check(&self) -> Option<CheckReporter> {
        Some(CheckReporter::new(&self.upgrade()?, CHECK_NAME.to_owned()))
    }
}
