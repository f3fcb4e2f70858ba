//! The interface between operator tools and the tables of an outbox.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    BoxError, BoxFuture, Envelope,
    status::{GroupStatus, JobFilter, JobPage, JobState, SignalReceipt, Status, WaitStatus},
};

/// The result of a call of [`OutboxTables`]. An error comes from the database.
pub type TablesReply<'a, T> = BoxFuture<'a, Result<T, BoxError>>;

/// The rows and unique keys in a database, for operators. `queuey_sqlx::Tables` implements it.
///
/// Every call ends within a minute.
pub trait OutboxTables: Send + Sync + 'static {
    /// Counts the rows of each queue.
    #[doc(hidden)]
    fn survey(&self) -> TablesReply<'_, OutboxSurvey>;

    /// Lists rows in the order of their ids.
    #[doc(hidden)]
    fn rows<'a>(&'a self, filter: &'a RowFilter) -> TablesReply<'a, Vec<StoredRow>>;

    /// Gives a row that is set aside ten more tries. With `queue`, also addresses the job to that queue, which works
    /// for waiting and delayed rows too. Returns `false` if the row is unchanged.
    #[doc(hidden)]
    fn put_back<'a>(&'a self, row: i64, queue: Option<&'a str>) -> TablesReply<'a, bool>;

    /// Deletes a row, and frees the unique key that its job would release. Returns `false` if the row is
    /// missing, or if a relay is publishing it.
    #[doc(hidden)]
    fn delete(&self, row: i64) -> TablesReply<'_, bool>;

    /// Lists the unique keys that are held.
    #[doc(hidden)]
    fn keys<'a>(&'a self, filter: &'a KeyFilter) -> TablesReply<'a, Vec<HeldKey>>;

    /// Frees a key. Returns `false` if the listed job no longer holds it.
    #[doc(hidden)]
    fn release<'a>(&'a self, key: &'a HeldKey) -> TablesReply<'a, bool>;

    /// Returns the status of a tracked job of any scope. `None` for an unknown id.
    #[doc(hidden)]
    fn job_status(&self, id: Uuid) -> TablesReply<'_, Option<Status>>;

    /// Returns the status of a group, like [`job_status`](Self::job_status).
    #[doc(hidden)]
    fn group_status(&self, id: Uuid) -> TablesReply<'_, Option<GroupStatus>>;

    /// Returns the follow-ups that a group has. The list is empty for an unknown group.
    #[doc(hidden)]
    fn follow_ups(&self, group: Uuid) -> TablesReply<'_, Vec<FollowUpStatus>>;

    /// Lists up to `limit` groups, the newest first. The upper limit is 1,000.
    #[doc(hidden)]
    fn groups(&self, limit: u32) -> TablesReply<'_, Vec<GroupStatus>>;

    /// Lists tracked jobs, the newest first.
    #[doc(hidden)]
    fn jobs<'a>(&'a self, filter: &'a JobFilter) -> TablesReply<'a, JobPage>;

    /// Counts a member as discarded, so that its group can succeed without it. Returns `false` unless the job is a
    /// member that neither runs nor has succeeded, in a group that wasn't cancelled.
    #[doc(hidden)]
    fn waive(&self, member: Uuid) -> TablesReply<'_, bool>;

    /// Finds a key in each scope and queue set, if it holds or runs jobs, or has its own limit or a pause. Without a concurrency group,
    /// finds it in all groups.
    #[doc(hidden)]
    fn limited_keys<'a>(&'a self, group: Option<&'a str>, key: &'a str) -> TablesReply<'a, Vec<LimitedKey>>;

    /// Sets the own limit of a key. Zero pauses the key, and `None` restores the limit of its jobs. Returns
    /// `false` if the key no longer has jobs or an own limit. A key without an id is created from its names.
    #[doc(hidden)]
    fn set_concurrency<'a>(&'a self, key: &'a LimitedKey, limit: Option<u32>) -> TablesReply<'a, bool>;

    /// Ends the [pause](LimitedKey::pause) of a key, and releases its held jobs. Returns `false` if the key wasn't paused.
    #[doc(hidden)]
    fn resume_key<'a>(&'a self, key: &'a LimitedKey) -> TablesReply<'a, bool>;

    /// Lists the waits and the signals of a job by their names.
    #[doc(hidden)]
    fn waits(&self, id: Uuid) -> TablesReply<'_, Vec<WaitStatus>>;

    /// Sends a signal whose value is the text `json`. Returns `None` for an unknown job, and `Ended` for one that no replay
    /// reopens. Fails for an invalid name or value.
    #[doc(hidden)]
    fn signal<'a>(&'a self, id: Uuid, name: &'a str, json: &'a str)
    -> TablesReply<'a, Option<SignalReceipt>>;

    /// Returns the key of a job with a concurrency, whose field `held` stays zero. `None` for any other id.
    #[doc(hidden)]
    fn key_of_job(&self, id: Uuid) -> TablesReply<'_, Option<LimitedKey>>;

    /// Finds the mark of a job that has succeeded or was discarded. The database may read all marks for that.
    #[doc(hidden)]
    fn finished_job(&self, id: Uuid) -> TablesReply<'_, Option<FinishedJob>>;

    /// Counts the selected jobs in each state except `succeeded`. Returns `None` if the database
    /// would have to read all statuses without `may_scan`.
    #[doc(hidden)]
    fn count_jobs<'a>(
        &'a self,
        filter: &'a JobFilter,
        may_scan: bool,
    ) -> TablesReply<'a, Option<StateCounts>>;

    /// Makes a delayed row and its status due. Returns `false` if the row is no longer delayed, or if it or its key is locked.
    #[doc(hidden)]
    fn run_now(&self, row: i64) -> TablesReply<'_, bool>;

    /// Makes the statuses of up to 256 jobs due, which have left their delay queues at `released_at`. A status that has changed
    /// since then stays as it is.
    #[doc(hidden)]
    fn mark_due<'a>(&'a self, jobs: &'a [Envelope], released_at: Instant) -> TablesReply<'a, ()>;

    /// Ends up to 256 delayed jobs as cancelled, with their statuses, unique keys, places and groups. A job in the outbox comes
    /// with its row, which is deleted. Returns `false` for each job that stays, because its row has changed or its key is locked.
    #[doc(hidden)]
    fn withdraw<'a>(&'a self, jobs: &'a [(Envelope, Option<i64>)]) -> TablesReply<'a, Vec<bool>>;

    /// Deletes the marks, the status and the cursor of a job, or a group with the statuses of its members. A replay then counts
    /// as a new job. The database may read all marks for that. After an error, repeat the call.
    fn erase(&self, id: Uuid) -> TablesReply<'_, Erasure>;
}

/// The result of [`OutboxTables::erase`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Erasure {
    /// The rows are deleted.
    Erased,
    /// The tables have no mark, status or group with this id.
    Unknown,
    /// The job or the group stays, because it has yet to end. An overdue job counts as ended.
    Open,
    /// Nothing is deleted, because the job is a member of the group with this id.
    Member(Uuid),
}

/// The number of jobs in each of some states.
pub type StateCounts = Vec<(JobState, u64)>;

/// The facts in the mark of a finished job. They are `None` if the mark was stored without them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FinishedJob {
    /// Name of the job type.
    pub job_type: Option<String>,
    /// Name of the queue.
    pub queue: Option<String>,
}

/// A follow-up of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct FollowUpStatus {
    /// `then`, `on_failure` or `finally`.
    pub kind: &'static str,
    /// The id that the job has or will have.
    pub id: Uuid,
    /// Name of the job type. `None` if the stored job is malformed.
    #[serde(rename = "type")]
    pub job_type: Option<String>,
    /// True once the group has enqueued the job.
    pub is_enqueued: bool,
    /// True from the enqueue until the job has finished. A dead letter stays open.
    pub is_open: bool,
    /// `None` before the enqueue, and for a job without a status.
    pub state: Option<JobState>,
}

/// A job that has a place of a [`LimitedKey`].
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Blocker {
    /// Id of the job.
    pub id: Uuid,
    /// Start of its run, in milliseconds since the Unix epoch. `None` while the job is on its way to a worker.
    pub started_at_ms: Option<u64>,
    /// True if that run has lost its worker.
    pub is_interrupted: bool,
}

/// The state of an outbox.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutboxSurvey {
    /// The queues that have rows, sorted by scope and name.
    pub queues: Vec<QueueRows>,
    /// True if the relays of several virtual hosts take the same rows.
    pub is_contested: bool,
    /// A sentence that names the schemas and the repair, if PostgreSQL finds the tables in several schemas. `None` if the
    /// tables are in one schema.
    pub split: Option<String>,
    /// A sentence that names the session or the replication slot whose old snapshot keeps PostgreSQL from vacuuming the
    /// tables. `None` if no snapshot does harm.
    pub old_snapshot: Option<String>,
    /// The keys that hold the most jobs, the fullest first, and the keys that have their own limit or a pause.
    pub keys: Vec<LimitedKey>,
}

impl OutboxSurvey {
    /// Maximum number of the [`keys`](Self::keys) of each kind.
    pub const MAX_KEYS: usize = 1_000;
}

/// A key of the jobs with a [`Concurrency`](crate::Concurrency).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LimitedKey {
    /// Id of the key's row.
    pub id: String,
    /// Scope of the key. Empty if it has none.
    pub scope: String,
    /// The prefix of the key's queue set. Empty if it has none.
    pub set: String,
    /// The concurrency group, or otherwise the name of the job type.
    pub group: String,
    /// The key, which is empty if all jobs share the limit. A long key ends with a hash.
    pub key: String,
    /// Number of jobs that may run at once. Zero if the key is paused.
    pub limit: u32,
    /// True if that limit replaces the one of the job type.
    pub has_own_limit: bool,
    /// Number of jobs that run.
    pub running: u64,
    /// Number of jobs that have lost their worker, and still have their place.
    pub interrupted: u64,
    /// Number of jobs that wait for a place.
    pub held: u64,
    /// The longest time for which one of the next held jobs has been due. `None` if that is unknown, or if no job is held.
    pub waited: Option<Duration>,
    /// Up to five of the jobs that have the key's places.
    pub blockers: Vec<Blocker>,
    /// Number of the further jobs that have a place.
    pub more_blockers: u64,
    /// The pause that a handler has requested, during which no job starts whatever `limit` says.
    pub pause: Option<KeyPause>,
}

/// The pause of a [`LimitedKey`] after [`JobError::key_limited`](crate::JobError::key_limited).
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
#[doc(hidden)]
pub struct KeyPause {
    /// End of the pause, in milliseconds since the Unix epoch.
    pub until_ms: u64,
    /// The start of the handler's reason.
    pub reason: String,
}

/// The numbers of rows of one queue.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueRows {
    /// Scope of the rows. Empty if they have none.
    pub scope: String,
    /// Name of the queue at the time of the enqueue. Empty for malformed rows.
    pub queue: String,
    /// Rows that are due, including the late rows.
    pub waiting: u64,
    /// Rows that have been due for more than [`LATE_AFTER`](Self::LATE_AFTER).
    pub late: u64,
    /// Rows that are due later.
    pub delayed: u64,
    /// Rows that wait for a place of their key.
    pub held: u64,
    /// Rows that wait for a signal. The survey of a relay leaves them out.
    pub asleep: u64,
    /// Rows that wait for an operator.
    pub set_aside: u64,
    /// Time for which the oldest waiting row has been due.
    pub lag: Duration,
    /// The last error of one of the rows, if any has failed.
    pub error: Option<String>,
}

impl QueueRows {
    /// Time after which a due row counts as late.
    pub const LATE_AFTER: Duration = Duration::from_secs(30);

    /// Returns the number of all rows.
    pub fn total(&self) -> u64 {
        self.waiting + self.delayed + self.held + self.asleep + self.set_aside
    }
}

/// The state of a row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum RowState {
    /// The row is due, and waits for a relay.
    #[default]
    Waiting,
    /// The row is due later.
    Delayed,
    /// Relays no longer try the row, after repeated permanent failures.
    SetAside,
    /// The row waits for a place of its key.
    Held,
    /// The row waits for a signal.
    Asleep,
}

/// Selects rows. The default selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RowFilter {
    /// Ids of the rows. Empty for any row.
    pub rows: Vec<i64>,
    /// Name of the queue.
    pub queue: Option<String>,
    /// State of the rows.
    pub state: Option<RowState>,
    /// Id of a job in the row, which may be a later job of a chain. The database then reads all rows.
    pub job_id: Option<Uuid>,
    /// Id after which the list starts, for reading the next page.
    pub after: Option<i64>,
    /// Maximum number of rows. The default and the upper limit are 1,000.
    pub limit: Option<u32>,
}

/// A row of the outbox.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct StoredRow {
    /// Id of the row.
    pub row: i64,
    /// Scope of the row. Empty if it has none.
    pub scope: String,
    /// State of the row.
    pub state: RowState,
    /// Time of the next try by the database's clock, or the deadline of a wait for a signal. `None` if the row is set aside or held.
    pub due: Option<SystemTime>,
    /// Number of permanent failures.
    pub tries: u64,
    /// The job. `None` if the row is malformed.
    pub envelope: Option<Envelope>,
    /// The last error, if any.
    pub error: Option<String>,
}

/// Selects unique keys. The default selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyFilter {
    /// Name of the job type.
    pub job_type: Option<String>,
    /// The key as the application has given it. With `job_type`, this also finds keys that were stored without
    /// their text.
    pub key: Option<String>,
    /// Ids of the jobs that hold the keys. Empty for any job.
    pub job_ids: Vec<Uuid>,
    /// Maximum number of keys. The default and the upper limit are 1,000.
    pub limit: Option<u32>,
}

/// The event that frees a unique key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyMode {
    /// The start of the job.
    UntilStarted,
    /// The end of the job.
    UntilEnded,
    /// The end of a fixed period.
    ForPeriod,
}

impl KeyMode {
    /// Returns the name in tables and JSON: `until_started`, `until_ended` or `for_period`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::UntilStarted => "until_started",
            Self::UntilEnded => "until_ended",
            Self::ForPeriod => "for_period",
        }
    }
}

/// A unique key that a job holds. The optional fields are `None` if the key was stored without them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HeldKey {
    /// Name of the key's row.
    pub name: String,
    /// Id of the job that holds the key.
    pub job_id: Uuid,
    /// Time until the key expires.
    pub expires_in: Duration,
    /// Scope of the key. Empty if it has none.
    pub scope: String,
    /// Name of the job type.
    pub job_type: Option<String>,
    /// Name of the queue that the job was enqueued to.
    pub queue: Option<String>,
    /// The first 255 characters of the key.
    pub key: Option<String>,
    /// The event that frees the key.
    pub mode: Option<KeyMode>,
}
