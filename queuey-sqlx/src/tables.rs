//! The operator's view of the tables.

use std::{
    collections::BTreeMap,
    time::{Duration, UNIX_EPOCH},
};

use queuey_core::{
    BoxError, Envelope,
    outbox::{
        HeldKey, KeyFilter, KeyMode, LimitedKey, OutboxSurvey, OutboxTables, QueueRows, RowFilter, RowState,
        StoredRow, TablesReply,
    },
    status::{GroupStatus, JobFilter, JobPage, Status},
    store::{readdress, sql_millis as millis},
};
use sqlx::Pool;
use uuid::Uuid;

use crate::{
    Database, Error, Result,
    db::{
        Step, Table,
        Value::{Integer, Text},
        begin, list, lock_sqlite,
        migration::is_migrated,
        now, storable, within,
    },
    once::{
        keys::{job_id, release_unless_locked},
        names::{Purpose, Subject, UNIQUE_NAMES},
        owned::MAX_KEY_CHARACTERS,
        unique::UNIQUE_METADATA,
    },
    outbox::{
        held::{HELD, KeyId},
        peers,
        rows::{self, Selection, envelope, label, unsigned},
    },
    status::{
        DEFAULT_RETENTION, Statuses,
        changes::{self, Request, Terms},
        groups,
        identity::Identity,
        job_row::Change,
        jobs,
        limits::fullest_keys,
    },
};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum number of listed rows or keys.
const MAX_LISTED: u32 = 1_000;

/// Maximum number of queues in a survey. Each malformed row could name another queue.
const MAX_QUEUES: usize = 10_000;

/// Number of rows that one statement of a survey reads. Without WAL, a reader blocks the writers of SQLite.
const SURVEYED_ROWS: i64 = 20_000;

const LOCKED_KEY: &str = "an open transaction has locked the unique key; try again when it has ended";

/// Access to the rows and keys in a database, for operator tools such as the dashboard. Its methods are those of
/// [`OutboxTables`]. Cheap to clone.
#[derive_where::derive_where(Clone, Debug)]
pub struct Tables<DB: Database> {
    #[derive_where(skip)]
    pool: Pool<DB>,
    scope: Option<String>,
}

impl<DB: Database> Tables<DB> {
    /// Creates the access to all rows and keys in `pool`.
    pub fn new(pool: Pool<DB>) -> Self {
        Tables { pool, scope: None }
    }

    /// Restricts the access to one [scope](crate::Outbox::scope). An empty name selects everything without a scope.
    /// Default: all scopes.
    #[must_use]
    pub fn scope(self, name: &str) -> Self {
        Tables { scope: Some(name.to_owned()), ..self }
    }

    fn statuses(&self) -> Statuses<DB> {
        Statuses { scope: self.scope.clone(), ..Statuses::new(self.pool.clone()) }
    }

    /// Returns the selection for a table, and `true` if the table is migrated.
    async fn select(&self, connection: &mut DB::Connection, table: Table) -> Result<(Selection, bool)> {
        let is_migrated = is_migrated::<DB>(connection, table).await?;
        Ok((Selection::of_scope(self.scope.as_deref(), is_migrated)?, is_migrated))
    }

    pub(crate) async fn count_rows(&self) -> Result<OutboxSurvey> {
        let (mut step, mut survey) = (Step::begin(&self.pool).await?, OutboxSurvey::default());
        let (selection, has_scopes) = self.select(step.connection(), Table::Outbox).await?;
        let now = now::<DB>(step.connection()).await?;
        let (mut queues, mut after) = (BTreeMap::new(), i64::MIN);
        while after < i64::MAX {
            let sql = "select id from queuey_outbox where id > ? order by id limit 1 offset ?";
            let last =
                DB::fetch(step.connection(), sql, &[Integer(after), Integer(SURVEYED_ROWS)]).await?.pop();
            let ids = (after, last.map_or(Ok(i64::MAX), |row| DB::integer(&row, 0))?);
            for row in &count_range::<DB>(step.connection(), &selection, has_scopes, ids, now).await? {
                let name = (DB::text(row, 0)?.to_owned(), DB::text(row, 1)?.to_owned());
                if queues.len() < MAX_QUEUES || queues.contains_key(&name) {
                    add_counts::<DB>(queues.entry(name).or_default(), row, now)?;
                }
            }
            after = ids.1;
        }
        for (name, mut rows) in queues {
            (rows.scope, rows.queue) = name;
            survey.queues.push(rows);
        }
        survey.needs_migration = !is_migrated::<DB>(step.connection(), Table::Once).await?;
        survey.is_contested = peers::is_contested::<DB>(step.connection(), self.scope.as_deref()).await?;
        if is_migrated::<DB>(step.connection(), Table::Tags).await? {
            let has_held = survey.queues.iter().any(|rows| rows.held > 0);
            survey.keys = fullest_keys::<DB>(step.connection(), &selection, has_held).await?;
        }
        step.finish(Ok(survey)).await
    }

    async fn list_rows(&self, filter: &RowFilter) -> Result<Vec<StoredRow>> {
        let mut step = Step::begin(&self.pool).await?;
        let (mut selection, has_scopes) = self.select(step.connection(), Table::Outbox).await?;
        selection.only = filter.queue.as_deref().map(|queue| vec![label(queue)]);
        let now = now::<DB>(step.connection()).await?;
        let pattern = filter.job_id.map(|id| format!(r#"%"job_id":"{id}"%"#));
        let mut values = vec![Integer(filter.after.unwrap_or(i64::MIN))];
        let mut conditions = selection.conditions::<DB>(&mut values);
        match filter.state {
            Some(RowState::Waiting) => conditions += &format!(" and due_at <= {now}"),
            Some(RowState::Delayed) => conditions += &format!(" and due_at > {now} and due_at < {HELD}"),
            Some(RowState::Held) => conditions += &format!(" and due_at >= {HELD}"),
            Some(_) => conditions += " and due_at is null",
            None => {}
        }
        if let Some(pattern) = &pattern {
            values.push(Text(pattern));
            conditions += " and envelope like ?";
        }
        if !filter.rows.is_empty() {
            let ids = Vec::from_iter(filter.rows.iter().map(i64::to_string));
            conditions += &format!(" and id in ({})", ids.join(","));
        }
        let sql = format!(
            "select id, {}, coalesce(due_at, {}), tries, envelope, coalesce(error, '') from queuey_outbox \
             where id > ?{conditions} order by id limit {}",
            scope_column(has_scopes),
            i64::MAX,
            limit(filter.limit)
        );
        let rows = DB::fetch(step.connection(), &sql, &values).await?;
        step.finish(rows.iter().map(|row| stored_row::<DB>(row, now)).collect()).await
    }

    /// Locks a row, and returns its job, which is `None` in a malformed row. Returns `None` if the row is missing or
    /// locked.
    async fn lock_row(&self, connection: &mut DB::Connection, id: i64) -> Result<Option<Option<Envelope>>> {
        lock_sqlite::<DB>(connection).await?;
        let (selection, _) = self.select(connection, Table::Outbox).await?;
        let (mut values, lock) =
            (vec![Integer(id)], if DB::LOCKS_ROWS { "for update skip locked" } else { "" });
        let conditions = selection.conditions::<DB>(&mut values);
        let sql = format!("select envelope from queuey_outbox where id = ?{conditions} {lock}");
        Ok(DB::fetch(connection, &sql, &values).await?.first().map(|row| envelope::<DB>(row, 0)))
    }

    async fn put_row_back(&self, id: i64, queue: Option<&str>) -> Result<bool> {
        let (mut tx, mut is_changed) = (begin(&self.pool).await?, false);
        let Some(job) = self.lock_row(&mut tx, id).await? else { return Ok(false) };
        if let Some(queue) = queue {
            // An event would become a job without a handler.
            let Some(mut job) = job.filter(|job| job.event_route().is_none()) else { return Ok(false) };
            // The shards of the new queue are unknown here. Its workers move the job to its shard.
            readdress(&mut job, queue, None);
            job.check()?;
            // A relay holds the job again, with those of its new queue.
            let sql = format!(
                "update queuey_outbox set envelope = ?, error = null, \
                 due_at = case when due_at >= {HELD} then NOW_MS else due_at end where id = ?"
            );
            DB::execute(&mut tx, &sql, &[Text(&String::from_utf8_lossy(&job.to_bytes())), Integer(id)])
                .await?;
            is_changed = true;
        }
        is_changed |= rows::put_back::<DB>(&mut tx, id).await?;
        tx.commit().await?;
        Ok(is_changed)
    }

    /// Returns `None`, and changes nothing, if the job's key is locked.
    async fn delete_row(&self, id: i64) -> Result<Option<bool>> {
        let mut tx = begin(&self.pool).await?;
        let Some(job) = self.lock_row(&mut tx, id).await? else { return Ok(Some(false)) };
        if let Some(job) = &job
            && let Some(name) = job.metadata.get(UNIQUE_METADATA)
            && !release_unless_locked::<DB>(&mut tx, name, job.job_id).await?
        {
            return Ok(None);
        }
        rows::delete::<DB>(&mut tx, &[id]).await?;
        let mut requests = Vec::new();
        jobs::for_each_tracked(&Vec::from_iter(&job), |job, _| {
            requests.push(Request::new(Identity::new(job, None), Change::Remove));
        });
        let has_tags = is_migrated::<DB>(&mut tx, Table::Tags).await?;
        let terms = Terms { has_tags, retention: DEFAULT_RETENTION, locks_keys: false };
        changes::apply_in::<DB>(&mut tx, &requests, terms).await?;
        tx.commit().await?;
        Ok(Some(true))
    }

    async fn list_keys(&self, filter: &KeyFilter) -> Result<Vec<HeldKey>> {
        let mut step = Step::begin(&self.pool).await?;
        let (selection, has_details) = self.select(step.connection(), Table::Once).await?;
        let (ids, names) = (Vec::from_iter(filter.job_ids.iter().map(Uuid::to_string)), self.names(filter));
        let texts = [("job_type", &filter.job_type), ("key_text", &filter.key)];
        let texts = texts.map(|(column, text)| Some((column, storable(text.as_ref()?, MAX_KEY_CHARACTERS))));
        let mut values = Vec::new();
        let mut conditions = selection.conditions::<DB>(&mut values);
        if !ids.is_empty() {
            conditions += &format!(" and job_id in {}", list(&mut values, &ids));
        }
        if texts.iter().any(Option::is_some) {
            let names = list(&mut values, &names);
            let mut details = (if has_details { "1 = 1" } else { "1 = 0" }).to_owned();
            for (column, text) in texts.iter().flatten().filter(|_| has_details) {
                values.push(Text(text));
                details += &format!(" and {column} = ?");
            }
            conditions += &format!(" and (name in {names} or ({details}))");
        }
        let details = match has_details {
            true => {
                "scope, coalesce(job_type, ''), coalesce(key_text, ''), coalesce(key_mode, ''), coalesce(queues, '')"
            }
            false => "'', '', '', '', ''",
        };
        let sql = format!(
            "select name, job_id, expires_at - NOW_MS, {details} from queuey_once \
             where {UNIQUE_NAMES} and expires_at > NOW_MS{conditions} order by name limit {}",
            limit(filter.limit)
        );
        let rows = DB::fetch(step.connection(), &sql, &values).await?;
        step.finish(rows.iter().map(held_key::<DB>).collect()).await
    }

    /// Returns the names under which an earlier version stores the key of a filter.
    fn names(&self, filter: &KeyFilter) -> Vec<String> {
        let (Some(job_type), Some(key)) = (&filter.job_type, &filter.key) else { return Vec::new() };
        let subject = Subject { scope: self.scope.as_deref().unwrap_or_default(), job_type, key };
        vec![subject.name(Purpose::Unique), subject.name(Purpose::Unstarted)]
    }

    /// Returns `None` if the key is locked.
    async fn release_key(&self, key: &HeldKey) -> Result<Option<bool>> {
        let (mut tx, id) = (begin(&self.pool).await?, key.job_id.to_string());
        let (sql, values) = ("from queuey_once where name = ? and job_id = ?", [Text(&key.name), Text(&id)]);
        let is_held = if DB::LOCKS_ROWS {
            !DB::fetch(&mut tx, &format!("select 1 {sql}"), &values).await?.is_empty()
        } else {
            DB::execute(&mut tx, &format!("delete {sql}"), &values).await? > 0
        };
        let is_released = release_unless_locked::<DB>(&mut tx, &key.name, key.job_id).await?;
        tx.commit().await?;
        Ok(is_released.then_some(is_held))
    }
}

impl<DB: Database> OutboxTables for Tables<DB> {
    fn survey(&self) -> TablesReply<'_, OutboxSurvey> {
        reply(self.count_rows())
    }

    fn rows<'a>(&'a self, filter: &'a RowFilter) -> TablesReply<'a, Vec<StoredRow>> {
        reply(self.list_rows(filter))
    }

    fn put_back<'a>(&'a self, row: i64, queue: Option<&'a str>) -> TablesReply<'a, bool> {
        reply(self.put_row_back(row, queue))
    }

    fn delete(&self, row: i64) -> TablesReply<'_, bool> {
        Box::pin(async move { reply(self.delete_row(row)).await?.ok_or_else(|| LOCKED_KEY.into()) })
    }

    fn keys<'a>(&'a self, filter: &'a KeyFilter) -> TablesReply<'a, Vec<HeldKey>> {
        reply(self.list_keys(filter))
    }

    fn release<'a>(&'a self, key: &'a HeldKey) -> TablesReply<'a, bool> {
        Box::pin(async move { reply(self.release_key(key)).await?.ok_or_else(|| LOCKED_KEY.into()) })
    }

    fn job_status(&self, id: Uuid) -> TablesReply<'_, Option<Status>> {
        reply(or_nothing(async move { self.statuses().of_any_type(id, false).await }))
    }

    fn group_status(&self, id: Uuid) -> TablesReply<'_, Option<GroupStatus>> {
        reply(or_nothing(groups::status(&self.pool, id)))
    }

    fn groups(&self, count: u32) -> TablesReply<'_, Vec<GroupStatus>> {
        reply(or_nothing(async move { self.statuses().newest_groups(limit(Some(count))).await }))
    }

    fn jobs<'a>(&'a self, filter: &'a JobFilter) -> TablesReply<'a, JobPage> {
        reply(or_nothing(async { self.statuses().list(filter, self.scope.as_deref(), &|_| true).await }))
    }

    fn waive(&self, member: Uuid) -> TablesReply<'_, bool> {
        reply(or_nothing(async move { self.statuses().waive(member).await }))
    }

    fn limited_keys<'a>(&'a self, group: &'a str, key: &'a str) -> TablesReply<'a, Vec<LimitedKey>> {
        reply(async move { self.statuses().keys_named([group, key]).await })
    }

    fn set_concurrency<'a>(&'a self, key: &'a LimitedKey, limit: Option<u32>) -> TablesReply<'a, bool> {
        reply(async move {
            let Some(id) = KeyId::parse(&key.id) else { return Ok(false) };
            self.statuses().set_limit(id, None, limit).await
        })
    }
}

/// Returns an empty result for tables that store no status.
async fn or_nothing<T: Default>(reading: impl Future<Output = Result<T>>) -> Result<T> {
    match reading.await {
        Err(Error::NoStatusTables) => Ok(T::default()),
        result => result,
    }
}

fn reply<'a, T>(work: impl Future<Output = Result<T>> + Send + 'a) -> TablesReply<'a, T> {
    Box::pin(async { within(TIMEOUT, work).await.map_err(BoxError::from) })
}

/// Counts the rows after the first id and up to the second, by scope and queue.
async fn count_range<DB: Database>(
    connection: &mut DB::Connection,
    selection: &Selection,
    has_scopes: bool,
    ids: (i64, i64),
    now: i64,
) -> Result<Vec<DB::Row>> {
    let mut values = [now, now - millis(QueueRows::LATE_AFTER), now, ids.0, ids.1].map(Integer).to_vec();
    let (scope, label, conditions) =
        (scope_column(has_scopes), DB::LABEL, selection.conditions::<DB>(&mut values));
    let sql = format!(
        "select {scope}, {label}, count(case when due_at <= ? then 1 end), count(case when due_at <= ? then 1 end), \
         count(case when due_at > ? and due_at < {HELD} then 1 end), count(case when due_at >= {HELD} then 1 end), \
         count(*) - count(due_at), coalesce(min(due_at), {}), \
         coalesce(max(substr(error, 1, 500)), '') from queuey_outbox where id > ? and id <= ?{conditions} group by 1, 2",
        i64::MAX
    );
    Ok(DB::fetch(connection, &sql, &values).await?)
}

fn add_counts<DB: Database>(rows: &mut QueueRows, counts: &DB::Row, now: i64) -> Result<()> {
    for (column, sum) in
        (2..).zip([&mut rows.waiting, &mut rows.late, &mut rows.delayed, &mut rows.held, &mut rows.set_aside])
    {
        *sum += unsigned::<DB>(counts, column)?;
    }
    let lag = now.saturating_sub(DB::integer(counts, 7)?).try_into().unwrap_or(0);
    rows.lag = rows.lag.max(Duration::from_millis(lag));
    rows.error = rows.error.take().or(optional::<DB>(counts, 8)?);
    Ok(())
}

fn scope_column(has_scopes: bool) -> &'static str {
    if has_scopes { "scope" } else { "trim(' ')" }
}

fn limit(limit: Option<u32>) -> u32 {
    limit.unwrap_or(MAX_LISTED).min(MAX_LISTED)
}

fn stored_row<DB: Database>(row: &DB::Row, now: i64) -> Result<StoredRow> {
    let (mut stored, due_at) = (StoredRow::default(), DB::integer(row, 2)?);
    (stored.row, stored.scope) = (DB::integer(row, 0)?, DB::text(row, 1)?.to_owned());
    stored.state = match due_at {
        i64::MAX => RowState::SetAside,
        HELD.. => RowState::Held,
        due_at if due_at > now => RowState::Delayed,
        _ => RowState::Waiting,
    };
    let due = UNIX_EPOCH.checked_add(Duration::from_millis(unsigned::<DB>(row, 2)?));
    stored.due = due.filter(|_| due_at < HELD);
    (stored.tries, stored.envelope) = (unsigned::<DB>(row, 3)?, envelope::<DB>(row, 4));
    stored.error = optional::<DB>(row, 5)?;
    Ok(stored)
}

fn held_key<DB: Database>(row: &DB::Row) -> Result<HeldKey> {
    let (mut key, mode) = (HeldKey::default(), DB::text(row, 6)?);
    (key.name, key.job_id) = (DB::text(row, 0)?.to_owned(), job_id::<DB>(row, 1)?);
    (key.expires_in, key.scope) =
        (Duration::from_millis(unsigned::<DB>(row, 2)?), DB::text(row, 3)?.to_owned());
    key.job_type = optional::<DB>(row, 4)?;
    key.queue = DB::text(row, 7)?.lines().next().map(str::to_owned);
    key.key = key.job_type.is_some().then_some(DB::text(row, 5)?.to_owned());
    key.mode = [KeyMode::UntilStarted, KeyMode::UntilEnded, KeyMode::ForPeriod]
        .into_iter()
        .find(|it| it.as_str() == mode);
    Ok(key)
}

/// Reads a text column. An empty text becomes `None`.
fn optional<DB: Database>(row: &DB::Row, column: usize) -> Result<Option<String>> {
    Ok(Some(DB::text(row, column)?).filter(|text| !text.is_empty()).map(str::to_owned))
}
