//! Non-blocking health probe for a backend.

use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime},
};

use futures_util::FutureExt;
use tokio::time::Instant;

use super::{
    WorkerHealth,
    rules::{ConnectionStatus, HealthFacts, evaluate},
};
use crate::{
    backend::{Backend, Health, WeakBackend},
    clock,
};

/// Health probe for a process without a worker, such as a web service that enqueues.
/// [`WorkerHandle::health`](crate::WorkerHandle::health) includes the same checks.
///
/// The probe holds a weak reference, and reports a dropped backend as closed.
///
/// ```
/// # extern crate queuey_core as queuey;
/// use std::sync::Arc;
/// use queuey::{BackendProbe, MemoryBackend};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let backend = Arc::new(MemoryBackend::new());
/// let probe = BackendProbe::new(&backend);
/// assert!(probe.health().ready);
/// # }
/// ```
pub struct BackendProbe {
    backend: WeakBackend,
    state: Mutex<ProbeState>,
}

/// Start times of the backend's current problems.
#[derive(Default)]
struct ProbeState {
    blocked: SinceTracker,
    reconnecting: SinceTracker,
    /// Start of the tracked outage. Detects that one outage ended and another began between two probes.
    outage_start: Option<SystemTime>,
    given_up: SinceTracker,
    closed: SinceTracker,
}

/// Time at which a condition was first observed. Empty while the condition is absent.
#[derive(Default)]
pub(crate) struct SinceTracker(Option<Instant>);

/// Result of probing a backend once.
pub(crate) struct BackendSnapshot {
    pub(crate) connection: ConnectionStatus,
    pub(crate) blocked: Option<(Duration, String)>,
    /// The backend's full report. `None` if it wasn't available immediately.
    pub(crate) health: Option<Health>,
}

impl BackendProbe {
    /// Creates a probe for `backend`.
    pub fn new<B: Backend + ?Sized>(backend: &Arc<B>) -> Self {
        BackendProbe { backend: WeakBackend::of(backend), state: Mutex::default() }
    }

    /// Returns the backend, or `None` if it was dropped.
    pub(crate) fn upgrade(&self) -> Option<Arc<dyn Backend>> {
        self.backend.upgrade()
    }

    /// Returns the current health without waiting. If the backend can't report immediately, the `connection`
    /// check is degraded.
    pub fn health(&self) -> WorkerHealth {
        let BackendSnapshot { connection, blocked, .. } = self.snapshot(Instant::now());
        evaluate(&HealthFacts { worker: None, connection, blocked }, clock::now())
    }

    pub(crate) fn snapshot(&self, now: Instant) -> BackendSnapshot {
        let health = match self.upgrade().map(|backend| backend.health().now_or_never()) {
            Some(Some(health)) => health,
            // The backend can't report its health without waiting.
            Some(None) => {
                return BackendSnapshot {
                    connection: ConnectionStatus::Unknown,
                    blocked: None,
                    health: None,
                };
            }
            // A backend that was dropped is closed.
            None => Health::default(),
        };
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let blocked = state.blocked.track(health.blocked.clone(), now);
        BackendSnapshot { connection: state.connection(&health, now), blocked, health: Some(health) }
    }
}

impl ProbeState {
    /// Updates the start times of connection problems from `health`, and returns the connection's status.
    fn connection(&mut self, health: &Health, now: Instant) -> ConnectionStatus {
        let outage_start = health.reconnecting.as_ref().map(|reconnecting| reconnecting.since);
        if std::mem::replace(&mut self.outage_start, outage_start) != outage_start {
            self.reconnecting = SinceTracker::default();
        }
        let given_up = self.given_up.track(health.given_up.clone(), now);
        let reconnecting = self.reconnecting.track(health.reconnecting.clone(), now);
        let closed = self.closed.track((!health.connected).then_some(()), now);
        match (given_up, reconnecting, closed) {
            (Some((since, why)), ..) => ConnectionStatus::GivenUp(since, why),
            (None, Some((seen, reconnecting)), _) => ConnectionStatus::Reconnecting {
                // The wall clock may have been set back meanwhile.
                since: clock::now().duration_since(reconnecting.since).unwrap_or_default().max(seen),
                attempts: reconnecting.attempts,
                reason: reconnecting.reason,
            },
            (None, None, Some((since, ()))) => ConnectionStatus::Closed(since),
            (None, None, None) => ConnectionStatus::Up,
        }
    }
}

impl SinceTracker {
    /// Returns the condition `what` with the time since it was first observed. `None` resets the tracker.
    pub(crate) fn track<T>(&mut self, what: Option<T>, now: Instant) -> Option<(Duration, T)> {
        let Some(what) = what else {
            self.0 = None;
            return None;
        };
        let since = self.0.get_or_insert(now);
        Some((now.saturating_duration_since(*since), what))
    }
}

impl fmt::Debug for BackendProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackendProbe")
    }
}
