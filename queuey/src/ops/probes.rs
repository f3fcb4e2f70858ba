//! What is probed.

use std::{fmt, sync::Arc};

use crate::{Backend, BackendProbe, BoxFuture, WorkerHandle, WorkerHealth};

/// What is probed: a worker by its handle, or, in a process that only enqueues, a backend. Both become one by `into()`, which
/// [`serve`](super::serve) and [`router`](super::router) do for themselves.
#[derive(Clone)]
pub struct Probed {
    pub(super) health: Arc<dyn Fn() -> WorkerHealth + Send + Sync>,
    pub(super) metrics: Option<Arc<dyn Fn() -> String + Send + Sync>>,
    pub(super) ended: EndSignal,
}

/// Resolves when there is nothing left to probe.
pub(super) type EndSignal = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

impl Probed {
    /// Answers `/metrics` with this text, which is made anew each time: what an exporter of your choice renders in Prometheus'
    /// format.
    pub fn metrics(mut self, text: impl Fn() -> String + Send + Sync + 'static) -> Self {
        self.metrics = Some(Arc::new(text));
        self
    }

    /// Is not ready while the broker takes no messages, for services that do little but enqueue. Without it that is told by
    /// `/health` only, for a worker has enough to do until the alarm is over.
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
