//! Non-blocking health probe for a backend.

use std::{
    collections::HashMap,
    fmt,
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    WorkerHealth,
    reporter::{HealthCheck, reported_checks},
    rules::{ConnectionStatus, HealthFacts, WorkerFacts, evaluate},
};
use crate::{Backend, Health, backend::WeakBackend, clock};

/// Health probe for a process without a worker, such as a web service that enqueues.
/// [`WorkerHandle::health`](crate::WorkerHandle::health) includes the same checks.
///
/// The probe holds a weak reference, and reports a dropped backend as closed.
///
/// ```
/// use std::sync::Arc;
/// use queuey::{MemoryBackend, worker_monitoring::BackendProbe};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let backend = Arc::new(MemoryBackend::new());
/// let probe = BackendProbe::new(&backend);
/// assert!(probe.health().ready);
/// # }
/// ```
pub struct BackendProbe {
    pub(crate) backend: WeakBackend,
    /// Checks of a worker's layers, and of components on any backend.
    pub(crate) given: Vec<HealthCheck>,
    /// Time at which each current condition was first observed.
    first_seen: Mutex<HashMap<Condition, Instant>>,
}

/// A condition whose duration a check reports. The strings are queue names.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Condition {
    Blocked,
    ChannelLimit,
    FailedRenewal,
    /// An outage with its start, because another outage may begin between two checks.
    Outage(SystemTime),
    GivenUp,
    Closed,
    SlotsFull,
    LateDelays,
    Suspended(&'static str),
    NoConsumer(&'static str),
    SettleBlocked(&'static str),
    Behind(&'static str),
}

/// Function that notes a condition as current, and returns the time since it was first observed.
pub(crate) type Lasted<'a> = &'a mut dyn FnMut(Condition) -> Duration;

impl BackendProbe {
    /// Creates a probe for `backend`.
    pub fn new<B: Backend + ?Sized>(backend: &Arc<B>) -> Self {
        BackendProbe { backend: WeakBackend::of(backend), given: Vec::new(), first_seen: Mutex::default() }
    }

    /// Returns the backend, or `None` if it was dropped.
    pub(crate) fn upgrade(&self) -> Option<Arc<dyn Backend>> {
        self.backend.upgrade()
    }

    /// Returns the current health without waiting. If the backend can't report immediately, the `connection`
    /// check is degraded.
    pub fn health(&self) -> WorkerHealth {
        self.check(|_, _| None)
    }

    /// Evaluates the backend together with the facts that `worker` returns. `worker` receives `None` if the
    /// backend can't report immediately. Each condition that this check doesn't note has ended.
    pub(crate) fn check(
        &self,
        worker: impl FnOnce(Option<&Health>, Lasted<'_>) -> Option<WorkerFacts>,
    ) -> WorkerHealth {
        let health = match self.upgrade() {
            Some(backend) => backend.health().now_or_never(),
            // A backend that was dropped is closed.
            None => Some(Health::default()),
        };
        let mut first_seen = self.first_seen.lock();
        let health = health.as_ref();
        let earlier = std::mem::take(&mut *first_seen);
        let now = Instant::now();
        let lasted: Lasted<'_> = &mut |condition| {
            let start = earlier.get(&condition).copied().unwrap_or(now);
            first_seen.insert(condition, start);
            now.saturating_duration_since(start)
        };
        let blocked = health.and_then(|health| health.blocked.clone());
        let channel_limit = health.and_then(|health| health.channel_limit.clone());
        let failed_renewal = health.and_then(|health| health.failed_renewal.clone());
        let facts = HealthFacts {
            worker: worker(health, lasted),
            connection: connection_status(health, lasted),
            blocked: blocked.map(|why| (lasted(Condition::Blocked), why)),
            channel_limit: channel_limit.map(|why| (lasted(Condition::ChannelLimit), why)),
            failed_renewal: failed_renewal.map(|why| (lasted(Condition::FailedRenewal), why)),
        };
        // A check may call a layer, which is code of the application.
        drop(first_seen);
        let mut health = evaluate(&facts, clock::now());
        health.checks.extend(reported_checks(&self.backend, &self.given));
        health
    }
}

fn connection_status(health: Option<&Health>, lasted: Lasted<'_>) -> ConnectionStatus {
    match health {
        None => ConnectionStatus::Unknown,
        Some(Health { given_up: Some(why), .. }) => {
            ConnectionStatus::GivenUp(lasted(Condition::GivenUp), why.clone())
        }
        Some(Health { reconnecting: Some(outage), .. }) => {
            let reported = clock::now().duration_since(outage.since).unwrap_or_default();
            // The wall clock may have been set back meanwhile.
            let since = reported.max(lasted(Condition::Outage(outage.since)));
            ConnectionStatus::Reconnecting { since, attempts: outage.attempts, reason: outage.reason.clone() }
        }
        Some(Health { connected: false, .. }) => ConnectionStatus::Closed(lasted(Condition::Closed)),
        Some(_) => ConnectionStatus::Up,
    }
}

impl fmt::Debug for BackendProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackendProbe")
    }
}
