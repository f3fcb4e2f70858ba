//! The relay: its options and its tasks.

use std::{
    fmt,
    panic::AssertUnwindSafe,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{
    Backend, QueueConfig, QueueSet, QueueSets,
    store::{CheckReporter, HealthCheck},
};
use sqlx::Pool;
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};
use uuid::Uuid;

mod routes;
mod lanes;
mod judge;
mod gate;
mod batch;
mod watch;

use gate::Gate;
use lanes::{Lanes, Place, Task};

use crate::{
    Database, Error, OutboxStats, Result, SetAside,
    counters::{count_error, describe},
    db::{
        Step, Table,
        migration::{Version, has_status_tables},
        transact, within,
    },
    once::keys::delete_expired,
    outbox::{
        rows::{self, Selection, label},
        stream::{STREAM_INTERVAL, Stream},
    },
    status::{Statuses, sweep::SWEEP_FAILED},
};

/// Largest batch that the RabbitMQ backend publishes within one publish timeout.
const MAX_BATCH_SIZE: usize = 1_000;

/// Time limit of a transaction, in case the database stops replying.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(300);

/// Pause after a batch in which rows failed and none was confirmed. It limits the load from such a backlog.
const FAILED_BATCH_PAUSE: Duration = Duration::from_millis(50);

const NO_BROKER: &str = "the relay has no connection to the broker, and leaves its rows to other relays";

/// Time limit of the notification with which a relay that stops hands over to the others.
const LAST_NOTIFY_TIMEOUT: Duration = Duration::from_secs(1);

/// Interval of surveying the rows, deleting expired keys, and restoring a failed listener.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(10);

/// Publishes the jobs of the [`Outbox`](crate::Outbox): at least once, under their ids, and in order per
/// [key](queuey_core::Job::order_key).
///
/// Run any number of relays on PostgreSQL and MySQL. On SQLite, a second relay causes duplicates. A relay
/// declares no queues. It follows the renames and shards of the queues that are declared on its backend.
///
/// # Errors
///
/// The async methods return [`Error::Database`] if a statement fails.
#[must_use = "a relay is started by `spawn()`"]
#[derive_where::derive_where(Clone)]
pub struct Relay<DB: Database, B: Backend + ?Sized = dyn Backend> {
    pool: Pool<DB>,
    backend: Arc<B>,
    batch_size: usize,
    poll_interval: Duration,
    retry_pause: Duration,
    listens: bool,
    /// Confirmed rows whose delete has failed. The relay publishes nothing until they are deleted.
    undeleted: Arc<tokio::sync::Mutex<Vec<(i64, Uuid)>>>,
    scope: Arc<str>,
    /// The queue sets whose rows the relay takes. Empty for all rows.
    sets: Vec<Vec<QueueConfig>>,
    version: Version,
    pub(crate) statuses: Statuses<DB>,
    stream: Arc<Stream>,
    state: Arc<State>,
}

/// State that the tasks of one running relay share.
#[derive(Default)]
struct State {
    lanes: Mutex<Lanes>,
    gate: Mutex<Gate>,
    /// Wakes the task of each [`Place`] when it gets a lane, and the main task after a commit.
    wake: [Notify; 3],
    /// Brings the next survey forward.
    failed: Notify,
    /// The database's error in the last batch, if any.
    failure: Mutex<Option<String>>,
    /// The first failure of the last sweep, if any.
    sweep_failure: Mutex<Option<String>>,
    /// True if the relay of another virtual host takes the same rows.
    is_contested: AtomicBool,
}

/// A running relay. Dropping the handle leaves the relay running.
#[derive(Debug)]
pub struct RelayHandle {
    stop: CancellationToken,
    task: JoinHandle<()>,
    /// A panic can't leave a check half written.
    check: AssertUnwindSafe<HealthCheck>,
}

impl<DB: Database, B: Backend + ?Sized> Relay<DB, B> {
    /// Creates a relay from the outbox in `pool` to `backend`.
    pub fn new(pool: Pool<DB>, backend: Arc<B>) -> Self {
        describe();
        let second = Duration::from_secs(1);
        Relay {
            statuses: Statuses::new(pool.clone()),
            pool,
            backend,
            batch_size: 500,
            poll_interval: second,
            retry_pause: second,
            listens: true,
            undeleted: Arc::default(),
            scope: Arc::default(),
            sets: Vec::new(),
            version: Version::new(Table::Outbox),
            stream: Arc::default(),
            state: Arc::default(),
        }
    }

    /// Takes only the rows of this [scope](crate::Outbox::scope). Default: the rows without a scope.
    pub fn scope(self, name: &str) -> Self {
        Relay { scope: name.into(), state: Arc::default(), ..self }
    }

    /// Takes only the rows of this queue set, and follows its renames and shards. Call it once for each set.
    /// Default: the rows of all queues.
    ///
    /// An undelayed job keeps its former shard while that shard exists. The relay takes the events of its
    /// scope regardless of this option.
    pub fn queues<Q: QueueSet>(mut self) -> Self {
        self.sets.push(Q::configs());
        Relay { state: Arc::default(), ..self }
    }

    /// Sets the number of rows that are in memory and in flight at once, from 1 to 1,000. Default: 500.
    pub fn batch_size(self, rows: usize) -> Self {
        Relay { batch_size: rows.clamp(1, MAX_BATCH_SIZE), ..self }
    }

    /// Sets the interval at which an idle relay checks for due rows. Default: 1 s.
    pub fn poll_interval(self, poll_interval: Duration) -> Self {
        Relay { poll_interval, ..self }
    }

    /// Sets the longest pause of a queue that is full or unreachable. It is also the pause of a row after a permanent
    /// failure, and doubles with each further one. Default: 1 s.
    pub fn retry_pause(self, retry_pause: Duration) -> Self {
        Relay { retry_pause, ..self }
    }

    /// Sets whether a commit wakes the relay on PostgreSQL, which takes a connection of its own for `LISTEN`. Turn it off
    /// behind a pooler such as PgBouncer, which delivers no notifications and logs a warning for each. Default: `true`.
    pub fn listen(self, listens: bool) -> Self {
        Relay { listens, ..self }
    }

    /// Starts the relay. It outlasts outages, and ends when it finds its pool or its backend closed.
    ///
    /// While it runs, the health of each worker and probe of the same backend has the check `outbox`.
    /// Other workers get it from [`RelayHandle::health_check`].
    ///
    /// The check is renewed every ten seconds, or less often if counting the rows takes longer than half a
    /// second. It also reports relays of virtual hosts with different names that take the same rows. The
    /// relay applies the deadlines of groups every ten seconds, or every ten poll intervals if that is
    /// shorter.
    ///
    /// # Panics
    ///
    /// Panics outside a tokio runtime.
    pub fn spawn(&self) -> RelayHandle {
        let (relay, stop) = (Relay { state: Arc::default(), ..self.clone() }, CancellationToken::new());
        let check = CheckReporter::new(&self.backend, format!("outbox {}", self.scope).trim_end().to_owned());
        let (stopped, shown) = (stop.clone(), check.check());
        let task = tokio::spawn(async move {
            let side = |place| relay.run_side(place, &stopped);
            tokio::select! {
                _ = async { tokio::join!(relay.run_main(&stopped), side(Place::Slow), side(Place::Failing)) } => {}
                () = relay.wake_at_commits(), if relay.listens => {}
                () = relay.watch(check) => {}
                () = relay.delete_expired_keys() => {}
                () = relay.sweep_statuses() => {}
            }
        });
        RelayHandle { stop, task, check: AssertUnwindSafe(shown) }
    }

    /// Publishes one batch, for example in a test, and returns the number of confirmed jobs.
    ///
    /// # Errors
    ///
    /// See [`Relay`], and [`Error::Queue`] if the backend is closed.
    pub async fn run_once(&self) -> Result<usize> {
        loop {
            let batch = self.move_batch(&Task::Once).await?;
            if !batch.has_gated || !batch.confirmed.is_empty() {
                return Ok(batch.confirmed.len());
            }
        }
    }

    /// Returns the lag of the outbox, and the number of rows that are set aside.
    pub async fn stats(&self) -> Result<OutboxStats> {
        transact!(Step::of_relay(&self.pool), |tx| {
            let selection = self.selection(tx).await?;
            rows::stats::<DB>(tx, &selection).await
        })
        .await
    }

    /// Lists up to `limit` rows that are set aside, the oldest first.
    pub async fn set_aside(&self, limit: u32) -> Result<Vec<SetAside>> {
        transact!(Step::of_relay(&self.pool), |tx| {
            let selection = self.selection(tx).await?;
            rows::list_set_aside::<DB>(tx, &selection, limit).await
        })
        .await
    }

    /// Gives a row ten more tries. Returns `false` unless the row was set aside.
    pub async fn put_back(&self, row: i64) -> Result<bool> {
        transact!(Step::of_relay(&self.pool), |tx| rows::put_back::<DB>(tx, row).await).await
    }

    /// Returns the stream for an outbox whose rows of the set `Q` and this scope the relay takes, if it does.
    pub(crate) fn stream_of<Q: QueueSet>(&self, scope: &str) -> Option<Arc<Stream>> {
        let takes_queues =
            self.own_labels().is_none_or(|own| Q::all().iter().all(|it| own.contains(&label(it.name()))));
        (self.listens && takes_queues && *self.scope == *scope).then(|| self.stream.clone())
    }

    /// Selects the rows that belong to this relay.
    async fn selection(&self, connection: &mut DB::Connection) -> Result<Selection> {
        let scope =
            Selection::of_scope(Some(&self.scope), self.version.is_migrated::<DB>(connection).await?)?;
        Ok(Selection { only: self.own_labels(), has_events: true, ..scope })
    }

    /// Returns the labels of the relay's rows, or `None` if it takes all rows. Every relay takes events and malformed rows.
    fn own_labels(&self) -> Option<Vec<String>> {
        let names = self.sets.iter().flatten().flat_map(|queue| queue.drains.iter().chain([&queue.name]));
        (!self.sets.is_empty()).then(|| {
            names
                .map(|name| label(name))
                .chain(["", crate::outbox::rows::EVENT_LABEL].map(String::from))
                .collect()
        })
    }

    async fn run_main(&self, stop: &CancellationToken) {
        let ([main, sides @ ..], follower) = (&self.state.wake, self.stream.follow());
        while !stop.is_cancelled() {
            let has_more = self.run_batch(&Task::Main, stop).await;
            sides.iter().for_each(Notify::notify_one);
            if !has_more {
                let next = self.state.lanes.lock().next(Place::Main);
                let pause = next.map_or(Duration::MAX, |(_, until)| until - Instant::now());
                let is_notified = self.listens && DB::POLLED_INSERT.is_some();
                let pause = if is_notified { pause } else { pause.min(self.state.gate.lock().pause()) };
                let woken = async {
                    tokio::select! {
                        () = main.notified() => {}
                        () = self.stream.wake.notified() => {}
                    }
                };
                stop.run_until_cancelled(timeout(self.poll_interval.min(pause).min(follower.pause()), woken))
                    .await;
            }
        }
        // The other relays have not heard of the latest commits.
        if follower.leave() {
            let notifying =
                transact!(Step::of_relay(&self.pool), |it| Ok(DB::script(it, "notify queuey_outbox").await?));
            let _ = within(LAST_NOTIFY_TIMEOUT, notifying).await;
        }
    }

    async fn run_side(&self, place: Place, stop: &CancellationToken) {
        while !stop.is_cancelled() {
            let next = self.state.lanes.lock().next(place);
            match next.map(|(lane, until)| (lane, until - Instant::now())) {
                Some((lane, Duration::ZERO)) => {
                    self.run_batch(&Task::Side(lane.clone()), stop).await;
                    self.state.wake[self.state.lanes.lock().place(&lane) as usize].notify_one();
                }
                next => {
                    let pause = next.map_or(Duration::MAX, |(_, pause)| pause);
                    stop.run_until_cancelled(timeout(pause, self.state.wake[place as usize].notified()))
                        .await;
                }
            }
        }
    }

    /// Moves a batch, and pauses after a failure. Returns `true` if the next batch should follow at once.
    async fn run_batch(&self, task: &Task, stop: &CancellationToken) -> bool {
        // The batch would keep its rows from the other relays for the whole publish timeout.
        if self.backend.health().await.publishes_wait && !self.pool.is_closed() {
            if self.state.failure.lock().replace(NO_BROKER.to_owned()).is_none() {
                self.state.failed.notify_one();
            }
            stop.run_until_cancelled(sleep(FAILED_BATCH_PAUSE)).await;
            return true;
        }
        let began = Instant::now();
        let moved = within(TRANSACTION_TIMEOUT, self.move_batch(task)).await;
        *self.state.failure.lock() =
            moved.as_ref().err().map(|error| format!("the relay cannot use the outbox table: {error}"));
        if moved.as_ref().map_or(true, |batch| !batch.failed.is_empty()) {
            self.state.failed.notify_one();
        }
        match moved {
            Ok(batch) => {
                if batch.confirmed.is_empty() && !batch.failed.is_empty() {
                    sleep(FAILED_BATCH_PAUSE).await;
                } else if batch.confirmed.len() > 1
                    && !batch.flows.has_more
                    && *task == Task::Main
                    && self.state.gate.lock().published_at < Some(began)
                {
                    // Under a stream of commits, fewer batches leave the database more time. The places of a key would stay empty.
                    sleep(STREAM_INTERVAL).await;
                }
                return batch.flows.has_more;
            }
            Err(_) if self.pool.is_closed() => stop.cancel(),
            Err(Error::Queue(error)) => {
                error!(%error, "the relay has stopped; jobs stay in the outbox until another relay runs");
                stop.cancel();
            }
            Err(error) => {
                count_error("database");
                warn!(%error, "the relay cannot use the outbox table; retrying");
                stop.run_until_cancelled(sleep(self.retry_pause)).await;
            }
        }
        true
    }

    async fn wake_at_commits(&self) {
        loop {
            if let Err(error) = DB::listen(&self.pool, &self.state.wake[Place::Main as usize]).await {
                warn!(%error, "the relay cannot listen for commits; polling until it can");
            }
            sleep(MAINTENANCE_INTERVAL).await;
        }
    }

    /// Applies the deadlines of groups, refills keys, and deletes old statuses.
    async fn sweep_statuses(&self) {
        loop {
            sleep(MAINTENANCE_INTERVAL.min(self.poll_interval.saturating_mul(10))).await;
            if matches!(within(TRANSACTION_TIMEOUT, has_status_tables(&self.pool)).await, Ok(true)) {
                let failure =
                    self.statuses.sweep().await.err().map(|error| format!("{SWEEP_FAILED}: {error}"));
                if std::mem::replace(&mut *self.state.sweep_failure.lock(), failure.clone()) != failure {
                    self.state.failed.notify_one();
                }
            }
        }
    }

    async fn delete_expired_keys(&self) {
        loop {
            let deleting = transact!(Step::of_relay(&self.pool), |tx| delete_expired::<DB>(tx).await);
            match within(TRANSACTION_TIMEOUT, deleting).await {
                Ok(true) => continue,
                Ok(false) => {}
                Err(error) => warn!(%error, "the relay cannot delete old keys; retrying"),
            }
            sleep(MAINTENANCE_INTERVAL).await;
        }
    }
}

impl RelayHandle {
    /// Stops the relay, and waits until its current batch is finished.
    pub async fn stop(self) {
        self.stop.cancel();
        let _ = self.task.await;
    }

    /// Returns the check `outbox`, for [`WorkerBuilder::health_check`](queuey_core::WorkerBuilder::health_check).
    pub fn health_check(&self) -> HealthCheck {
        self.check.clone()
    }

    /// Returns `true` if the relay has ended, for example because its pool or its backend is closed.
    pub fn is_finished(&self) -> bool {
        self.task.is_finished()
    }
}

impl<DB: Database, B: Backend + ?Sized> fmt::Debug for Relay<DB, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Relay")
            .field("scope", &self.scope)
            .field("batch_size", &self.batch_size)
            .finish_non_exhaustive()
    }
}
