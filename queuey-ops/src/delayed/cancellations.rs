//! Finds out which delayed jobs are cancelled: by id or tag in the cancel log, and by group in the database.

use std::{collections::HashMap, time::Duration};

use queuey_core::{
    BoxError, Envelope, Error, Result,
    cancel::{CancelledJobs, cancel_stream_names},
    operate::Operate,
    outbox::OutboxTables,
    status::GroupState,
    store::{follow_up_column, group_of},
};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::{job::DelayedJob, places::Gap};
use crate::fleet::renames::possible_logs;

const LOG_TIMEOUT: Duration = Duration::from_secs(20);

/// Time limit for reading all groups, because due jobs wait for the scan.
const GROUPS_TIMEOUT: Duration = Duration::from_secs(5);

/// The default knows no cancellation.
#[derive(Default)]
pub(super) struct Cancellations<'a> {
    logged: CancelledJobs,
    /// `None` without a database, and after it has failed.
    tables: Option<&'a dyn OutboxTables>,
    /// `true` for each cancelled group.
    groups: HashMap<Uuid, bool>,
    time_for_groups: Duration,
    pub(super) gaps: Vec<Gap>,
}

/// Returns the control log of a queue's workers. `None` if they have declared no cancel log.
pub(super) async fn find_log(backend: &dyn Operate, queue: &str) -> Result<Option<String>> {
    let streams = backend.cancel_streams();
    for name in possible_logs(backend, queue).await? {
        let [log, _] = cancel_stream_names(&name);
        match streams.subscribe(&log, i64::MAX as u64).await {
            Ok(_) => return Ok(Some(name)),
            // A subscription can't tell a missing stream from one whose node is down.
            Err(_) if matches!(backend.level(&log).await, Err(Error::NoQueue(_))) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

impl<'a> Cancellations<'a> {
    pub(super) async fn read(
        backend: &dyn Operate,
        tables: Option<&'a dyn OutboxTables>,
        queue: &str,
    ) -> Self {
        let reading = async {
            match find_log(backend, queue).await? {
                Some(log) => Ok(CancelledJobs::read(&*backend.cancel_streams(), &log).await?),
                None => Ok(CancelledJobs::default()),
            }
        };
        let mut known = Cancellations { tables, time_for_groups: GROUPS_TIMEOUT, ..Self::default() };
        known.logged = known.within(LOG_TIMEOUT, "the cancel log", reading).await.unwrap_or_default();
        known
    }

    pub(super) async fn mark(&mut self, mut job: DelayedJob) -> DelayedJob {
        if let Some(envelope) = &job.letter.envelope {
            job.is_cancelled = self.logged.contains(envelope) || self.is_cancelled_member(envelope).await;
        }
        job
    }

    async fn is_cancelled_member(&mut self, job: &Envelope) -> bool {
        // The follow-ups of a cancelled group still run.
        let Some(group) = group_of(job).filter(|group| follow_up_column(*group, job.job_id).is_none()) else {
            return false;
        };
        if let Some(tables) = self.tables
            && !self.groups.contains_key(&group)
        {
            let began = Instant::now();
            let Some(status) =
                self.within(self.time_for_groups, "their groups", tables.group_status(group)).await
            else {
                self.tables = None;
                return false;
            };
            self.time_for_groups = self.time_for_groups.saturating_sub(began.elapsed());
            self.groups.insert(group, status.is_some_and(|status| status.state == GroupState::Cancelled));
        }
        self.groups.get(&group) == Some(&true)
    }

    /// Returns `None`, and records a gap, if `reading` fails or is late.
    async fn within<T>(
        &mut self,
        limit: Duration,
        source: &str,
        reading: impl Future<Output = Result<T, BoxError>>,
    ) -> Option<T> {
        let result = timeout(limit, reading).await.unwrap_or_else(|_| Err("it takes too long".into()));
        if let Err(error) = &result {
            let text = format!("some jobs may be cancelled, but {source} can't be read: {error}");
            self.gaps.push(Gap { text, misses_jobs: false });
        }
        result.ok()
    }
}
