//! The table `queuey_once`: keys that have one holder each and expire.

use std::{collections::BTreeMap, time::Duration};

use queuey_core::{outbox::KeyMode, store::sql_millis as millis};
use uuid::Uuid;

use crate::{
    Database, Result,
    db::{
        Value::{Integer, Text},
        list,
    },
    once::names::{Short, UNIQUE_NAMES},
};

const DELETE: &str = "delete from queuey_once where name = ?";

/// One contender for a key.
#[derive(Debug)]
pub(crate) struct Key {
    pub(crate) name: String,
    /// A key with a lifetime of zero only locks its row.
    pub(crate) lifetime: Duration,
    /// `None` to write only the columns of version 1.
    pub(crate) details: Option<Details>,
    /// Random value that distinguishes contenders with the same job id.
    token: String,
    job_id: String,
}

/// The columns of version 2.
#[derive(Debug)]
pub(crate) struct Details {
    pub(crate) scope: String,
    pub(crate) job_type: String,
    /// The queues that identify the holder's queue set.
    pub(crate) queues: String,
    /// Mode and text of a unique key.
    pub(crate) unique: Option<(KeyMode, String)>,
    pub(crate) due: Option<Due>,
}

/// The times from now after which the holder of a key is due, at first and at the latest.
pub(crate) type Due = (Duration, Option<Duration>);

/// A job that holds a key.
#[derive(Debug, Clone)]
pub(crate) struct Holder {
    pub(crate) job_id: Uuid,
    /// See [`Details::queues`]. Empty if the holder or the reader has no details.
    pub(crate) queues: String,
}

/// A change of a unique key, which applies only while its job holds it.
#[derive(Debug, Clone, PartialEq, Eq, Copy)]
pub(crate) struct UniqueChange {
    pub(super) name: Short,
    pub(super) job_id: Uuid,
    /// The time for which the key lasts from now on. `None` to release it.
    pub(super) lifetime_ms: Option<i64>,
}

impl UniqueChange {
    /// Returns `None` for a name that no key has.
    pub(crate) fn new(name: &str, job_id: Uuid, lifetime_ms: Option<i64>) -> Option<Self> {
        let lifetime_ms = lifetime_ms.map(|ms| ms.clamp(0, millis(Duration::MAX)));
        Some(UniqueChange { name: Short::unique(name)?, job_id, lifetime_ms })
    }

    /// Applies the change, and waits for any open transaction that has locked the key.
    pub(super) async fn apply<DB: Database>(&self, connection: &mut DB::Connection) -> Result<()> {
        let Some(lifetime) = self.lifetime_ms.map(Integer) else {
            return release_for_job::<DB>(connection, &self.name, self.job_id).await;
        };
        let sql = "update queuey_once set expires_at = NOW_MS + ? where name = ? and job_id = ?";
        DB::execute(connection, sql, &[lifetime, Text(&self.name), Text(&self.job_id.to_string())]).await?;
        Ok(())
    }
}

impl Key {
    pub(crate) fn new(name: String, job_id: Uuid, lifetime: Duration) -> Self {
        Key { name, lifetime, details: None, token: Uuid::now_v7().to_string(), job_id: job_id.to_string() }
    }

    /// Takes the key if it is free or expired, and returns `None`. Otherwise returns the other holder.
    pub(crate) async fn acquire<DB: Database>(
        &self,
        connection: &mut DB::Connection,
    ) -> Result<Option<Holder>> {
        // A plain read on MySQL would return the transaction's snapshot.
        let lock = if DB::LOCKS_ROWS { "for update" } else { "" };
        let sql = format!("select {}, token from queuey_once where name = ? {lock}", self.holder_columns());
        // Outside a transaction, the holder can release the key between the two statements.
        loop {
            // Under `serializable`, the read would make unrelated keys conflict.
            if self.insert::<DB>(connection).await? > 0 && DB::COUNTS_TAKEN_KEYS {
                return Ok(None);
            }
            let Some(row) = DB::fetch(connection, &sql, &[Text(&self.name)]).await?.pop() else { continue };
            return (DB::text(&row, 2)? != self.token).then(|| holder::<DB>(&row)).transpose();
        }
    }

    /// Takes the key if it is free or expired, and returns the number of affected rows. Waits for any open
    /// transaction that has written the key.
    pub(crate) async fn insert<DB: Database>(&self, connection: &mut DB::Connection) -> Result<u64> {
        let mut columns = vec![("token", "?", Text(&self.token)), ("job_id", "?", Text(&self.job_id))];
        if let Some(Details { scope, job_type, queues, unique, due }) = &self.details {
            let (mode, text) = unique.as_ref().map_or(("", ""), |(mode, text)| (mode.as_str(), text));
            let (quiet, at_most) =
                due.map_or((-1, -1), |(first, latest)| (millis(first), latest.map_or(-1, millis)));
            columns.extend([
                ("scope", "?", Text(scope)),
                ("job_type", "?", Text(job_type)),
                ("queues", "?", Text(queues)),
                ("key_text", "?", Text(text)),
                ("key_mode", "nullif(?, '')", Text(mode)),
                ("due_at", "NOW_MS + nullif(?, -1)", Integer(quiet)),
                ("latest_at", "NOW_MS + nullif(?, -1)", Integer(at_most)),
            ]);
        }
        // The database's clock may be set back, which must not revive a key without a lifetime.
        let expiry = if self.lifetime.is_zero() { "?" } else { "NOW_MS + ?" };
        columns.push(("expires_at", expiry, Integer(millis(self.lifetime))));
        let (names, places): (Vec<_>, Vec<_>) =
            columns.iter().map(|(name, place, _)| (*name, *place)).unzip();
        let values =
            Vec::from_iter([Text(&self.name)].into_iter().chain(columns.iter().map(|column| column.2)));
        let (places, conflict) = (places.join(", "), DB::replace_expired(&names));
        let sql =
            format!("insert into queuey_once (name, {}) values (?, {places}) {conflict}", names.join(", "));
        Ok(DB::execute(connection, &sql, &values).await?)
    }

    /// Returns the job that holds the key, if any.
    pub(crate) async fn holder<DB: Database>(
        &self,
        connection: &mut DB::Connection,
    ) -> Result<Option<Holder>> {
        let sql = format!(
            "select {} from queuey_once where name = ? and expires_at > NOW_MS",
            self.holder_columns()
        );
        DB::fetch(connection, &sql, &[Text(&self.name)]).await?.first().map(holder::<DB>).transpose()
    }

    fn holder_columns(&self) -> &'static str {
        if self.details.is_some() { "job_id, coalesce(queues, '')" } else { "job_id, ''" }
    }

    /// Keeps the key of any holder for at least this contender's lifetime.
    pub(crate) async fn outlast<DB: Database>(&self, connection: &mut DB::Connection) -> Result<()> {
        let sql = "update queuey_once set expires_at = NOW_MS + ? where name = ? and expires_at < NOW_MS + ?";
        let lifetime = Integer(millis(self.lifetime));
        DB::execute(connection, sql, &[lifetime, Text(&self.name), lifetime]).await?;
        Ok(())
    }

    /// Deletes the key if this contender holds it.
    pub(crate) async fn release<DB: Database>(&self, connection: &mut DB::Connection) -> Result<()> {
        let sql = "delete from queuey_once where name = ? and token = ?";
        DB::execute(connection, sql, &[Text(&self.name), Text(&self.token)]).await?;
        Ok(())
    }
}

/// Makes the holder of a debounced key due after `quiet`, but no later than its upper bound. A key that `lapses` with its
/// job follows the due time, unless the job may have left the outbox.
pub(crate) async fn postpone<DB: Database>(
    connection: &mut DB::Connection,
    name: &str,
    quiet: Duration,
    lapses: bool,
) -> Result<()> {
    let due = "case when NOW_MS + ? < latest_at then NOW_MS + ? else latest_at end";
    let values = [Integer(millis(quiet)), Integer(millis(quiet)), Text(name)];
    let shift = lapses.then(|| format!("expires_at = expires_at - due_at + {due} where due_at > NOW_MS and"));
    for change in shift.into_iter().chain([format!("due_at = {due} where")]) {
        DB::execute(
            connection,
            &format!("update queuey_once set {change} name = ? and due_at < latest_at"),
            &values,
        )
        .await?;
    }
    Ok(())
}

/// Returns the holders of these debounced keys that are due later, each with its due time.
pub(crate) async fn postponed<DB: Database>(
    connection: &mut DB::Connection,
    names: &[String],
) -> Result<Vec<(Uuid, i64)>> {
    let mut values = Vec::new();
    let names = list(&mut values, names);
    let sql = format!("select job_id, due_at from queuey_once where name in {names} and due_at > NOW_MS");
    let rows = DB::fetch(connection, &sql, &values).await?;
    rows.iter().map(|row| Ok((job_id::<DB>(row, 0)?, DB::integer(row, 1)?))).collect()
}

/// Deletes the unique keys that these jobs would release, unless `is_own` refuses a key's scope and queue. Returns the
/// names of the keys that are locked, each with its job.
pub(crate) async fn release_held<DB: Database>(
    connection: &mut DB::Connection,
    job_ids: &[Uuid],
    is_own: &(impl Fn(&str, &str) -> bool + Sync),
) -> Result<BTreeMap<String, Uuid>> {
    let (mut values, ids) = (Vec::new(), Vec::from_iter(job_ids.iter().map(Uuid::to_string)));
    let ids = list(&mut values, &ids);
    let sql = format!(
        "select name, job_id, scope, coalesce(queues, '') from queuey_once where {UNIQUE_NAMES} and job_id in {ids} \
         and key_mode in ('until_started', 'until_ended')"
    );
    let mut held = BTreeMap::new();
    for row in &DB::fetch(connection, &sql, &values).await? {
        if is_own(DB::text(row, 2)?, DB::text(row, 3)?.lines().next().unwrap_or_default()) {
            held.insert(DB::text(row, 0)?.to_owned(), job_id::<DB>(row, 1)?);
        }
    }
    if !held.is_empty() {
        let (mut values, names) = (Vec::new(), Vec::from_iter(held.keys().cloned()));
        let (names, lock) =
            (list(&mut values, &names), if DB::LOCKS_ROWS { "for update skip locked" } else { "" });
        let sql = format!("select name from queuey_once {} where name in {names} {lock}", DB::BY_PRIMARY_KEY);
        for row in &DB::fetch(connection, &sql, &values).await? {
            if let Some((name, job_id)) = held.remove_entry(DB::text(row, 0)?) {
                release_for_job::<DB>(connection, &name, job_id).await?;
            }
        }
    }
    Ok(held)
}

/// Deletes a key if this job holds it. A late duplicate or a replay thus leaves the key of a newer job alone.
pub(crate) async fn release_for_job<DB: Database>(
    connection: &mut DB::Connection,
    name: &str,
    job_id: Uuid,
) -> Result<()> {
    let sql = "delete from queuey_once where name = ? and job_id = ?";
    DB::execute(connection, sql, &[Text(name), Text(&job_id.to_string())]).await?;
    Ok(())
}

/// Deletes a key like [`release_for_job`], but returns `false` instead of waiting for an open transaction.
pub(crate) async fn release_unless_locked<DB: Database>(
    connection: &mut DB::Connection,
    name: &str,
    job_id: Uuid,
) -> Result<bool> {
    let (sql, id) = ("select 1 from queuey_once where name = ? and job_id = ?", job_id.to_string());
    let values = [Text(name), Text(&id)];
    if DB::LOCKS_ROWS
        && DB::fetch(connection, &format!("{sql} for update skip locked"), &values).await?.is_empty()
    {
        return Ok(DB::fetch(connection, sql, &values).await?.is_empty());
    }
    release_for_job::<DB>(connection, name, job_id).await.map(|()| true)
}

/// Deletes one batch of expired keys, except those that are locked. Returns `true` if more may be left.
pub(crate) async fn delete_expired<DB: Database>(connection: &mut DB::Connection) -> Result<bool> {
    const MAX_KEYS: u16 = 1_000;
    let limit = [Integer(MAX_KEYS.into())];
    if let Some(sql) = DB::DELETE_EXPIRED {
        return Ok(DB::execute(connection, sql, &limit).await? == u64::from(MAX_KEYS));
    }
    let sql = "select name from queuey_once where expires_at <= NOW_MS order by expires_at limit ? for update skip locked";
    let rows = DB::fetch(connection, sql, &limit).await?;
    for row in &rows {
        DB::execute(connection, DELETE, &[Text(DB::text(row, 0)?)]).await?;
    }
    Ok(rows.len() == usize::from(MAX_KEYS))
}

fn holder<DB: Database>(row: &DB::Row) -> Result<Holder> {
    Ok(Holder { job_id: job_id::<DB>(row, 0)?, queues: DB::text(row, 1)?.to_owned() })
}

pub(crate) fn job_id<DB: Database>(row: &DB::Row, column: usize) -> Result<Uuid> {
    Ok(Uuid::parse_str(DB::text(row, column)?).map_err(|error| sqlx::Error::Decode(error.into()))?)
}
