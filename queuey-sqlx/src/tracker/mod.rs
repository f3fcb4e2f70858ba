//! The tracker: its options, and the calls that read statuses.

use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};

use queuey_core::{
    BoxError, BoxFuture, Envelope, Job, Question,
    status::{GroupStatus, JobFilter, JobPage, Status, Track, Tracked},
    store::{Application, Cancellation, KeyLimit, SetIdentity},
};
use serde::de::DeserializeOwned;
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};
use uuid::Uuid;

use crate::{
    Result,
    database::{Database, MAX_ROWS, Pool, batcher::Batcher},
    feature::{
        cancellations::{Cancelled, Pending},
        concurrency::upkeep::set_limit,
        status::{
            adding::for_each_tracked, change::Change, identity::Identity, reading::StatusReader,
            request::StatusRequest, verdict::Verdict,
        },
        tracking::Statuses,
        unique::{
            cancelled::OwnCancellations,
            release::{KeyOutcome, Releaser},
        },
    },
    table::{limits::ScopedKey, owner::Owner},
};

mod waits;
mod run;
mod progress;
mod signals;
mod answers;
mod outcome;
mod watch;
mod start;
mod hold;
mod sleep;
mod end;
mod layer;
pub(crate) mod group;

pub use answers::Answers;
pub use progress::Progress;
pub use signals::Signals;

const DEFAULT_LEASE: Duration = Duration::from_secs(30);
const MIN_LEASE: Duration = Duration::from_millis(100);

/// First and longest pause between two reads of a wait.
const MIN_POLL_PAUSE: Duration = Duration::from_millis(10);
const MAX_POLL_PAUSE: Duration = Duration::from_millis(500);

/// Longest pause before the requeue of a job that can't start.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Number of jobs that fall asleep at once. Each takes a connection, which a burst must leave to the application.
const MAX_SLEEPERS: usize = 2;

/// Stores and reads the statuses of [tracked](Tracked) jobs and of [groups](crate::Group). Cheap to clone.
///
/// A [`Store`](crate::Store) has one as `store.tracker`, and gives it to its workers and its producer. Without a store, add
/// the tracker to each worker as a layer, after any [`Once`](crate::Once), and pass it to
/// [`Producer::with_tracker`](queuey_core::Producer::with_tracker).
///
/// A worker without the layer defers a tracked job or a group member by 5 s. Relays and busy trackers delete
/// old statuses.
///
/// A status belongs to a job's id, type, queue set and scope together, so two applications that subscribe to one event each read
/// their own.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../doc/setup.md")]
/// #[derive(Serialize, Deserialize, Job)]
/// #[job(queue = Shop::Orders, name = "export", tracked)]
/// struct Export { customer: u64 }
///
/// let id = store.enqueue(&Export { customer: 17 }).await?;
/// if let Some(status) = store.tracker.wait::<Export>(id, Duration::from_secs(5)).await? {
///     println!("the export is {:?}", status.state);
/// }
///
/// let filter = JobFilter::new().state(JobState::Retrying).limit(50);
/// for status in store.tracker.list::<Export>(filter).await?.jobs {
///     println!("{status:?}");
/// }
/// # Ok(()) }
/// ```
///
/// # Errors
///
/// The async methods return [`Error::Database`](crate::Error::Database) if a statement fails or takes 10 s.
#[derive_where::derive_where(Clone)]
pub struct Tracker<DB: Database> {
    pub(crate) statuses: Statuses,
    reader: StatusReader,
    batches: Arc<Batcher<StatusRequest>>,
    lease: Duration,
    is_exclusive: bool,
    cancelled: Pending,
    sleepers: Arc<Semaphore>,
    pub(crate) own_cancellations: OwnCancellations,
    pub(crate) releaser: Releaser,
    database: PhantomData<fn() -> DB>,
}

impl<DB: Database> Tracker<DB> {
    /// Creates a tracker on the tables in `pool`.
    pub fn new(pool: sqlx::Pool<DB>) -> Self {
        Self::on(Pool::new(pool))
    }

    pub(crate) fn on(pool: Pool) -> Self {
        let statuses = Statuses::new(pool.clone());
        Tracker {
            batches: statuses.batcher(),
            statuses,
            reader: StatusReader::new(pool.clone(), None),
            lease: DEFAULT_LEASE,
            is_exclusive: false,
            cancelled: Pending::default(),
            sleepers: Arc::new(Semaphore::new(MAX_SLEEPERS)),
            own_cancellations: OwnCancellations::default(),
            releaser: Releaser::new(pool),
            database: PhantomData,
        }
    }

    /// Keeps the statuses of this application apart, like [`StoreBuilder::scope`](crate::StoreBuilder::scope). Default: none. A
    /// worker then uses the scope of its [`Once`](crate::Once), and lists have only the jobs without a scope.
    #[must_use]
    pub fn scope(mut self, name: &str) -> Self {
        self.reader.scope = Some(name.to_owned());
        Tracker { own_cancellations: OwnCancellations::default(), ..self }
    }

    /// Sets the time after which the job of a vanished worker reads as interrupted. A running job renews its lease
    /// three times per lease. Default: 30 s. Minimum: 100 ms.
    ///
    /// A shorter lease shows a crash sooner, and costs more writes. Keep it longer than a failover of your database,
    /// because running jobs otherwise read as interrupted.
    ///
    /// After a crash, the redelivery of a job with a [`Once::key`](crate::Once::key) may wait for the lease of `Once`.
    /// The redelivery of a unique job may wait for the shorter of the two leases.
    #[must_use]
    pub fn lease(self, lease: Duration) -> Self {
        Tracker { lease: lease.max(MIN_LEASE), ..self }
    }

    /// Lets the redelivery of any tracked job wait while its earlier run has a [lease](Self::lease), as that of a job with a
    /// `concurrency` does. A lost connection then causes no second run, but a job resumes later after a crash. Default: `false`.
    ///
    /// Turn it on if two overlapping runs do more harm than a wait of one lease, for example if both would write the
    /// same file.
    #[must_use]
    pub fn exclusive_runs(self, is_exclusive: bool) -> Self {
        Tracker { is_exclusive, ..self }
    }

    fn excludes_other_runs(&self, job: &Identity) -> bool {
        self.is_exclusive || job.limit.is_some()
    }

    /// Sets the time for which the jobs and groups that this tracker ends keep their status. Default: 7 days.
    ///
    /// Cover the time in which users ask for a result, and in which a duplicate can arrive. Each job keeps a row for
    /// that long, so 100,000 jobs a day need 700,000 rows by default.
    ///
    /// A dead job with a cursor or a signal, and a group with a dead member, lose only their errors then. They stay for 400 days, so that a
    /// replay can continue.
    ///
    /// Within this time, the duplicate of a succeeded job repeats the stored answer and continues its chain, without a
    /// run. It does run again, from its cursor, if the handler has changed the chain's next job to more than 1 MiB.
    ///
    /// A new enqueue with the id of a dead job starts without its cursor.
    #[must_use]
    pub fn retention(self, retention: Duration) -> Self {
        let statuses = Statuses { retention, ..self.statuses };
        Tracker { batches: statuses.batcher(), statuses, cancelled: Pending::default(), ..self }
    }

    /// Sets the time after its due time from which a waiting job reads as overdue. Default: 15 minutes.
    ///
    /// Choose more than the longest normal wait in your queues, because an ordinary backlog otherwise reads as overdue.
    /// The value of the reading tracker counts.
    #[must_use]
    pub fn overdue_after(mut self, overdue_after: Duration) -> Self {
        self.reader.overdue_after = overdue_after;
        self
    }

    /// Returns the status of a job. `None` if the id is unknown, belongs to another job type or application, or
    /// has passed its retention time.
    ///
    /// If you enqueue the id of an open job again, both copies share one status, which keeps the first copy's tags. The
    /// first success counts for both. The status reads `cancelled` if the newest copy expires or its tag is cancelled,
    /// but returns to `running` if another copy starts.
    ///
    /// # Errors
    ///
    /// See [`Tracker`], and [`Error::Json`](crate::Error::Json) if the stored answer doesn't fit its type.
    pub async fn status<J: Tracked>(&self, id: Uuid) -> Result<Option<Status<J::Answer>>> {
        let jobs = Identity::of_type::<J>(id, self.reader.scope_name());
        self.reader.of_type(id, &jobs).await?.map(decode).transpose()
    }

    /// Returns the status of a job of any type, with its answer as JSON. Of several jobs with this id, it returns the first.
    pub async fn raw_status(&self, id: Uuid) -> Result<Option<Status>> {
        self.reader.of_any_type(id, self.reader.scope.is_some()).await
    }

    /// Returns a page of the jobs of type `J` that match a filter, the newest first. `J` replaces the filter's job types.
    ///
    /// An index serves the filter's tag, or else its group. A page reads up to 50,000 further jobs for the rest of the
    /// filter, and then [stops](JobPage::has_stopped).
    ///
    /// # Errors
    ///
    /// See [`status`](Self::status).
    pub async fn list<J: Tracked>(&self, filter: JobFilter) -> Result<JobPage<J::Answer>> {
        let raw = self.list_of::<J>(filter).await?;
        let mut page = JobPage::default();
        page.next = raw.next;
        page.has_stopped = raw.has_stopped;
        page.jobs = raw.jobs.into_iter().map(decode).collect::<Result<_>>()?;
        Ok(page)
    }

    /// Returns a page of jobs of any type like [`list`](Self::list), with their answers as JSON.
    pub async fn raw_list(&self, filter: JobFilter) -> Result<JobPage> {
        self.reader.list(&filter, Some(self.reader.scope_name()), None).await
    }

    /// Returns a page of the members of a group like [`raw_list`](Self::raw_list).
    pub async fn members(&self, group: Uuid, filter: JobFilter) -> Result<JobPage> {
        self.raw_list(filter.group(group)).await
    }

    /// Returns the [`status`](Self::status) of a job as soon as it is final or unknown, and otherwise after `limit`.
    pub async fn wait<J: Tracked>(&self, id: Uuid, limit: Duration) -> Result<Option<Status<J::Answer>>> {
        poll(limit, || self.status::<J>(id), |status| status.state.is_final()).await
    }

    /// Returns the state of a group and its counts. `None` if the id is unknown or has passed its retention time.
    pub async fn group(&self, id: Uuid) -> Result<Option<GroupStatus>> {
        self.reader.group(id).await
    }

    /// Returns a [`group`](Self::group) as soon as all its members have ended, and otherwise after `limit`.
    pub async fn wait_group(&self, id: Uuid, limit: Duration) -> Result<Option<GroupStatus>> {
        poll(limit, || self.group(id), GroupStatus::has_ended).await
    }

    /// Returns a reader of the answers of a group's succeeded members of type `J`.
    pub fn answers<J: Question>(&self, group: Uuid) -> Answers<J, DB> {
        Answers::new(self.statuses.pool.clone(), group)
    }

    /// Cancels a group. No member starts after the call has returned, even in a replay, and a running member ends its
    /// attempt. The group enqueues `on_failure`, and never `then`. Returns `false` if the group is unknown or has
    /// succeeded, and if the tracker has another scope.
    ///
    /// If the group is deleted while members are still on the broker, they keep their status for up to 90 days after
    /// their due time, so that they don't run.
    ///
    /// A worker needs to see one member to learn of the cancellation, and then skips the others without using their
    /// rate.
    ///
    /// # Cancel safety
    ///
    /// After a dropped future or an error, the group may be cancelled. A relay then cancels the remaining members.
    pub async fn cancel_group(&self, id: Uuid) -> Result<bool> {
        self.statuses.cancel_group(id, self.reader.scope.as_deref()).await
    }

    /// Counts a member as discarded, so that its group can succeed without it. Use it for a dead member that doesn't
    /// matter, or for one that a purge has removed. A waiting member no longer starts, and a dead letter stays.
    ///
    /// Returns `false` for a job that is no member, that runs, has succeeded or was discarded, and in a cancelled group.
    pub async fn waive(&self, member: Uuid) -> Result<bool> {
        self.statuses.waive(member).await
    }

    /// Sets the number of jobs of a key that run at once, in place of the `concurrency` of `J`. Zero pauses the key, and
    /// `None` restores the job's limit. The setting stays until it is changed, and applies to the whole
    /// `concurrency_group`. Running jobs continue. Without `concurrency_by`, `key` is ignored.
    ///
    /// A job type without `concurrency` fails to compile.
    ///
    /// # Errors
    ///
    /// See [`Tracker`], and [`Error::ConcurrencyTooLarge`](crate::Error::ConcurrencyTooLarge) above 10,000.
    pub fn set_concurrency<J: Job>(
        &self,
        key: impl fmt::Display,
        limit: Option<u32>,
    ) -> impl Future<Output = Result<()>> + Send {
        const {
            assert!(
                J::JOB_CONCURRENCY.is_some(),
                "`set_concurrency` needs a job with `#[job(concurrency = ...)]`"
            );
        };
        let key = KeyLimit::of::<J>(|| Some(key.to_string()))
            .map(|key| ScopedKey::new(self.reader.scope.as_deref(), key));
        async move {
            let Some(key) = key else { return Ok(()) };
            set_limit(&self.statuses.pool, key.id, Some(&key), limit).await.map(drop)
        }
    }

    async fn list_of<J: Job>(&self, mut filter: JobFilter) -> Result<JobPage> {
        filter.job_types = [J::NAME].iter().chain(J::ALIASES).map(|name| (*name).to_owned()).collect();
        let owner = Owner::of::<J>();
        self.reader.list(&filter, Some(self.reader.scope_name()), Some(owner)).await
    }

    /// Commits the request of a delivery. A unique key that an open transaction has locked is changed by itself, so that the
    /// batches continue. Only a start that releases its key depends on that change.
    async fn commit(
        &self,
        request: StatusRequest,
        job_type: &'static str,
    ) -> Result<Option<Verdict>, String> {
        let Some(key_change) = request.key_change else { return self.batches.request(request).await };
        let verdict = self.batches.request(request.clone()).await?;
        if verdict != Some(Verdict::KeyLocked) {
            return Ok(verdict);
        }
        if matches!(request.change, Change::Start(_)) && key_change.effect.ends_key() {
            let (waiting, key_change) = key_change.split_at_lock();
            if self.releaser.try_change_for(job_type, waiting).await != KeyOutcome::Done {
                return Ok(verdict);
            }
            return self.batches.request(StatusRequest { key_change, ..request }).await;
        }
        let verdict = self.batches.request(StatusRequest { key_change: None, ..request.clone() }).await?;
        if let Some(change) = request.key_change_after(verdict.as_ref()) {
            self.releaser.change_now_or_later(job_type, change).await;
        }
        Ok(verdict)
    }

    /// Waits until the leases of aborted runs have ended.
    pub(crate) async fn flush(&self) {
        self.batches.flush().await;
    }
}

impl<DB: Database> Track for Tracker<DB> {
    fn record_enqueued<'a>(
        &'a self,
        queues: SetIdentity,
        jobs: &'a [&'a Envelope],
    ) -> BoxFuture<'a, Result<(), BoxError>> {
        let mut requests = Vec::with_capacity(jobs.len());
        for job in jobs {
            for_each_tracked(job, |job, delay| {
                requests.push(StatusRequest::of_job(
                    Identity::in_set(job, self.reader.scope.as_deref(), queues),
                    Change::Enqueue { delay },
                ));
            });
        }
        Box::pin(async { Ok(self.batches.request_all(requests).await?) })
    }

    fn record_cancelled<'a>(
        &'a self,
        queues: SetIdentity,
        cancellations: &'a [Cancellation],
    ) -> BoxFuture<'a, Result<(), BoxError>> {
        self.own_cancellations.add(queues, cancellations);
        Box::pin(async move {
            let scope = self.reader.scope_name();
            let application = Arc::new(Application::new(scope, queues));
            for page in cancellations.chunks(MAX_ROWS) {
                let cancelled = Cancelled { application: application.clone(), cancellations: page.to_vec() };
                let (marked, freed) = tokio::join!(
                    self.statuses.cancel_jobs_with_signals(&cancelled),
                    self.releaser.free(page, scope, queues)
                );
                marked.and(freed)?;
            }
            Ok(())
        })
    }
}

/// Reads a value until it is missing or has ended, or until `limit` has passed.
async fn poll<T, F: Future<Output = Result<Option<T>>>>(
    limit: Duration,
    read: impl Fn() -> F,
    has_ended: fn(&T) -> bool,
) -> Result<Option<T>> {
    let started = Instant::now();
    let mut pause = MIN_POLL_PAUSE;
    loop {
        let value = read().await?;
        let left = limit.saturating_sub(started.elapsed());
        if left.is_zero() || value.as_ref().is_none_or(has_ended) {
            return Ok(value);
        }
        sleep(pause.min(left)).await;
        pause = (pause * 2).min(MAX_POLL_PAUSE);
    }
}

fn decode<A: DeserializeOwned>(mut raw: Status) -> Result<Status<A>> {
    let answer = raw.answer.take().map(|answer| serde_json::from_str(answer.get())).transpose()?;
    Ok(raw.with_answer(answer))
}

impl<DB: Database> fmt::Debug for Tracker<DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tracker")
            .field("scope", &self.reader.scope)
            .field("lease", &self.lease)
            .field("retention", &self.statuses.retention)
            .finish_non_exhaustive()
    }
}
