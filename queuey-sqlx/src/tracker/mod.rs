//! The tracker: its options, and the calls that read statuses.

use std::{fmt, sync::Arc, time::Duration};

use queuey_core::{
    BoxError, BoxFuture, Envelope, Question,
    status::{GroupStatus, Status, Track, Tracked},
    store::is_name_of,
};
use serde::de::DeserializeOwned;
use sqlx::Pool;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

mod writer;
mod progress;
mod answers;
mod layer;
pub(crate) mod group;

pub use answers::Answers;
pub use progress::Progress;

use crate::{
    Database, Result,
    status::{
        OVERDUE_AFTER,
        changes::Request,
        groups::{self, DEFAULT_RETENTION},
        job_row::Change,
        jobs,
        sweep::cancel_group,
    },
};
use writer::Writer;

const DEFAULT_LEASE: Duration = Duration::from_secs(30);
const MIN_LEASE: Duration = Duration::from_millis(100);

/// First and longest pause between two reads of a wait.
const POLL_PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(500));

/// Stores and reads the statuses of [tracked](Tracked) jobs and of [groups](crate::Group). Cheap to clone.
///
/// Each worker of such jobs needs the tracker as a layer, after [`Once`](crate::Once) if it has both. A producer
/// needs it in [`with_tracker`](queuey_core::Producer::with_tracker), unlike the [`Outbox`](crate::Outbox).
///
/// A worker without the layer defers a tracked job or a group member by 5 s. Relays and busy trackers delete
/// old statuses.
///
/// # Errors
///
/// The async methods return [`Error::Database`](crate::Error::Database) if a statement fails or takes 10 s, and
/// [`Error::NoStatusTables`](crate::Error::NoStatusTables) before the migration.
#[derive_where::derive_where(Clone)]
pub struct Tracker<DB: Database> {
    pub(crate) pool: Pool<DB>,
    overdue_after: Duration,
    writer: Arc<Writer>,
}

impl<DB: Database> Tracker<DB> {
    /// Creates a tracker on the tables in `pool`.
    pub fn new(pool: Pool<DB>) -> Self {
        let writer = Writer::new(pool.clone(), DEFAULT_LEASE, DEFAULT_RETENTION);
        Tracker { pool, overdue_after: OVERDUE_AFTER, writer }
    }

    /// Sets the time after which the job of a vanished worker reads as interrupted. A running job renews its lease
    /// three times per lease. Default: 30 s. Minimum: 100 ms.
    #[must_use]
    pub fn lease(self, lease: Duration) -> Self {
        Tracker {
            writer: Writer::new(self.pool.clone(), lease.max(MIN_LEASE), self.writer.retention),
            ..self
        }
    }

    /// Sets the time for which the jobs and groups that this tracker ends keep their status. Default: 7 days.
    #[must_use]
    pub fn retention(self, retention: Duration) -> Self {
        Tracker { writer: Writer::new(self.pool.clone(), self.writer.lease, retention), ..self }
    }

    /// Sets the time after its due time from which a waiting job reads as overdue. Default: 15 minutes.
    ///
    /// The value of the reading tracker counts.
    #[must_use]
    pub fn overdue_after(self, overdue_after: Duration) -> Self {
        Tracker { overdue_after, ..self }
    }

    /// Returns the status of a job. `None` if the id is unknown, belongs to another job type, or has passed its
    /// retention time.
    ///
    /// # Errors
    ///
    /// See [`Tracker`], and [`Error::Json`](crate::Error::Json) if the stored answer doesn't fit its type.
    pub async fn status<J: Tracked>(&self, id: Uuid) -> Result<Option<Status<J::Answer>>> {
        self.raw_status(id).await?.filter(|status| is_name_of::<J>(&status.job_type)).map(decode).transpose()
    }

    /// Returns the status of a job of any type, with its answer as JSON.
    pub async fn raw_status(&self, id: Uuid) -> Result<Option<Status>> {
        jobs::status(&self.pool, id, self.overdue_after).await
    }

    /// Returns the [`status`](Self::status) of a job as soon as it is final or unknown, and otherwise after `limit`.
    pub async fn wait<J: Tracked>(&self, id: Uuid, limit: Duration) -> Result<Option<Status<J::Answer>>> {
        poll(limit, || self.status::<J>(id), |status| status.state.is_final()).await
    }

    /// Returns the state of a group and its counts. `None` if the id is unknown or has passed its retention time.
    pub async fn group(&self, id: Uuid) -> Result<Option<GroupStatus>> {
        groups::status(&self.pool, id).await
    }

    /// Returns a [`group`](Self::group) as soon as all its members have ended, and otherwise after `limit`.
    pub async fn wait_group(&self, id: Uuid, limit: Duration) -> Result<Option<GroupStatus>> {
        poll(limit, || self.group(id), GroupStatus::has_ended).await
    }

    /// Returns a reader of the answers of a group's succeeded members of type `J`.
    pub fn answers<J: Question>(&self, group: Uuid) -> Answers<J, DB> {
        Answers::new(self.pool.clone(), group)
    }

    /// Cancels a group. No member starts after the call has returned, and a running member ends its attempt. The group enqueues
    /// `on_failure`, and never `then`. Returns `false` if the group is unknown, or has ended without a cancellation.
    ///
    /// # Cancel safety
    ///
    /// After a dropped future or an error, the group may be cancelled. A relay then cancels the remaining members.
    pub async fn cancel_group(&self, id: Uuid) -> Result<bool> {
        cancel_group(&self.pool, id, self.retention_time()).await
    }

    pub(crate) fn retention_time(&self) -> Duration {
        self.writer.retention
    }
}

impl<DB: Database> Track for Tracker<DB> {
    fn record_enqueued<'a>(&'a self, jobs: &'a [&'a Envelope]) -> BoxFuture<'a, Result<(), BoxError>> {
        let mut requests = Vec::with_capacity(jobs.len());
        jobs::for_each_tracked(jobs, |job, delay| {
            requests.push(Request::new(job, Change::Enqueue { delay }));
        });
        Box::pin(async { Ok(self.writer.request_all(requests).await?) })
    }
}

/// Reads a value until it is missing or has ended, or until `limit` has passed.
async fn poll<T, F: Future<Output = Result<Option<T>>>>(
    limit: Duration,
    read: impl Fn() -> F,
    has_ended: fn(&T) -> bool,
) -> Result<Option<T>> {
    let (started, mut pause) = (Instant::now(), POLL_PAUSES.0);
    loop {
        let (value, left) = (read().await?, limit.saturating_sub(started.elapsed()));
        if left.is_zero() || value.as_ref().is_none_or(has_ended) {
            return Ok(value);
        }
        sleep(pause.min(left)).await;
        pause = (pause * 2).min(POLL_PAUSES.1);
    }
}

fn decode<A: DeserializeOwned>(mut raw: Status) -> Result<Status<A>> {
    let answer = raw.answer.take().map(|answer| serde_json::from_str(answer.get())).transpose()?;
    Ok(raw.with_answer(answer))
}

impl<DB: Database> fmt::Debug for Tracker<DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tracker")
            .field("lease", &self.writer.lease)
            .field("retention", &self.writer.retention)
            .finish_non_exhaustive()
    }
}
