//! All parts of this crate for one pool.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{
    Backend, Producer, QueueSet, Worker, WorkerBuilder,
    store::{LayerRequirement, ManagementApi, QueueOwner, QueueParts, with_parts},
};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use tracing::warn;

use crate::{
    Error, Result, Tables,
    database::{DEFAULT_POOL_SIZE, Database, Pool, migration::migrate, open_pool},
    feature::broker_use,
    once::Once,
    outbox::{
        Outbox,
        relay::{Relay, RelayHandle},
    },
    tracker::Tracker,
};

mod enqueue;
mod enqueued;
mod jobs;
mod signals;
mod on_connection;
mod run;
mod run_all;

pub use on_connection::OnConnection;

/// Width of the column `scope` on MySQL.
const MAX_SCOPE_CHARACTERS: usize = 255;

/// Pause between two tries to declare the queues in the background.
const DECLARE_PAUSE: Duration = Duration::from_secs(1);

/// Time after which a pending declare checks for an outage of the broker.
const OUTAGE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Longest wait of a stop for the last writes of aborted jobs.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The jobs of a queue set in your database. Cheap to clone.
///
/// [`enqueue`](Self::enqueue) commits by itself, and [`on`](Self::on) joins your transaction. [`worker`](Self::worker) builds a
/// worker, and [`run_until_signal`](Self::run_until_signal) runs it. Tests call [`enqueued`](Self::enqueued) and
/// [`run_all`](Self::run_all).
///
/// With the features `ops` and `dashboard` of `queuey`, its prelude adds `store.queue(Shop::Mails)` and `store.dashboard()`.
///
/// The fields are the parts of the store. Set a scope and other options with the [`builder`](Self::builder). The producer has a clone of the tracker, so a
/// replaced field doesn't reach all parts.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../doc/setup.md")]
/// use queuey::prelude::*;
/// use queuey_sqlx::{Postgres, Store};
///
/// #[derive(Clone, Copy, Queues)]
/// #[queues(prefix = "shop")]
/// enum Shop { Orders }
///
/// #[derive(Serialize, Deserialize, Job)]
/// #[job(queue = Shop::Orders, name = "charge")]
/// struct Charge { order: i64 }
///
/// #[handler]
/// async fn charge(job: Charge) -> JobResult {
///     println!("charging order {}", job.order);
///     Ok(())
/// }
///
/// let backend = queuey::connect("amqp://guest:guest@localhost:5672").await?;
/// let store = Store::<Shop, Postgres>::connect("postgres://localhost/shop", backend).await?;
///
/// // This call commits by itself.
/// store.enqueue(&Charge { order: 17 }).await?;
///
/// // This job exists only if the transaction commits.
/// let mut tx = store.begin().await?;
/// store.on(&mut tx).enqueue(&Charge { order: 18 }).await?;
/// tx.commit().await?;
///
/// let worker = store.worker().discover_handlers().build().await?;
/// store.run_until_signal(worker).await?;
/// store.close().await?;
/// # Ok(()) }
/// ```
#[derive_where::derive_where(Clone; Q)]
pub struct Store<Q, DB: Database> {
    /// The application's pool.
    pub pool: sqlx::Pool<DB>,
    /// The options of each enqueue, which [`Tracker::add_members`] takes.
    pub outbox: Outbox<Q>,
    /// Asks questions, and publishes straight to the broker.
    pub producer: Producer<Q>,
    /// Discards duplicates, and releases unique keys.
    pub once: Once<DB>,
    /// Stores and reads statuses.
    pub tracker: Tracker<DB>,
    relay: Arc<Mutex<Option<RelayHandle>>>,
    /// The task that declares the queues, if the start has not waited for the broker.
    declaring: Arc<Mutex<JoinSet<()>>>,
    /// True once the log has named a connection of SQLite that has no busy timeout.
    has_advised: Arc<AtomicBool>,
    begins_immediately: bool,
}

impl<Q: QueueSet, DB: Database> Store<Q, DB> {
    /// Migrates the tables, declares the queues, and starts a relay for their rows.
    ///
    /// A pool that you open keeps its settings. It shrinks after its own `idle_timeout`, which is ten minutes by
    /// default, although queuey keeps polling on it. It keeps its `min_connections`, and two connections while a relay
    /// runs.
    ///
    /// No option turns off the migration. To prevent it, migrate beforehand, or connect as a user who may not change the tables.
    ///
    /// # Errors
    ///
    /// The errors of [`migrate`] and of [`Producer::new`], and [`Error::TablesOfBroker`].
    pub async fn start(pool: sqlx::Pool<DB>, backend: Arc<dyn Backend>) -> Result<Self> {
        Self::builder(pool, backend).start().await
    }

    /// Opens a pool for the store, and does what [`start`](Self::start) does. Use it if your application has no pool of sqlx 0.9.
    ///
    /// # Errors
    ///
    /// The errors of [`open_pool`](Self::open_pool) and of `start`.
    pub async fn connect(database_url: &str, backend: Arc<dyn Backend>) -> Result<Self> {
        Self::start(Self::open_pool(database_url).await?, backend).await
    }

    /// Opens the pool of [`connect`](Self::connect), for a [`builder`](Self::builder). It has up to ten connections. It closes
    /// those that it has not needed for 30 s, and replaces those that a failover has left silent. TLS needs the feature `tls`. With `?mode=rwc`, a missing SQLite file is
    /// created. An empty file gets a write-ahead log.
    ///
    /// For `channel_binding=require`, queuey checks the host instead, because sqlx has no channel binding.
    /// A TLS parameter that neither the manual nor sqlx has is refused.
    ///
    /// The pool pings your connections in its hook `before_acquire`. If you copy its options and replace that hook, turn
    /// `test_before_acquire` on again.
    ///
    /// # Errors
    ///
    /// [`Error::Database`] if the address is invalid or demands a TLS that fails, or if the database refuses the login or is
    /// unreachable for 30 s.
    pub async fn open_pool(database_url: &str) -> Result<sqlx::Pool<DB>> {
        open_pool(database_url, DEFAULT_POOL_SIZE).await
    }

    /// Opens a pool like [`open_pool`](Self::open_pool), with up to `size` connections. Pass it to [`start`](Self::start) or to a
    /// [`builder`](Self::builder).
    ///
    /// The store itself works with one connection. Add one for each handler or request that may hold a transaction at once.
    ///
    /// # Errors
    ///
    /// Those of `open_pool`, also for a size of zero.
    pub async fn open_pool_with_size(database_url: &str, size: u32) -> Result<sqlx::Pool<DB>> {
        open_pool(database_url, size).await
    }

    /// Returns the builder of a store with options.
    pub fn builder(pool: sqlx::Pool<DB>, backend: Arc<dyn Backend>) -> StoreBuilder<Q, DB> {
        let shared = Pool::new(pool.clone());
        shared.report_limit_to(&backend);
        StoreBuilder {
            outbox: Outbox::new(LayerRequirement::on(&backend)),
            producer: Producer::new_undeclared(backend.clone()),
            once: Once::on(shared.clone()),
            tracker: Tracker::on(shared.clone()),
            relay: Some(Relay::on(shared, backend).queues::<Q>()),
            pool,
            management: None,
            waits_for_broker: true,
            begins_immediately: true,
        }
    }

    /// Does what [`start`](Self::start) does, but leaves the relay to another process.
    ///
    /// # Errors
    ///
    /// See [`start`](Self::start).
    pub async fn without_relay(pool: sqlx::Pool<DB>, backend: Arc<dyn Backend>) -> Result<Self> {
        Self::builder(pool, backend).without_relay().start().await
    }

    /// Begins a transaction on the pool. If the server refuses a further connection, it takes the next one that becomes idle.
    ///
    /// On SQLite, the transaction is [immediate](StoreBuilder::immediate_transactions), so it blocks all other writers until it ends.
    ///
    /// # Errors
    ///
    /// The errors of `sqlx::Pool::begin`.
    ///
    /// # Cancel safety
    ///
    /// A timeout may drop this call. A dropped `pool.begin()` can leave its MySQL transaction open in the pool, so that later
    /// writes stay uncommitted.
    pub async fn begin(&self) -> sqlx::Result<sqlx::Transaction<'static, DB>> {
        let pool = self.pool.clone();
        let shared = self.tracker.statuses.pool.clone();
        let is_immediate = self.begins_immediately;
        tokio::spawn(async move { shared.begin_on(&pool, is_immediate).await })
            .await
            .map_err(|_| sqlx::Error::WorkerCrashed)?
    }

    /// Returns the builder of a worker with the layers `Once` and `Tracker`, with the relay's health check, and
    /// with this store as a state. Add [`control(true)`](WorkerBuilder::control) if you cancel jobs or pause queues.
    pub fn worker(&self) -> WorkerBuilder<Q> {
        self.worker_on(self.producer.backend().clone())
    }

    /// Returns a builder like [`worker`](Self::worker), on another connection to the broker.
    pub fn worker_on(&self, backend: Arc<dyn Backend>) -> WorkerBuilder<Q> {
        self.tracker.statuses.pool.report_limit_to(&backend);
        let builder = Worker::builder(backend).layer(self.once.clone()).layer(self.tracker.clone());
        let check = self.relay.lock().as_ref().map(RelayHandle::health_check);
        check.into_iter().fold(builder, WorkerBuilder::health_check).state(self.clone())
    }

    /// Stops the relay, if one runs, and waits until its current batch is finished. If this store has enqueued, the relay then
    /// publishes the due rows for up to a second. Any rest waits for another relay.
    ///
    /// [`run_until_signal`](Self::run_until_signal) and [`close`](Self::close) call it.
    /// It waits up to a second until the database knows of the jobs that the
    /// shutdown has aborted. Otherwise the next worker would wait for their leases.
    pub async fn stop(&self) {
        self.declaring.lock().abort_all();
        let relay = self.relay.lock().take();
        let has_enqueued = self.outbox.has_enqueued.load(Relaxed);
        let stopping = async {
            match relay {
                Some(relay) if has_enqueued => relay.publish_and_stop().await,
                Some(relay) => relay.stop().await,
                None => {}
            }
        };
        let flushing =
            timeout(FLUSH_TIMEOUT, async { tokio::join!(self.tracker.flush(), self.once.flush()) });
        // The relay stops first, or it would begin a batch without a time limit for the jobs that the freed places release.
        let _ = tokio::join!(stopping, flushing);
    }

    /// [Stops](Self::stop) the store, and closes its backend and the connections of its dashboards. Call it before the process
    /// exits, after the worker has ended. The pool stays open for your own statements.
    ///
    /// # Errors
    ///
    /// [`Error::Queue`] with the error of [`Backend::close`].
    pub async fn close(&self) -> Result<()> {
        self.stop().await;
        Ok(self.producer.backend().close().await?)
    }
}

/// The options of a [`Store`].
///
/// # Examples
///
/// ```
#[doc = include_str!("../../doc/setup.md")]
/// let store = Store::<Shop, Postgres>::builder(pool, backend)
///     .scope("staging")
///     .tracker(|tracker| tracker.retention(Duration::from_hours(24)))
///     .start()
///     .await?;
/// # Ok(()) }
/// ```
#[must_use = "a store is started by `start()`"]
pub struct StoreBuilder<Q, DB: Database> {
    pool: sqlx::Pool<DB>,
    outbox: Outbox<Q>,
    producer: Producer<Q>,
    once: Once<DB>,
    tracker: Tracker<DB>,
    relay: Option<Relay<DB>>,
    management: Option<Arc<dyn ManagementApi>>,
    waits_for_broker: bool,
    begins_immediately: bool,
}

impl<Q: QueueSet, DB: Database> StoreBuilder<Q, DB> {
    /// Separates the rows, keys and statuses of this application from those of others in the same tables. The name has at
    /// most 255 characters. A new scope starts without keys or marks. Default: none.
    ///
    /// If a second application joins these tables, give the first `scope("")`. The first keeps its data, and the
    /// second can't take over the statuses of its jobs.
    pub fn scope(mut self, name: &str) -> Self {
        self.outbox.scope = name.into();
        self.once(|it| it.scope(name)).tracker(|it| it.scope(name)).relay(|it| it.scope(name))
    }

    /// Sets options of the outbox: `.outbox(|outbox| outbox.with_hook(tag_user))`.
    pub fn outbox(self, change: impl FnOnce(Outbox<Q>) -> Outbox<Q>) -> Self {
        StoreBuilder { outbox: change(self.outbox), ..self }
    }

    /// Sets options of the producer. It gets the tracker at the start.
    pub fn producer(self, change: impl FnOnce(Producer<Q>) -> Producer<Q>) -> Self {
        StoreBuilder { producer: change(self.producer), ..self }
    }

    /// Sets options of the layer `Once`.
    pub fn once(self, change: impl FnOnce(Once<DB>) -> Once<DB>) -> Self {
        StoreBuilder { once: change(self.once), ..self }
    }

    /// Sets options of the tracker, for the workers, the producer and the readers alike.
    pub fn tracker(self, change: impl FnOnce(Tracker<DB>) -> Tracker<DB>) -> Self {
        StoreBuilder { tracker: change(self.tracker), ..self }
    }

    /// Sets options of the relay, which takes the rows of this queue set.
    pub fn relay(self, change: impl FnOnce(Relay<DB>) -> Relay<DB>) -> Self {
        StoreBuilder { relay: self.relay.map(change), ..self }
    }

    /// Gives the broker's management API to the store's dashboard and to the handles of its queues:
    /// `.management(queuey::ops::Management::new(&amqp_url, None)?)`. Default: none.
    pub fn management(self, api: impl ManagementApi) -> Self {
        StoreBuilder { management: Some(Arc::new(api)), ..self }
    }

    /// Leaves the relay to another process.
    pub fn without_relay(self) -> Self {
        StoreBuilder { relay: None, ..self }
    }

    /// Sets whether the start waits until the queues are declared. Default: `true`.
    ///
    /// With `false`, the outbox works while the broker is down. The store keeps trying to declare, and logs each new
    /// error. Give the backend the option `retry_first_connect`, so that it can be created without the broker too.
    pub fn wait_for_broker(self, waits_for_broker: bool) -> Self {
        StoreBuilder { waits_for_broker, ..self }
    }

    /// Sets whether [`Store::begin`] runs `begin immediate` on SQLite. Other databases ignore it. Default: `true`.
    ///
    /// Without it, a transaction that reads before it writes fails with "database is locked" if a relay, a worker or another
    /// request writes in between. With it, each transaction waits for the other writers at its start, up to the busy timeout.
    ///
    /// Such a transaction blocks all writers until it ends, even if it only reads. Begin a long read with
    /// `store.pool.begin()`, which stays deferred.
    pub fn immediate_transactions(self, begins_immediately: bool) -> Self {
        StoreBuilder { begins_immediately, ..self }
    }

    /// Migrates the tables, declares the queues, and starts the relay.
    ///
    /// # Errors
    ///
    /// The errors of [`migrate`] and of [`Producer::new`], [`Error::ScopeTooLong`] and [`Error::TablesOfBroker`].
    pub async fn start(self) -> Result<Store<Q, DB>> {
        let StoreBuilder {
            pool,
            mut outbox,
            producer,
            once,
            mut tracker,
            mut relay,
            management,
            waits_for_broker,
            begins_immediately,
        } = self;
        if outbox.scope.chars().count() > MAX_SCOPE_CHARACTERS {
            return Err(Error::ScopeTooLong);
        }
        outbox = outbox.with_scope_in_jobs();
        migrate(&pool).await?;
        let backend = producer.backend().clone();
        broker_use::check(&tracker.statuses.pool, &*backend).await?;
        let mut declaring = JoinSet::new();
        if waits_for_broker {
            Producer::<Q>::new(backend.clone()).await?;
        } else {
            declaring.spawn(declare::<Q>(backend.clone()));
        }
        tracker.releaser.share_patience_with(&once.releaser);
        let tables = Tables::new(pool.clone()).scope(&outbox.scope);
        let parts = QueueParts {
            backend,
            tables: Some(Arc::new(tables)),
            scope: Some(outbox.scope.to_string()),
            management,
        };
        let producer = with_parts(producer.with_tracker(tracker.clone()), parts);
        let declaring = Arc::new(Mutex::new(declaring));
        outbox.cancellations = tracker.own_cancellations.clone();
        if let Some(relay) = &mut relay {
            relay.engine.statuses.retention = tracker.statuses.retention;
        }
        outbox.stream = relay.as_ref().and_then(|relay| relay.stream_of::<Q>(&outbox.scope));
        let relay = Arc::new(Mutex::new(relay.as_ref().map(Relay::spawn)));
        Ok(Store {
            pool,
            outbox,
            producer,
            once,
            tracker,
            relay,
            declaring,
            has_advised: Arc::default(),
            begins_immediately,
        })
    }
}

/// Declares the queues of a set, until that succeeds or the backend is closed.
async fn declare<Q: QueueSet>(backend: Arc<dyn Backend>) {
    let mut logged = String::new();
    while let Err(error) = try_declare::<Q>(&backend).await {
        if matches!(error, queuey_core::Error::ShutDown | queuey_core::Error::GaveUp { .. }) {
            return;
        }
        if std::mem::replace(&mut logged, error.to_string()) != logged {
            warn!(%error, "cannot declare the queues; jobs wait in the outbox");
        }
        sleep(DECLARE_PAUSE).await;
    }
}

/// Fails while the backend reconnects, because a declare may wait for the first connection without a limit.
async fn try_declare<Q: QueueSet>(backend: &Arc<dyn Backend>) -> queuey_core::Result<()> {
    let outage = async {
        loop {
            sleep(OUTAGE_CHECK_INTERVAL).await;
            if backend.health().await.reconnecting.is_some() {
                return queuey_core::Error::NotConnected;
            }
        }
    };
    tokio::select! {
        biased;
        declared = Producer::<Q>::new(backend.clone()) => declared.map(drop),
        error = outage => Err(error),
    }
}

impl<Q: QueueSet, DB: Database> QueueOwner for Store<Q, DB> {
    type Queues = Q;

    fn queue_parts(&self) -> QueueParts {
        self.producer.queue_parts()
    }
}

impl<Q, DB: Database> fmt::Debug for StoreBuilder<Q, DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreBuilder").field("has_relay", &self.relay.is_some()).finish_non_exhaustive()
    }
}

impl<Q, DB: Database> fmt::Debug for Store<Q, DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store").field("has_relay", &self.relay.lock().is_some()).finish_non_exhaustive()
    }
}
