//! The statements on unique keys that many transactions use at once.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use uuid::Uuid;

use crate::{
    Result,
    database::{
        Dialect, MAX_ROWS, Transaction, Value, Version,
        bulk::{array, in_array, query_keys},
        failure::{Failure, is_deadlock},
        record, series, values,
    },
    table::{
        once::{
            claims,
            claims::{Holders, OwnRow},
            keys::Holder,
            names::{Purpose, RowName},
            unique_keys::{KeyChange, KeyEffect, change_unless_locked},
        },
        time::duration_of,
    },
};

/// Time for which a key that lasts until a start counts as busy after its holder has found it locked.
const KNOCK_LIFETIME: Duration = Duration::from_secs(3_600);

/// The result of a [`glance`].
#[derive(Default)]
pub(crate) struct Glance {
    pub(crate) rows: Holders,
    /// The time, if the database, its tables and the isolation level allow a [`series`].
    pub(crate) now: Option<i64>,
}

record! {
    /// A holder in the tables of any version.
    struct Seen {
        job_id: Option<Uuid>,
        token: Option<Uuid>,
        left_ms: i64 = "expires_at - NOW_MS",
        queues: String = "to_jsonb(queuey_once) ->> 'queues'",
        due_in_ms: Option<i64> = "(to_jsonb(queuey_once) ->> 'due_at')::bigint - NOW_MS",
    }
}

/// Reads rows without a lock. Finds none if the database locks no rows, or if the read or a shared lock could make the
/// application's transaction fail at its isolation level. A glance takes the place of the probe for the tables' version.
pub(crate) async fn glance(tx: &mut Transaction<'_>, names: &[RowName]) -> Result<Glance> {
    match tx.dialect {
        Dialect::Postgres => glance_on_postgres(tx, names).await,
        Dialect::MySql => Ok(Glance { rows: glance_on_mysql(tx, names).await?, now: None }),
        Dialect::Sqlite => Ok(Glance::default()),
    }
}

/// Returns `true` if a glance can lead to a series.
pub(crate) fn has_series(tx: &Transaction<'_>) -> bool {
    tx.dialect == Dialect::Postgres
}

async fn glance_on_mysql(tx: &mut Transaction<'_>, names: &[RowName]) -> Result<Holders> {
    // Oracle MySQL runs the first comment, and MariaDB the others.
    let sql = "select name, COLUMNS from queuey_once where name IN_KEYS \
        and 'SERIALIZABLE' <> /*!80000 @@transaction_isolation */ /*M! @@tx_isolation */ \
        and not @@innodb_rollback_on_timeout and @@lc_messages like 'en%' \
        /*M!110602 and not (@@innodb_snapshot_isolation and @@tx_isolation = 'REPEATABLE-READ') */";
    if tx.assume(Version::V2) {
        let result = query_keys(tx, sql, names).await;
        if !result.as_ref().is_err_and(|error| Failure::of(error) == Failure::MissingColumn) {
            return Ok(Holders::from_iter(result?));
        }
        tx.refute(Version::V2);
    }
    Ok(Holders::from_iter(query_keys(tx, sql, names).await?))
}

async fn glance_on_postgres(tx: &mut Transaction<'_>, names: &[RowName]) -> Result<Glance> {
    let is_safe = "current_setting('transaction_isolation') = 'read committed'";
    // The last row has the time. Its sources seem large without their parameters, so the server replans each call.
    // A plan that was cached for a small table would scan it for each key of a large transaction.
    let sql = format!(
        "select name, COLUMNS from queuey_once \
         where name {} and {is_safe} \
         union all select ({is_safe})::text, '', '', NOW_MS, '', null \
         from generate_series(1, ?::bigint) a, generate_series(1, ?::bigint) b \
         where {}",
        in_array(tx, names.len()),
        tx.version_test(&series::VERSIONS)
    );
    let rows: Vec<(String, Seen)> =
        tx.query(&sql, &values![array(names.iter().copied()), 1_i64, 1_i64]).await?;
    let mut glance = Glance::default();
    for (text, Seen { job_id, token, left_ms, queues, due_in_ms }) in rows {
        if let Some(name) = RowName::of_text(&text) {
            let job_id = job_id.unwrap_or_default();
            glance.rows.insert(name, Holder { job_id, token, left_ms, queues, due_in_ms });
        } else {
            glance.now = (text == "true").then_some(left_ms);
            series::learn_versions(tx);
        }
    }
    Ok(glance)
}

/// Returns `true` after another transaction has committed the row, and otherwise inserts it as expired. Transactions that
/// waited like this on MySQL could deadlock.
pub(crate) async fn await_other_insert(tx: &mut Transaction<'_>, name: RowName) -> Result<bool> {
    let sql = "insert into queuey_once (name, token, job_id, expires_at) values (?, '', ?, 0) on conflict do nothing";
    Ok(tx.dialect == Dialect::Postgres && tx.execute(sql, &values![name, Uuid::nil()]).await? == 0)
}

/// Takes a shared lock without waiting. Returns `false` if the key is locked or has another holder.
///
/// The lock of PostgreSQL allows updates of the row, and passes to its next holder. MySQL has no such lock, so the connection
/// records its last thousand keys for [`could_deadlock`].
pub(crate) async fn try_share(tx: &mut Transaction<'_>, name: RowName, holder: &Holder) -> Result<bool> {
    let sql = if tx.dialect == Dialect::MySql {
        "select length(@queuey_shared := \
           right(concat_ws('', cast(@queuey_shared as char), cast(right(token, 8) as char)), 8000)) \
         from queuey_once where name = ? and token = ? /*!80000 for share */ /*M! lock in share mode */"
    } else {
        "select 1 from queuey_once where name = ? and token = ? for key share"
    };
    locks_at_once(tx, sql, &values![name, holder.token]).await
}

/// Does what [`try_share`] does for many keys on PostgreSQL, and returns those that it has locked.
pub(crate) async fn try_share_all(tx: &mut Transaction<'_>, keys: &Holders) -> Result<BTreeSet<RowName>> {
    if keys.is_empty() {
        return Ok(BTreeSet::new());
    }
    let sql = "select name from queuey_once where (name, token) in (select * from unnest(?::text[], ?::text[])) \
         for key share skip locked";
    let values = [array(keys.keys().copied()), array(keys.values().map(|holder| holder.token))];
    Ok(BTreeSet::from_iter(tx.query(sql, &values).await?))
}

/// Returns `true` if an update of a key waits for the transactions that share it.
pub(crate) fn sharers_block_updates(tx: &Transaction<'_>) -> bool {
    tx.dialect == Dialect::MySql
}

/// Returns `true` if this connection has shared a key with others, which may be waiting to update it too.
pub(crate) async fn could_deadlock(tx: &mut Transaction<'_>, name: RowName, holder: &Holder) -> Result<bool> {
    if !sharers_block_updates(tx) || !holder.is_shareable() {
        return Ok(false);
    }
    let shared: String = tx.query_one("select cast(@queuey_shared as char)", &[]).await?;
    let has_shared =
        holder.token.is_some_and(|token| shared.contains(&format!("{:08x}", token.as_u128() as u32)));
    Ok(has_shared && !try_lock(tx, name).await?)
}

/// Locks a row without waiting. Returns `false` if it is locked or missing.
pub(crate) async fn try_lock(tx: &mut Transaction<'_>, name: RowName) -> Result<bool> {
    locks_at_once(tx, "select 1 from queuey_once where name = ? for update", &values![name]).await
}

/// Records that jobs wait to release their keys. Leaves out the rows that are locked, or that say so already.
pub(crate) async fn knock(tx: &mut Transaction<'_>, blocked: &[KeyChange]) -> Result<()> {
    let releases = || blocked.iter().filter(|change| change.effect == KeyEffect::Release);
    let names = releases().flat_map(|change| [vec![change.name], rows_of_knock(change.name)].concat());
    let existing = claims::read(tx, &Vec::from_iter(names)).await?;
    let mut rows = BTreeMap::new();
    for &KeyChange { name: key, job_id, .. } in releases() {
        let Some(holder) = existing.get(&key).filter(|holder| holder.job_id == job_id) else { continue };
        // An ended job doesn't return to knock again.
        let lifetime =
            if key.has_purpose(Purpose::Unique) { duration_of(holder.left_ms) } else { KNOCK_LIFETIME };
        let token = holder.token.unwrap_or_default();
        for name in rows_of_knock(key) {
            if !existing.get(&name).is_some_and(|row| row.is_knock_of(holder)) {
                rows.insert(name, OwnRow { name, token, job_id, lifetime, mark: None });
            }
        }
    }
    let unlocked = claims::lock_unlocked(tx, &Vec::from_iter(rows.keys().copied())).await?;
    rows.retain(|name, _| unlocked.contains_key(name) || !existing.contains_key(name));
    claims::overwrite(tx, &Vec::from_iter(rows.into_values())).await
}

/// Releases the keys that last until their jobs' end, and whose jobs have knocked. Earlier releases would take those for held.
pub(crate) async fn release_knocked(tx: &mut Transaction<'_>) -> Result<()> {
    if !tx.dialect.locks_rows() {
        return Ok(());
    }
    let sql = format!(
        "select name, job_id from queuey_once knock where name >= 'knock' and name < 'knocl' \
         and token = (select token from queuey_once held where held.name = concat('unique', substr(knock.name, 6))) \
         order by name limit {MAX_ROWS}"
    );
    let knocks: Vec<(RowName, Uuid)> = tx.query(&sql, &[]).await?;
    let release =
        |(knock, job_id): (RowName, Uuid)| KeyChange::release(knock.with_purpose(Purpose::Unique), job_id);
    let releases = knocks.into_iter().map(release).collect();
    change_unless_locked(tx, releases).await.map(drop)
}

/// Reads the knock of a key. A database that locks no rows has none.
pub(crate) async fn read_knock(tx: &mut Transaction<'_>, key: RowName) -> Result<Option<Holder>> {
    if !tx.dialect.locks_rows() {
        return Ok(None);
    }
    Ok(claims::read(tx, &[key.with_purpose(Purpose::Knock)]).await?.into_values().next())
}

fn rows_of_knock(key: RowName) -> Vec<RowName> {
    let gate = key.has_purpose(Purpose::Unstarted).then_some(Purpose::Gate);
    [Purpose::Knock].into_iter().chain(gate).map(|purpose| key.with_purpose(purpose)).collect()
}

pub(crate) async fn connection_id(tx: &mut Transaction<'_>) -> Result<i64> {
    let id = if tx.dialect == Dialect::MySql {
        "cast(connection_id() as signed)"
    } else {
        "pg_backend_pid()::bigint"
    };
    tx.query_one(&format!("select {id}"), &[]).await
}

/// Runs a locking query without waiting. On MySQL, skipping a row would lock the gap behind it, and an error ends only its
/// statement.
async fn locks_at_once(tx: &mut Transaction<'_>, sql: &str, values: &[Value<'_>]) -> Result<bool> {
    if tx.dialect != Dialect::MySql {
        return tx.exists(&format!("{sql} skip locked"), values).await;
    }
    match tx.exists(&format!("{sql} nowait"), values).await {
        Err(error) if Failure::of(&error) == Failure::Locked && !is_deadlock(&error) => Ok(false),
        result => result,
    }
}
