//! All parts of this crate for one pool, with their defaults.

use std::{fmt, sync::Arc};

use parking_lot::Mutex;
use queuey_core::{Backend, Producer, QueueSet, Worker, WorkerBuilder, store::LayerRequirement};
use sqlx::Pool;

use crate::{Database, Once, Outbox, Relay, RelayHandle, Result, Tracker, migrate};

/// The outbox, the relay, [`Once`], the tracker and a producer of a queue set, on one pool. Cheap to clone.
///
/// To change an option, replace a field before you call [`worker`](Self::worker). For a scope or an option of the
/// relay, call [`without_relay`](Self::without_relay), and then [`with_relay`](Self::with_relay).
#[derive_where::derive_where(Clone; Q)]
pub struct Store<Q, DB: Database> {
    /// The application's pool.
    pub pool: Pool<DB>,
    /// Enqueues inside a transaction.
    pub outbox: Outbox<Q>,
    /// Enqueues without a transaction, also tracked jobs.
    pub producer: Producer<Q>,
    /// Discards duplicates, and releases unique keys.
    pub once: Once<DB>,
    /// Stores and reads statuses.
    pub tracker: Tracker<DB>,
    relay: Arc<Mutex<Option<RelayHandle>>>,
}

impl<Q: QueueSet, DB: Database> Store<Q, DB> {
    /// Migrates the tables, declares the queues, and starts a relay for their rows.
    ///
    /// # Errors
    ///
    /// The errors of [`migrate`] and of [`Producer::new`].
    pub async fn start(pool: Pool<DB>, backend: Arc<dyn Backend>) -> Result<Self> {
        let store = Self::without_relay(pool.clone(), backend.clone()).await?;
        Ok(store.with_relay(&Relay::new(pool, backend).queues::<Q>()))
    }

    /// Does what [`start`](Self::start) does, but leaves the relay to another process. SQLite allows only one.
    ///
    /// # Errors
    ///
    /// See [`start`](Self::start).
    pub async fn without_relay(pool: Pool<DB>, backend: Arc<dyn Backend>) -> Result<Self> {
        migrate(&pool).await?;
        let (once, tracker) = (Once::new(pool.clone()), Tracker::new(pool.clone()));
        let mut outbox = Outbox::new();
        outbox.workers = LayerRequirement::on(&backend);
        let producer = Producer::new(backend).await?.with_tracker(tracker.clone());
        Ok(Store { pool, outbox, producer, once, tracker, relay: Arc::default() })
    }

    /// Starts `relay` for a store that has none, for example on a connection of its own.
    #[must_use]
    pub fn with_relay<B: Backend + ?Sized>(self, relay: &Relay<DB, B>) -> Self {
        self.relay.lock().get_or_insert_with(|| relay.spawn());
        self
    }

    /// Returns the builder of a worker with the layers `Once` and `Tracker`, with the relay's health check, and
    /// with this store as a state.
    pub fn worker(&self) -> WorkerBuilder<Q> {
        self.worker_on(self.producer.backend().clone())
    }

    /// Returns a builder like [`worker`](Self::worker), on another connection to the broker.
    pub fn worker_on(&self, backend: Arc<dyn Backend>) -> WorkerBuilder<Q> {
        let builder = Worker::builder(backend).layer(self.once.clone()).layer(self.tracker.clone());
        let check = self.relay.lock().as_ref().map(RelayHandle::health_check);
        check.into_iter().fold(builder, WorkerBuilder::health_check).state(self.clone())
    }

    /// Stops the relay, if one runs, and waits until its current batch is finished.
    pub async fn stop(&self) {
        let relay = self.relay.lock().take();
        if let Some(relay) = relay {
            relay.stop().await;
        }
    }
}

impl<Q, DB: Database> fmt::Debug for Store<Q, DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store").field("has_relay", &self.relay.lock().is_some()).finish_non_exhaustive()
    }
}
