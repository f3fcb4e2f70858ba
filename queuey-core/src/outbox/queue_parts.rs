//! The parts of a producer or a store from which `queuey-ops` builds the handle of a queue.

use std::{fmt, sync::Arc};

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
}

/// Gives the producer of a store its tables, with their scope.
pub fn with_tables<Q: QueueSet>(
    mut producer: Producer<Q>,
    tables: impl OutboxTables,
    scope: &str,
) -> Producer<Q> {
    let parts = QueueParts {
        backend: producer.backend().clone(),
        tables: Some(Arc::new(tables)),
        scope: Some(scope.to_owned()),
    };
    producer.attach(Arc::new(parts));
    producer
}

impl<Q: QueueSet> QueueOwner for Producer<Q> {
    type Queues = Q;

    fn queue_parts(&self) -> QueueParts {
        let without_store = || QueueParts { backend: self.backend().clone(), tables: None, scope: None };
        self.attached().cloned().unwrap_or_else(without_store)
    }
}

impl fmt::Debug for QueueParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueParts").field("scope", &self.scope).finish_non_exhaustive()
    }
}
