//! The relay: its options, its start and its single calls.

use std::{
    fmt,
    marker::PhantomData,
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use admission::Admission;
use duties::Cues;
use lanes::{Lanes, Pace, Task};
use parking_lot::Mutex;
use position::Position;
use queuey_core::{
    Backend, QueueConfig, QueueSet, QueueSets,
    store::{CheckReporter, HealthCheck},
};
use tokio::{
    sync::{Notify, watch::Sender},
    task::JoinHandle,
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;
use watch::Surveys;

use crate::{
    Result,
    database::{Database, Mode, Pool, Transaction, transact},
    feature::{counters::describe, tracking::Statuses},
    outbox::stream::Stream,
    table::{
        leaders::Candidate,
        outbox,
        outbox::{
            selection::{EVENT_LABEL, Selection, label},
            skipping, survey,
            survey::{OutboxStats, SURVEY_TIMEOUT, SetAside},
        },
    },
};

mod routes;
mod lanes;
mod judge;
mod admission;
mod position;
mod batch;
mod duties;
mod roles;
mod watch;
mod upkeep;
mod tasks;

/// Largest batch that the RabbitMQ backend publishes within one publish timeout.
const MAX_BATCH_SIZE: usize = 1_000;

/// Time limit of a batch, in case the backend stops replying.
const BATCH_TIMEOUT: Duration = Duration::from_secs(300);

/// Time limit of each statement with which a relay that stops hands over to the others.
const LAST_STATEMENT_TIMEOUT: Duration = Duration::from_secs(1);

/// Publishes the jobs of the [`Outbox`](crate::Outbox): at least once, under their ids, and in order per
/// [key](queuey_core::Job::order_key).
///
/// Run any number of relays on PostgreSQL and MySQL. On SQLite, a second relay causes duplicates, and warns. A relay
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
pub struct Relay<DB: Database, B: Backend + ?Sized = dyn Backend> {
    pool: Pool,
    /// The same pool, for all work except batches.
    upkeep: Pool,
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
    pub(crate) statuses: Statuses,
    stream: Arc<Stream>,
    state: Arc<State>,
    database: PhantomData<fn() -> DB>,
}

/// State that the tasks of one running relay share.
#[derive(Default)]
struct State {
    candidate: Candidate,
    role: Sender<Role>,
    lanes: Mutex<Lanes>,
    admission: Mutex<Admission>,
    position: Mutex<Position>,
    /// True if the present listener of the leader has had a notification. A follower learns that from its polls.
    leader_hears: AtomicBool,
    /// Wakes the task of each [`Pace`] when it gets a lane, and the main task after a commit.
    wake: [Notify; 3],
    cues: Cues,
    surveys: tokio::sync::Mutex<Surveys>,
    /// The database's error in the last batch, if any.
    failure: Mutex<Option<String>>,
    /// The first failure of the last sweep, if any.
    sweep_failure: Mutex<Option<String>>,
    /// True if the relay of another virtual host takes the same rows.
    is_contested: AtomicBool,
}

/// The part of the shared work that a relay does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Role {
    /// The relay listens, polls, counts and cleans up for all relays of its kind.
    Leader,
    /// The relay checks for due rows, and otherwise relies on a leader.
    #[default]
    Follower,
    /// The relay does all that a leader does, because it can't use a lease.
    Alone,
}

/// A running relay. Dropping the handle leaves the relay running.
#[derive(Debug)]
pub struct RelayHandle {
    stop: CancellationToken,
    /// True if the relay publishes the due rows after its stop.
    publishes_last: Arc<AtomicBool>,
    task: JoinHandle<()>,
    /// A panic can't leave a check half written.
    check: AssertUnwindSafe<HealthCheck>,
    stream: AssertUnwindSafe<Arc<Stream>>,
}

impl<DB: Database, B: Backend + ?Sized> Relay<DB, B> {
    /// Creates a relay from the outbox in `pool` to `backend`.
    pub fn new(pool: sqlx::Pool<DB>, backend: Arc<B>) -> Self {
        Self::on(Pool::new(pool), backend)
    }

    pub(crate) fn on(pool: Pool, backend: Arc<B>) -> Self {
        describe();
        let second = Duration::from_secs(1);
        Relay {
            statuses: Statuses::new(pool.for_upkeep()),
            upkeep: pool.for_upkeep(),
            pool,
            backend,
            batch_size: 500,
            poll_interval: second,
            retry_pause: second,
            listens: true,
            undeleted: Arc::default(),
            scope: Arc::default(),
            sets: Vec::new(),
            database: PhantomData,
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
    ///
    /// A larger batch needs fewer statements for a backlog. Choose a smaller one for large jobs, or to limit the
    /// duplicates after a crash, when the unfinished batch is published again.
    pub fn batch_size(self, rows: usize) -> Self {
        Relay { batch_size: rows.clamp(1, MAX_BATCH_SIZE), ..self }
    }

    /// Sets the interval at which an idle relay checks for due rows. Default: 1 s.
    ///
    /// A job can be this late if nothing [wakes](Self::listen) the relay, as on MySQL after the commit of another
    /// process. Try 100 ms if users wait for such jobs. An idle relay then queries the database ten times a second.
    pub fn poll_interval(self, poll_interval: Duration) -> Self {
        Relay { poll_interval, ..self }
    }

    /// Sets the longest pause of a queue that is full or unreachable. It is also the pause of a row after a permanent
    /// failure, and doubles with each further one. Default: 1 s.
    ///
    /// A longer pause leaves more time for a repair before a row is set aside, but a queue that has recovered resumes
    /// later.
    pub fn retry_pause(self, retry_pause: Duration) -> Self {
        Relay { retry_pause, ..self }
    }

    /// Sets whether a commit wakes the relay on PostgreSQL, for which the leader takes a connection of its own. Turn it off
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
        let role = if self.pool.locks_rows() { Role::Follower } else { Role::Alone };
        let state = State { candidate: self.new_candidate(), role: Sender::new(role), ..State::default() };
        let relay = Relay { state: Arc::new(state), ..self.clone() };
        self.pool.report_limit_to(&self.backend);
        let stop = CancellationToken::new();
        let check = CheckReporter::new(&self.backend, format!("outbox {}", self.scope).trim_end().to_owned());
        let stopped = stop.clone();
        let publishes_last = Arc::new(AtomicBool::new(false));
        let is_last_wanted = publishes_last.clone();
        let shown = check.check();
        let task = tokio::spawn(async move {
            let side = |pace| relay.run_side(pace, &stopped);
            let publishing = async {
                tokio::join!(relay.run_main(&stopped), side(Pace::Slow), side(Pace::Failing));
                if is_last_wanted.load(SeqCst) {
                    relay.run_last_batches().await;
                }
            };
            let upkeep = async {
                stopped.run_until_cancelled(relay.perform_duties(&check)).await;
                relay.resign().await;
            };
            tokio::join!(publishing, upkeep);
        });
        RelayHandle {
            stop,
            publishes_last,
            task,
            check: AssertUnwindSafe(shown),
            stream: AssertUnwindSafe(self.stream.clone()),
        }
    }

    /// Publishes one batch, for example in a test, and returns the number of confirmed jobs.
    ///
    /// # Errors
    ///
    /// See [`Relay`], and [`Error::Queue`](crate::Error::Queue) if the backend is closed.
    pub async fn run_once(&self) -> Result<usize> {
        loop {
            let mut search_limit = BATCH_TIMEOUT;
            let batch = self.move_batch(&Task::Once, &mut search_limit).await?;
            if !batch.has_decided_places || !batch.confirmed.is_empty() {
                return Ok(batch.confirmed.len());
            }
        }
    }

    /// Returns the lag of the outbox, and the number of rows that are set aside.
    pub async fn stats(&self) -> Result<OutboxStats> {
        transact!(&self.pool, Mode::Scan, |tx| {
            tx.set_time_limit(SURVEY_TIMEOUT);
            let selection = self.selection(tx).await?;
            survey::stats(tx, &selection).await
        })
        .await
    }

    /// Lists up to `limit` rows that are set aside, the oldest first.
    pub async fn set_aside(&self, limit: u32) -> Result<Vec<SetAside>> {
        transact!(&self.pool, Mode::Scan, |tx| {
            tx.set_time_limit(SURVEY_TIMEOUT);
            let selection = self.selection(tx).await?;
            survey::list_set_aside(tx, &selection, limit).await
        })
        .await
    }

    /// Gives a row ten more tries. Returns `false` unless the row was set aside.
    pub async fn put_back(&self, row: i64) -> Result<bool> {
        transact!(&self.pool, Mode::Scan, |tx| outbox::put_back(tx, row).await).await
    }

    pub(crate) async fn time_until_work(&self) -> Result<Duration> {
        transact!(&self.pool, Mode::Read, |tx| {
            let selection = self.selection(tx).await?;
            skipping::time_until_due(tx, &selection).await
        })
        .await
    }

    pub(crate) async fn advance_delays(&self, by: Duration) -> Result<()> {
        transact!(&self.pool, Mode::Scan, |tx| {
            let selection = self.selection(tx).await?;
            skipping::advance(tx, &selection, &self.scope, by).await
        })
        .await
    }

    /// Returns the stream for an outbox whose rows of the set `Q` and this scope the relay takes, if it does.
    pub(crate) fn stream_of<Q: QueueSet>(&self, scope: &str) -> Option<Arc<Stream>> {
        let takes_queues =
            self.own_labels().is_none_or(|own| Q::all().iter().all(|it| own.contains(&label(it.name()))));
        (takes_queues && *self.scope == *scope).then(|| self.stream.clone())
    }

    /// Returns a clone that shares its stream with no other relay.
    pub(crate) fn with_own_stream(&self) -> Self {
        Relay { stream: Arc::default(), ..self.clone() }
    }

    fn can_listen(&self) -> bool {
        self.listens && self.pool.has_notifications()
    }

    fn role(&self) -> Role {
        *self.state.role.borrow()
    }

    async fn until_role(&self, is_awaited: impl Fn(Role) -> bool) {
        // The sender outlives this call.
        let _ = self.state.role.subscribe().wait_for(|role| is_awaited(*role)).await;
    }

    fn wake_main(&self) {
        self.state.wake[Pace::Main as usize].notify_one();
    }

    async fn has_broker(&self) -> bool {
        !self.backend.health().await.publishes_wait
    }

    /// Selects the rows that belong to this relay.
    async fn selection(&self, tx: &mut Transaction<'_>) -> Result<Selection> {
        let mut selection = Selection::of_scope(tx, Some(&self.scope)).await?;
        selection.only = self.own_labels();
        selection.has_events = true;
        Ok(selection)
    }

    /// Returns the labels of the relay's rows, or `None` if it takes all rows. Every relay takes events and malformed rows.
    fn own_labels(&self) -> Option<Vec<String>> {
        let names = self.sets.iter().flatten().flat_map(|queue| queue.drains.iter().chain([&queue.name]));
        (!self.sets.is_empty())
            .then(|| names.map(|name| label(name)).chain(["", EVENT_LABEL].map(String::from)).collect())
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

    /// Stops the relay like [`stop`](Self::stop), after a brief last try to publish the due rows.
    pub(crate) async fn publish_and_stop(self) {
        self.publishes_last.store(true, SeqCst);
        self.stop().await;
    }

    /// Makes an idle relay poll now.
    pub(crate) fn wake(&self) {
        self.stream.wake.notify_one();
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
