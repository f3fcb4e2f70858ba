//! How a backend stands and since when, asked without waiting.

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

/// Probes a backend for a process that has no worker, such as a web service that enqueues. What a
/// [`WorkerHandle`](crate::WorkerHandle::health) tells has this in it.
///
/// It does not keep the backend: once that is gone, it is closed.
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

/// Since when it is as it is.
#[derive(Default)]
struct ProbeState {
    blocked: SinceTracker,
    reconnecting: SinceTracker,
    /// Which outage that is: the one before may have ended between two looks.
    outage_start: Option<SystemTime>,
    given_up: SinceTracker,
    closed: SinceTracker,
}

/// When something began, as far as it was looked at.
#[derive(Default)]
pub(crate) struct SinceTracker(Option<Instant>);

/// What a look at a backend gave.
pub(crate) struct BackendSnapshot {
    pub(crate) connection: ConnectionStatus,
    pub(crate) blocked: Option<(Duration, String)>,
    /// All it said, where it did.
    pub(crate) health: Option<Health>,
}

impl BackendProbe {
    /// Probes this backend.
    pub fn new<B: Backend + ?Sized>(backend: &Arc<B>) -> Self {
        BackendProbe { backend: WeakBackend::of(backend), state: Mutex::default() }
    }

    /// Returns the backend, or `None` if it was dropped.
    pub(crate) fn upgrade(&self) -> Option<Arc<dyn Backend>> {
        self.backend.upgrade()
    }

    /// How it stands, answered from memory. Where the backend needs longer to say, a check says that.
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
    /// What is so now, with how long it has been.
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
