//! The options of a relay, and its single calls.

use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};

use queuey_core::{Backend, QueueSet, QueueSets, store::CheckReporter};

use super::{BATCH_TIMEOUT, Engine, handle::RelayHandle, lanes::Task};
use crate::{
    Result,
    database::{Database, Mode, Pool, transact},
    outbox::stream::Stream,
    table::outbox::{selection::label, skipping, survey},
};

/// Largest batch that the RabbitMQ backend publishes within one publish timeout.
const MAX_BATCH_SIZE: usize = 1_000;

/// Publishes the jobs of the [`Outbox`](crate::Outbox): at least once, under their ids, and in order per
/// [key](queuey_core::Job::order_key).
///
/// Run any number of relays. On SQLite, a further relay of the same rows stands by until the first has ended. A relay
/// declares no queues. It follows the renames and shards of the queues that are declared on its backend.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../../doc/setup.md")]
/// // A store starts a relay by itself.
/// let store = Store::<Shop, Postgres>::builder(pool.clone(), backend.clone())
///     .relay(|relay| relay.poll_interval(Duration::from_millis(100)))
///     .start()
///     .await?;
///
/// // A process without a store spawns one, and stops it before it exits.
/// let relay = Relay::new(pool, backend).queues::<Shop>().spawn();
/// relay.stop().await;
/// # Ok(()) }
/// ```
///
/// # Errors
///
/// The async methods return [`Error::Database`](crate::Error::Database) if a statement fails.
///
/// # Details
///
/// - Of the relays with the same scope, queues, virtual host, `listen` and `poll_interval`, one *leads*: it listens, polls, counts the
///   delayed rows, applies the deadlines of groups and deletes old rows. The others check for due rows at least once a second and
///   soon after an enqueue of their own store, and help if the leader leaves some. Their count of the delayed rows comes
///   from the leader, so it can be twice as old as their other gauges.
/// - Without notifications, a relay polls 20, 80 and 320 ms after an enqueue of its own store, and so on up to the poll interval.
///   After eight empty polls in a row, as during an import, the first pause is 250 ms until a poll finds a row.
/// - Another relay leads within 1 s of the leader's stop, within 3 s if it has lost its broker, and within 7 s if it has vanished.
/// - A relay that has lost its broker keeps its current rows until their publish times out, and leaves further rows to other relays.
/// - A queue that stops confirming delays the other queues once, by the backend's `publish_timeout`, or by `blocked_timeout` in an alarm.
/// - Events without an order wait for each other. Forbidden ones are retried every 30 s, and delay the others if that round takes longer.
/// - Millions of due rows of failing queues or other applications slow each relay.
/// - While an old snapshot of PostgreSQL keeps thousands of deleted rows, most polls skip those. The jobs of a transaction that
///   has stayed open for over a second then wait for a full poll. That comes every 1 to 10 s, depending on the number of rows.
/// - The search for due rows gets 10 s, or up to twice its last duration. The surveys that count rows get 60 s.
/// - If the `LISTEN` connection is quiet for 10 s, the relay tests it, and replaces it if the test fails.
/// - `NOTIFY` serializes the commits of PostgreSQL, so a store with a relay leaves it out if enqueues are less than 2 ms apart. Such
///   a job waits after its commit for 10 ms, or for as long as its transaction has stayed open, up to the poll interval.
///   After eight empty polls in a row, the enqueues notify again.
/// - With the default `retry_pause`, the longest wait of a failing row is 256 s. The waits of a job with an order key
///   don't grow, and it is set aside after 512 tries.
#[must_use = "a relay is started by `spawn()`"]
#[derive_where::derive_where(Clone)]
pub struct Relay<DB: Database> {
    pub(crate) engine: Engine,
    database: PhantomData<fn() -> DB>,
}

impl<DB: Database> Relay<DB> {
    /// Creates a relay from the outbox in `pool` to `backend`.
    pub fn new(pool: sqlx::Pool<DB>, backend: Arc<dyn Backend>) -> Self {
        Self::on(Pool::new(pool), backend)
    }

    pub(crate) fn on(pool: Pool, backend: Arc<dyn Backend>) -> Self {
        Relay { engine: Engine::new(pool, backend), database: PhantomData }
    }

    /// Takes only the rows of this [scope](crate::StoreBuilder::scope). Default: the rows without a scope.
    pub fn scope(self, name: &str) -> Self {
        Relay { engine: Engine { scope: name.into(), state: Arc::default(), ..self.engine }, ..self }
    }

    /// Takes only the rows of this queue set, and follows its renames and shards. Call it once for each set.
    /// Default: the rows of all queues.
    ///
    /// An undelayed job keeps its former shard while that shard exists. The relay takes the events of its
    /// scope regardless of this option.
    pub fn queues<Q: QueueSet>(mut self) -> Self {
        self.engine.sets.push(Q::configs());
        self.engine.state = Arc::default();
        self
    }

    /// Sets the number of rows that are in memory and in flight at once, from 1 to 1,000. Default: 500.
    ///
    /// A larger batch needs fewer statements for a backlog. Choose a smaller one for large jobs, or to limit the
    /// duplicates after a crash, when the unfinished batch is published again.
    pub fn batch_size(self, rows: usize) -> Self {
        Relay { engine: Engine { batch_size: rows.clamp(1, MAX_BATCH_SIZE), ..self.engine }, ..self }
    }

    /// Sets the interval at which an idle relay checks for due rows. Default: 1 s.
    ///
    /// A job can be this late if nothing [wakes](Self::listen) the relay, as on MySQL after the commit of another
    /// process. Try 100 ms if users wait for such jobs. An idle relay then queries the database ten times a second.
    pub fn poll_interval(self, poll_interval: Duration) -> Self {
        Relay { engine: Engine { poll_interval, ..self.engine }, ..self }
    }

    /// Sets the longest pause of a queue that is full or unreachable. It is also the pause of a row after a permanent
    /// failure, and doubles with each further one. Default: 1 s.
    ///
    /// A longer pause leaves more time for a repair before a row is set aside, but a queue that has recovered resumes
    /// later.
    pub fn retry_pause(self, retry_pause: Duration) -> Self {
        Relay { engine: Engine { retry_pause, ..self.engine }, ..self }
    }

    /// Sets whether a commit wakes the relay on PostgreSQL, for which the leader takes a connection of its own. Turn it off
    /// behind a pooler such as PgBouncer, which delivers no notifications and logs a warning for each. Default: `true`.
    pub fn listen(self, listens: bool) -> Self {
        Relay { engine: Engine { listens, ..self.engine }, ..self }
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
        self.engine.pool.report_limit_to(&self.engine.backend);
        let name = format!("outbox {}", self.engine.scope).trim_end().to_owned();
        self.engine.spawn(CheckReporter::new(&self.engine.backend, name))
    }

    /// Publishes one batch, for example in a test, and returns the number of confirmed jobs.
    ///
    /// # Errors
    ///
    /// See [`Relay`], and [`Error::Queue`](crate::Error::Queue) if the backend is closed.
    pub async fn run_once(&self) -> Result<usize> {
        loop {
            let mut search_limit = BATCH_TIMEOUT;
            let batch = self.engine.move_batch(&Task::Once, &mut search_limit).await?;
            if !batch.has_decided_places || !batch.confirmed.is_empty() {
                return Ok(batch.confirmed.len());
            }
        }
    }

    /// Returns the error of a row that is set aside, if there is one.
    pub(crate) async fn error_of_set_aside(&self) -> Result<Option<String>> {
        transact!(&self.engine.pool, Mode::Scan, |tx| survey::error_of_set_aside(
            tx,
            &self.engine.selection()
        )
        .await)
        .await
    }

    pub(crate) async fn time_until_work(&self) -> Result<Duration> {
        transact!(&self.engine.pool, Mode::Read, |tx| {
            let selection = self.engine.selection();
            skipping::time_until_due(tx, &selection).await
        })
        .await
    }

    pub(crate) async fn advance_delays(&self, by: Duration) -> Result<()> {
        transact!(&self.engine.pool, Mode::Scan, |tx| {
            let selection = self.engine.selection();
            skipping::advance(tx, &selection, &self.engine.scope, by).await
        })
        .await
    }

    /// Returns the stream for an outbox whose rows of the set `Q` and this scope the relay takes, if it does.
    pub(crate) fn stream_of<Q: QueueSet>(&self, scope: &str) -> Option<Arc<Stream>> {
        let takes_queues = self
            .engine
            .own_labels()
            .is_none_or(|own| Q::all().iter().all(|it| own.contains(&label(it.name()))));
        (takes_queues && *self.engine.scope == *scope).then(|| self.engine.stream.clone())
    }
}

impl<DB: Database> fmt::Debug for Relay<DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Relay")
            .field("scope", &self.engine.scope)
            .field("batch_size", &self.engine.batch_size)
            .finish_non_exhaustive()
    }
}
