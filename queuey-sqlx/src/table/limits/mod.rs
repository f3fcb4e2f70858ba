//! The table `queuey_limits`, which has a row for each key of the jobs with a concurrency.

use std::collections::BTreeMap;

use queuey_core::store::KeyLimit;

use crate::{
    Result,
    database::{
        MAX_ROWS, Transaction, Value,
        bulk::{Columns, Existing, Table, for_keys, query_keys},
        columns, record,
        records::Json,
        text::{storable, to_ascii},
        values,
    },
    table::{
        key_id::KeyId,
        limits::key_row::{
            KeyRow, parse_dismissed_until, parse_lines, parse_places, write_lines, write_places,
        },
    },
};

pub(crate) mod key_row;

const LIMITS: Table = Table { name: "queuey_limits", primary_key: &["id"], from_now: None };

const MAX_NAME_CHARACTERS: usize = 1_000;

/// The key of a job with a concurrency, in its scope.
#[derive(Debug, Clone)]
pub(crate) struct ScopedKey {
    pub(crate) id: KeyId,
    pub(crate) scope: String,
    pub(crate) limit: KeyLimit,
}

pub(crate) type KeyRows = BTreeMap<KeyId, KeyRow>;

record! {
    #[derive(Default)]
    pub(crate) struct KeyNames {
        scope: String,
        set: String = "queue_set",
        group: String = "name",
        key: String = "key_text",
        pause_reason: Option<Json>,
    }
}

record! {
    struct Stored {
        id: Option<KeyId>,
        job_limit: i64,
        /// Negative without an own limit.
        own_limit: i64,
        held_lines: String,
        patience: i64,
        places: String,
        paused_until: i64,
        check_at: i64,
        now: i64 = "NOW_MS",
    }
}

impl ScopedKey {
    pub(crate) fn new(scope: Option<&str>, limit: KeyLimit) -> Self {
        let scope = scope.unwrap_or_default().to_owned();
        ScopedKey { id: KeyId::new(&scope, &limit), scope, limit }
    }
}

/// Adds the rows of keys, unless they exist.
pub(crate) async fn create(tx: &mut Transaction<'_>, keys: &BTreeMap<KeyId, &ScopedKey>) -> Result<()> {
    let rows = Vec::from_iter(keys.values().map(|ScopedKey { id, scope, limit }| {
        let text = |text| storable(text, MAX_NAME_CHARACTERS);
        let names = KeyNames {
            scope: text(scope),
            set: text(&limit.set),
            group: text(&limit.group),
            key: text(&limit.key),
            pause_reason: None,
        };
        columns_of(*id, names, &KeyRow { job_limit: limit.limit, ..KeyRow::default() })
    }));
    LIMITS.insert(tx, &rows, Existing::Keep).await.map(drop)
}

pub(crate) async fn read(tx: &mut Transaction<'_>, ids: &[KeyId]) -> Result<KeyRows> {
    select(tx, ids, "").await
}

pub(crate) async fn lock(tx: &mut Transaction<'_>, ids: &[KeyId]) -> Result<KeyRows> {
    select(tx, ids, tx.dialect.for_update()).await
}

/// Locks those of the keys that no other transaction has locked.
pub(crate) async fn lock_unlocked(tx: &mut Transaction<'_>, ids: &[KeyId]) -> Result<KeyRows> {
    select(tx, ids, tx.dialect.skip_locked()).await
}

/// Writes locked rows.
pub(crate) async fn update(tx: &mut Transaction<'_>, keys: &KeyRows) -> Result<()> {
    let rows = Vec::from_iter(keys.iter().map(|(id, key)| columns_of(*id, KeyNames::default(), key)));
    LIMITS
        .insert_literals(tx, &rows, Existing::ReplaceExcept(&["scope", "queue_set", "name", "key_text"]))
        .await
}

/// Writes the reason for the pause of a locked key.
pub(crate) async fn set_pause_reason(tx: &mut Transaction<'_>, id: KeyId, reason: &str) -> Result<()> {
    let reason = to_ascii(serde_json::Value::from(reason).to_string());
    let sql = "update queuey_limits set pause_reason = ? where id = ?";
    tx.execute(sql, &values![reason, id.to_string()]).await.map(drop)
}

pub(crate) async fn delete(tx: &mut Transaction<'_>, ids: &[KeyId]) -> Result<()> {
    tx.script(&for_keys(tx.dialect, "delete from queuey_limits where id IN_KEYS", ids)).await
}

pub(crate) async fn names(tx: &mut Transaction<'_>, ids: &[KeyId]) -> Result<BTreeMap<KeyId, KeyNames>> {
    let rows: Vec<(Option<KeyId>, KeyNames)> =
        query_keys(tx, "select id, COLUMNS from queuey_limits where id IN_KEYS", ids).await?;
    Ok(rows.into_iter().filter_map(|(id, names)| Some((id?, names))).collect())
}

/// Returns up to [`MAX_ROWS`] keys that a sweep must visit.
pub(crate) async fn due_for_check(tx: &mut Transaction<'_>) -> Result<Vec<KeyId>> {
    find(tx, &format!("check_at <= NOW_MS order by check_at limit {MAX_ROWS}"), &[]).await
}

/// Returns the keys of a scope, or of all scopes with `None`, that have their own limit or a pause.
pub(crate) async fn with_own_limit_or_pause(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    limit: usize,
) -> Result<Vec<KeyId>> {
    let in_scope =
        if scope.is_some() { format!("and {} = ?", tx.dialect.exact("scope")) } else { String::new() };
    find(
        tx,
        &format!("(own_limit >= 0 or paused_until > NOW_MS) {in_scope} order by id limit {limit}"),
        scope.map(Value::from).as_slice(),
    )
    .await
}

/// Returns the keys with this text, in one group or in all. MySQL may ignore their case and trailing spaces.
pub(crate) async fn named(tx: &mut Transaction<'_>, group: Option<&str>, key: &str) -> Result<Vec<KeyId>> {
    match group {
        Some(group) => find(tx, "name = ? and key_text = ?", &values![group, key]).await,
        None => find(tx, "key_text = ?", &values![key]).await,
    }
}

async fn find(tx: &mut Transaction<'_>, condition: &str, values: &[Value<'_>]) -> Result<Vec<KeyId>> {
    let ids: Vec<Option<KeyId>> =
        tx.query(&format!("select id from queuey_limits where {condition}"), values).await?;
    Ok(ids.into_iter().flatten().collect())
}

async fn select(tx: &mut Transaction<'_>, ids: &[KeyId], lock: &str) -> Result<KeyRows> {
    let hint = tx.dialect.by_primary_key();
    let sql = format!("select COLUMNS from queuey_limits {hint} where id IN_KEYS order by id {lock}");
    let decode = |stored: Stored| {
        let key = KeyRow {
            job_limit: stored.job_limit.try_into().unwrap_or(1),
            own_limit: stored.own_limit.try_into().ok(),
            lines: parse_lines(&stored.held_lines),
            patience: stored.patience,
            places: parse_places(&stored.places),
            dismissed_until: parse_dismissed_until(&stored.places),
            paused_until: stored.paused_until,
            check_at: stored.check_at,
            now: stored.now,
        };
        Some((stored.id?, key))
    };
    Ok(query_keys(tx, &sql, ids).await?.into_iter().filter_map(decode).collect())
}

fn columns_of(id: KeyId, names: KeyNames, key: &KeyRow) -> Columns<'static> {
    columns! {
        id: id.to_string(),
        scope: names.scope,
        queue_set: names.set,
        name: names.group,
        key_text: names.key,
        job_limit: i64::from(key.job_limit),
        own_limit: key.own_limit.map_or(-1, i64::from),
        held_lines: write_lines(&key.lines),
        patience: key.patience,
        places: write_places(key),
        paused_until: key.paused_until,
        check_at: key.check_at,
    }
}
