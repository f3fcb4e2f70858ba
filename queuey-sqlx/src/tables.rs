//! The operator's view of the tables.

use std::time::Duration;

use queuey_core::{
    BoxError, Envelope,
    outbox::{
        Erasure, FinishedJob, FollowUpStatus, HeldKey, KeyFilter, LimitedKey, OutboxSurvey, OutboxTables,
        RowFilter, StateCounts, StoredRow, TablesReply,
    },
    status::{GroupStatus, JobFilter, JobPage, SignalReceipt, Status, WaitStatus},
    store::{KeyLimit, readdress, sql_millis},
};
use serde_json::value::RawValue;
use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Database, Mode, Pool, Transaction, failure::within, migration::require_newest,
        search_path::describe_split, transact,
    },
    feature::{
        concurrency::{
            overview::{add_waits, fullest_keys, key_of_job, keys_named},
            upkeep::{resume_key, set_limit},
        },
        duplicates::effects::shorten_marks,
        job_key::JobKey,
        signals,
        status::{
            adding::for_each_tracked, change::Change, identity::Identity, reading::StatusReader,
            request::StatusRequest,
        },
        tracking::{
            Statuses,
            changes::{Terms, apply_changes},
            erasure::erase,
        },
        withdrawal::{end_of, withdraw},
    },
    table::{
        groups,
        key_id::KeyId,
        limits::ScopedKey,
        once::{
            held_keys,
            names::RowName,
            relays, unique_keys,
            unique_keys::{KeyChange, KeyLocks},
        },
        outbox,
        outbox::{
            StoredJob, dead_rows,
            selection::Selection,
            survey,
            survey::{Extent, SURVEY_TIMEOUT},
        },
    },
};

/// Maximum number of listed rows or keys.
const MAX_LISTED: u32 = 1_000;

/// Time that a statement may take to reach its rows.
const LOCK_MARGIN: Duration = Duration::from_millis(250);

/// Age from which a snapshot is reported regardless of the dead rows in the outbox. The other tables grow too.
const OLD_SNAPSHOT: Duration = Duration::from_secs(3_600);

const LOCKED_KEY: &str = "an open transaction has locked the unique key; try again when it has ended";

/// Access to the rows and keys in a database, for operator tools such as the dashboard. It erases jobs through
/// [`OutboxTables`]. Cheap to clone.
///
/// # Examples
///
/// ```
#[doc = include_str!("../doc/setup.md")]
/// use queuey::outbox::OutboxTables;
///
/// # let id = uuid::Uuid::nil();
/// let tables = Tables::new(pool).scope("staging");
/// println!("{:?}", tables.erase(id).await?);
/// # Ok(()) }
/// ```
#[derive_where::derive_where(Clone, Debug)]
pub struct Tables<DB: Database> {
    #[derive_where(skip)]
    pool: sqlx::Pool<DB>,
    scope: Option<String>,
}

impl<DB: Database> Tables<DB> {
    /// Creates the access to all rows and keys in `pool`.
    pub fn new(pool: sqlx::Pool<DB>) -> Self {
        Tables { pool, scope: None }
    }

    /// Restricts the access to one [scope](crate::StoreBuilder::scope). An empty name selects everything without a scope.
    /// Default: all scopes.
    #[must_use]
    pub fn scope(self, name: &str) -> Self {
        Tables { scope: Some(name.to_owned()), ..self }
    }

    fn pool(&self) -> Pool {
        Pool::new(self.pool.clone())
    }

    fn reader(&self) -> StatusReader {
        StatusReader::new(self.pool(), self.scope.clone())
    }
}

/// Returns the reply of one transaction of [`Tables`], whose body gets the scope.
macro_rules! reply_of {
    ($tables:expr, $mode:expr, |$tx:ident, $scope:pat_param| $body:expr) => {
        reply(async move {
            let pool = $tables.pool();
            let $scope = $tables.scope.as_deref();
            transact!(&pool, $mode, |$tx| {
                $tx.set_time_limit(SURVEY_TIMEOUT);
                $body.await
            })
            .await
        })
    };
}

impl<DB: Database> OutboxTables for Tables<DB> {
    fn survey(&self) -> TablesReply<'_, OutboxSurvey> {
        reply(async {
            let pool = self.pool();
            let surveying =
                transact!(&pool, Mode::Read, |tx| survey_with_waits(tx, self.scope.as_deref()).await);
            let mut survey = surveying.await?;
            if pool.counts_dead_rows() {
                let described = describe_old_snapshot(&pool).await;
                survey.old_snapshot = described
                    .unwrap_or_else(|error| Some(format!("cannot check for an old snapshot: {error}")));
            }
            Ok(survey)
        })
    }

    fn rows<'a>(&'a self, filter: &'a RowFilter) -> TablesReply<'a, Vec<StoredRow>> {
        reply_of!(self, Mode::Read, |tx, scope| survey::list_rows(tx, scope, filter, limit(filter.limit)))
    }

    fn put_back<'a>(&'a self, row: i64, queue: Option<&'a str>) -> TablesReply<'a, bool> {
        reply_of!(self, Mode::Scan, |tx, scope| put_row_back(tx, scope, row, queue))
    }

    fn delete(&self, row: i64) -> TablesReply<'_, bool> {
        unless_locked(reply_of!(self, Mode::Scan, |tx, scope| delete_row(tx, scope, row)))
    }

    fn keys<'a>(&'a self, filter: &'a KeyFilter) -> TablesReply<'a, Vec<HeldKey>> {
        reply_of!(self, Mode::Read, |tx, scope| held_keys::list(tx, scope, filter, limit(filter.limit)))
    }

    fn release<'a>(&'a self, key: &'a HeldKey) -> TablesReply<'a, bool> {
        unless_locked(reply_of!(self, Mode::Scan, |tx, _| release_key(
            tx,
            RowName::of_unique_key(&key.name),
            key.job_id
        )))
    }

    fn job_status(&self, id: Uuid) -> TablesReply<'_, Option<Status>> {
        reply(async move { self.reader().of_any_type(id, false).await })
    }

    fn group_status(&self, id: Uuid) -> TablesReply<'_, Option<GroupStatus>> {
        reply(async move { self.reader().group(id).await })
    }

    fn follow_ups(&self, group: Uuid) -> TablesReply<'_, Vec<FollowUpStatus>> {
        reply(async move { self.reader().follow_ups(group).await })
    }

    fn groups(&self, count: u32) -> TablesReply<'_, Vec<GroupStatus>> {
        reply_of!(self, Mode::Scan, |tx, scope| groups::newest(tx, scope, limit(Some(count))))
    }

    fn jobs<'a>(&'a self, filter: &'a JobFilter) -> TablesReply<'a, JobPage> {
        reply(async { self.reader().list(filter, self.scope.as_deref(), None).await })
    }

    fn waive(&self, member: Uuid) -> TablesReply<'_, bool> {
        reply(async move { Statuses::new(self.pool()).waive(member).await })
    }

    fn limited_keys<'a>(&'a self, group: Option<&'a str>, key: &'a str) -> TablesReply<'a, Vec<LimitedKey>> {
        reply_of!(self, Mode::Read, |tx, scope| keys_named(tx, scope, group, key))
    }

    fn set_concurrency<'a>(&'a self, key: &'a LimitedKey, limit: Option<u32>) -> TablesReply<'a, bool> {
        reply(async move {
            if key.id.is_empty() {
                let new = ScopedKey::new(Some(&key.scope), KeyLimit::named(&key.set, &key.group, &key.key));
                return set_limit(&self.pool(), new.id, Some(&new), limit).await;
            }
            let Some(id) = KeyId::parse(&key.id) else { return Ok(false) };
            set_limit(&self.pool(), id, None, limit).await
        })
    }

    fn resume_key<'a>(&'a self, key: &'a LimitedKey) -> TablesReply<'a, bool> {
        reply(async move {
            let Some(id) = KeyId::parse(&key.id) else { return Ok(false) };
            resume_key(&self.pool(), id).await
        })
    }

    fn waits(&self, id: Uuid) -> TablesReply<'_, Vec<WaitStatus>> {
        reply(async move {
            let Some(job) = self.reader().view_of_any_type(id, false).await? else { return Ok(Vec::new()) };
            let pool = self.pool();
            transact!(&pool, Mode::Read, |tx| signals::list(tx, &job.row).await).await
        })
    }

    fn signal<'a>(
        &'a self,
        id: Uuid,
        name: &'a str,
        json: &'a str,
    ) -> TablesReply<'a, Option<SignalReceipt>> {
        Box::pin(async move {
            let value: &RawValue =
                serde_json::from_str(json).map_err(|error| format!("the value is not JSON: {error}"))?;
            let found = self.reader().view_of_any_type(id, self.scope.is_some()).await?;
            let Some(job) = found else { return Ok(None) };
            let address = signals::Address::of_status(&job.row, name)?;
            let signal = signals::Signal { json: value.get(), is_by_operator: true };
            let sending = reply_of!(self, Mode::WRITE, |tx, _| async {
                let receipt = address.send(tx, signal).await?;
                outbox::notify_relays(tx).await.map(|()| Some(receipt))
            });
            sending.await
        })
    }

    fn key_of_job(&self, id: Uuid) -> TablesReply<'_, Option<LimitedKey>> {
        reply_of!(self, Mode::Read, |tx, _| key_of_job(tx, id))
    }

    fn finished_job(&self, id: Uuid) -> TablesReply<'_, Option<FinishedJob>> {
        reply_of!(self, Mode::Read, |tx, _| held_keys::find_mark(tx, id))
    }

    fn count_jobs<'a>(
        &'a self,
        filter: &'a JobFilter,
        may_scan: bool,
    ) -> TablesReply<'a, Option<StateCounts>> {
        reply_of!(self, Mode::Read, |tx, _| self.reader().count(tx, filter, may_scan))
    }

    fn run_now(&self, row: i64) -> TablesReply<'_, bool> {
        reply_of!(self, Mode::Scan, |tx, scope| run_row_now(tx, scope, row))
    }

    fn mark_due<'a>(&'a self, jobs: &'a [Envelope], released_at: Instant) -> TablesReply<'a, ()> {
        reply_of!(self, Mode::WRITE, |tx, scope| hasten_statuses(
            tx,
            scope,
            jobs,
            released_at.elapsed() + LOCK_MARGIN
        ))
    }

    fn withdraw<'a>(&'a self, jobs: &'a [(Envelope, Option<i64>)]) -> TablesReply<'a, Vec<bool>> {
        reply(async { withdraw(&self.pool(), self.scope.as_deref(), jobs).await })
    }

    fn erase(&self, id: Uuid) -> TablesReply<'_, Erasure> {
        reply(async move { erase(&self.pool(), self.scope.as_deref(), id).await })
    }
}

async fn survey_with_waits(tx: &mut Transaction<'_>, scope: Option<&str>) -> Result<OutboxSurvey> {
    tx.set_time_limit(SURVEY_TIMEOUT);
    require_newest(tx).await?;
    let mut survey = survey_tables(tx, scope, Extent::All).await?;
    if !survey.keys.is_empty() {
        add_waits(tx, &mut survey.keys).await?;
    }
    Ok(survey)
}

/// Returns a sentence on the oldest snapshot, if that is old or keeps many dead rows.
async fn describe_old_snapshot(pool: &Pool) -> Result<Option<String>> {
    let oldest = transact!(pool, Mode::Read, |tx| dead_rows::oldest_snapshot(tx).await).await?;
    let Some(snapshot) = oldest else { return Ok(None) };
    // The first count also has the rows that no snapshot needs.
    let count = || transact!(pool, Mode::Scan, |tx| dead_rows::count(tx).await);
    let has_many = count().await?.count >= dead_rows::MANY && count().await?.count >= dead_rows::MANY;
    let since = snapshot.age().map(|age| format!(" for {} min", age.as_secs() / 60)).unwrap_or_default();
    Ok((has_many || snapshot.age() >= Some(OLD_SNAPSHOT)).then(|| {
        format!(
            "{} has kept the tables from being vacuumed{since}, so they grow and jobs become slower: end it unless it is \
             a backup or an import that still works",
            snapshot.owner
        )
    }))
}

async fn run_row_now(tx: &mut Transaction<'_>, scope: Option<&str>, row: i64) -> Result<bool> {
    let Some(StoredJob { job: Some(job), .. }) = lock_row(tx, scope, row).await? else { return Ok(false) };
    // A relay would postpone a debounced job to the due time of its key.
    let key = JobKey::of(&job).filter(|key| key.ends_at_start);
    let locks = KeyLocks::take(tx, Vec::from_iter(key.map(JobKey::release))).await?;
    if !locks.blocked.is_empty() || !outbox::hasten(tx, row, &job.due_now()).await? {
        return Ok(false);
    }
    for key in locks.own {
        unique_keys::hasten(tx, key.name).await?;
    }
    hasten_statuses(tx, scope, &[job], Duration::ZERO).await?;
    outbox::notify_relays(tx).await?;
    Ok(true)
}

async fn hasten_statuses(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    jobs: &[Envelope],
    ago: Duration,
) -> Result<()> {
    let request =
        |job| StatusRequest::of_job(Identity::new(job, scope), Change::Hasten { ago: sql_millis(ago) });
    let requests = Vec::from_iter(jobs.iter().filter(|job| job.is_tracked()).map(request));
    apply_changes(tx, &requests, Terms::OUTSIDE_WORKER).await.map(drop)
}

/// Surveys one scope, or all scopes with `None`.
pub(crate) async fn survey_tables(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    extent: Extent,
) -> Result<OutboxSurvey> {
    let selection = Selection::of_scope(scope);
    let mut survey = OutboxSurvey::default();
    survey.split = describe_split(tx).await?;
    survey.is_contested = relays::is_contested(tx, scope).await?;
    tx.set_time_limit(SURVEY_TIMEOUT);
    survey.queues = survey::count_by_queue(tx, &selection, extent).await?;
    let has_held = survey.queues.iter().any(|rows| rows.held > 0);
    survey.keys = fullest_keys(tx, scope, has_held).await?;
    Ok(survey)
}

async fn put_row_back(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    row: i64,
    queue: Option<&str>,
) -> Result<bool> {
    let Some(stored) = lock_row(tx, scope, row).await? else { return Ok(false) };
    if let Some(queue) = queue {
        // An event would become a job without a handler.
        let Some(mut job) = stored.job.filter(|job| job.event_route().is_none()) else { return Ok(false) };
        // The shards of the new queue are unknown here. Its workers move the job to its shard.
        readdress(&mut job, queue, None);
        job.check()?;
        outbox::replace_job(tx, row, &job).await?;
    }
    Ok(outbox::put_back(tx, row).await? || queue.is_some())
}

/// Returns `None`, and changes nothing, if the job's key is locked.
async fn delete_row(tx: &mut Transaction<'_>, scope: Option<&str>, row: i64) -> Result<Option<bool>> {
    let Some(stored) = lock_row(tx, scope, row).await? else { return Ok(Some(false)) };
    let mut requests = Vec::new();
    if let Some(job) = &stored.job {
        if release_key(tx, JobKey::of(job).map(|key| key.name), job.job_id).await?.is_none() {
            return Ok(None);
        }
        shorten_marks(tx, scope, &[job], Terms::OUTSIDE_WORKER.retention).await?;
        for_each_tracked(job, |job, _| {
            // `Remove` takes the row of a job that has run for a duplicate, but a job returns there to wait for a signal.
            let change = if job.signal_wait().is_some() { end_of(job) } else { Change::Remove };
            requests.push(StatusRequest::of_job(Identity::new(job, None), change));
        });
    }
    outbox::delete(tx, &[row]).await?;
    apply_changes(tx, &requests, Terms::OUTSIDE_WORKER).await?;
    Ok(Some(true))
}

/// Returns `false` unless the job held such a key, and `None` if the key is locked.
async fn release_key(tx: &mut Transaction<'_>, name: Option<RowName>, job_id: Uuid) -> Result<Option<bool>> {
    let Some(name) = name else { return Ok(Some(false)) };
    let locks = unique_keys::change_unless_locked(tx, vec![KeyChange::release(name, job_id)]).await?;
    Ok(locks.blocked.is_empty().then_some(!locks.own.is_empty()))
}

/// Returns `None` if the row is missing or locked.
async fn lock_row(tx: &mut Transaction<'_>, scope: Option<&str>, row: i64) -> Result<Option<StoredJob>> {
    tx.prepare_to_write().await?;
    let selection = Selection::of_scope(scope);
    outbox::try_lock(tx, &selection, row).await
}

fn unless_locked(reply: TablesReply<'_, Option<bool>>) -> TablesReply<'_, bool> {
    Box::pin(async { reply.await?.ok_or_else(|| LOCKED_KEY.into()) })
}

fn reply<'a, T>(work: impl Future<Output = Result<T>> + Send + 'a) -> TablesReply<'a, T> {
    Box::pin(async { within(SURVEY_TIMEOUT, work).await.map_err(BoxError::from) })
}

fn limit(limit: Option<u32>) -> u32 {
    limit.unwrap_or(MAX_LISTED).min(MAX_LISTED)
}
