//! The target of health probes.

use std::{fmt, sync::Arc};

use crate::{
    Backend, BoxFuture, WorkerHandle,
    worker_monitoring::{BackendProbe, WorkerHealth},
};

/// The target of health probes: a worker, or the backend of a process that only enqueues.
///
/// Create it from a `&WorkerHandle` or a reference to a backend's `Arc`. [`serve`](super::serve) and
/// [`router`](super::router) also accept both directly.
#[derive(Clone)]
pub struct Probed {
    pub(super) health: Arc<dyn Fn() -> WorkerHealth + Send + Sync>,
    pub(super) metrics: Option<Arc<dyn Fn() -> String + Send + Sync>>,
    pub(super) ended: EndSignal,
}

/// Factory for a future that resolves when the worker has stopped. For a backend, the future never resolves.
pub(super) type EndSignal = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

impl Probed {
    /// Serves `/metrics` by calling `text` on each request. `text` must return the Prometheus text format.
    pub fn metrics(mut self, text: impl Fn() -> String + Send + Sync + 'static) -> Self {
        self.metrics = Some(Arc::new(text));
        self
    }

    /// Makes `/ready` fail while the broker blocks publishers. Use it for services that mainly enqueue.
    ///
    /// By default only `/health` shows the alarm, because a worker can keep consuming.
    pub fn unready_when_blocked(mut self) -> Self {
        let health = self.health;
        self.health = Arc::new(move || health().unready_when_blocked());
        self
    }
}

impl From<&WorkerHandle> for Probed {
    fn from(handle: &WorkerHandle) -> Self {
        let (health_handle, end_handle) = (handle.clone(), handle.clone());
        Probed {
            health: Arc::new(move || health_handle.health()),
            metrics: None,
            ended: Arc::new(move || Box::pin(end_handle.ended())),
        }
    }
}

impl<B: Backend + ?Sized> From<&Arc<B>> for Probed {
    fn from(backend: &Arc<B>) -> Self {
        let probe = BackendProbe::new(backend);
        Probed {
            health: Arc::new(move || probe.health()),
            metrics: None,
            ended: Arc::new(|| Box::pin(std::future::pending())),
        }
    }
}

impl fmt::Debug for Probed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Probed").field("health", &(self.health)()).finish_non_exhaustive()
    }
}
