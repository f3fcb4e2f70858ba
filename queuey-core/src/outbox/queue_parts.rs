//! The parts of a producer or a store from which the tools build the handle of a queue, and a dashboard.

use std::{any::Any, fmt, sync::Arc};

use super::tables::OutboxTables;
use crate::{Backend, Producer, QueueSet};

/// A producer or a store.
pub trait QueueOwner {
    /// Its queue set.
    type Queues: QueueSet;

    /// Returns the places of its jobs.
    fn queue_parts(&self) -> QueueParts;
}

/// The places of an application's jobs.
#[derive(Clone)]
pub struct QueueParts {
    /// The broker.
    pub backend: Arc<dyn Backend>,
    /// The database. `None` without a store.
    pub tables: Option<Arc<dyn OutboxTables>>,
    /// The scope of `tables`. `None` for all scopes.
    pub scope: Option<String>,
    /// The broker's management API, if the store has one.
    pub management: Option<Arc<dyn ManagementApi>>,
}

/// The client of the broker's management API, which is `queuey::ops::Management`.
#[diagnostic::on_unimplemented(message = "`{Self}` is not a `queuey::ops::Management`")]
pub trait ManagementApi: Any + Send + Sync {}

impl QueueParts {
    /// Returns the parts of a producer without a store.
    pub fn of(backend: Arc<dyn Backend>) -> Self {
        QueueParts { backend, tables: None, scope: None, management: None }
    }
}

/// Gives the producer of a store the parts of that store.
pub fn with_parts<Q: QueueSet>(mut producer: Producer<Q>, parts: QueueParts) -> Producer<Q> {
    producer.attach(Arc::new(parts));
    producer
}

impl<Q: QueueSet> QueueOwner for Producer<Q> {
    type Queues = Q;

    fn queue_parts(&self) -> QueueParts {
        self.attached().cloned().unwrap_or_else(|| QueueParts::of(self.backend().clone()))
    }
}

impl fmt::Debug for QueueParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueParts").field("scope", &self.scope).finish_non_exhaustive()
    }
}
