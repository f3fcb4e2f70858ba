//! Takes one row of `queuey_once`, and keeps it locked until the transaction ends.

use std::{collections::BTreeSet, time::Duration};

use queuey_core::{outbox::KeyMode, store::sql_millis as millis};
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Dialect, MAX_ROWS, Transaction, Value,
        bulk::{Columns, array, join},
        columns, record,
        series::Insert,
        text::storable,
        values,
    },
    table::{
        once::{
            ONCE,
            names::{RowName, Subject},
        },
        owner::{KeyOwner, Owner},
    },
};

/// Length to which the text of a key is cut in its row.
pub(super) const MAX_KEY_CHARACTERS: usize = 255;

/// One job's try to take a row.
#[derive(Debug)]
pub(crate) struct Key<'a> {
    pub(crate) name: RowName,
    /// A key with a lifetime of zero only locks its row.
    lifetime: Duration,
    details: Option<Details<'a>>,
    /// Random value that distinguishes the tries of one job id.
    token: Uuid,
    job_id: Uuid,
}

/// The facts that a row records about its holder.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Details<'a> {
    pub(crate) subject: Subject<'a>,
    pub(crate) owner: Owner<'a>,
    /// `None` unless the key is a unique key.
    pub(crate) mode: Option<KeyMode>,
    /// See [`Holder::level`].
    pub(crate) level: u8,
    /// See [`Holder::is_shareable`].
    pub(crate) is_shareable: bool,
    /// Time from now after which the holder is due, if the key must know it.
    pub(crate) due_after: Option<Duration>,
    /// Time from now beyond which no debounce postpones the holder.
    pub(crate) latest_after: Option<Duration>,
}

record! {
    /// The job that has a row.
    #[derive(Debug, Clone)]
    pub(crate) struct Holder {
        job_id: Uuid,
        token: Option<Uuid>,
        /// Time until the row expires.
        left_ms: i64 = "expires_at - NOW_MS",
        owner: KeyOwner = "queues, queue_set",
        /// Time until the job is due. `None` unless the key knows that.
        due_in_ms: Option<i64> = "due_at - NOW_MS",
    }
}

impl Holder {
    /// Returns the priority of an unstarted job, or the failed attempts of a retry.
    pub(crate) fn level(&self) -> u8 {
        self.token_byte(0)
    }

    /// Returns `true` if enqueues may share the lock of the key.
    pub(crate) fn is_shareable(&self) -> bool {
        self.token_byte(1) == 1
    }

    /// Reads a fact from a token of version 8. Earlier releases write other versions, which read as zero.
    fn token_byte(&self, index: usize) -> u8 {
        self.token.filter(|token| token.get_version_num() == 8).map_or(0, |token| token.as_bytes()[index])
    }

    pub(crate) fn is_live(&self) -> bool {
        self.left_ms > 0
    }

    /// Returns `true` if this knock stems from the holder of a key, and not from an earlier enqueue of the same id.
    pub(crate) fn is_knock_of(&self, holder: &Holder) -> bool {
        self.is_live() && self.token == holder.token
    }
}

impl<'a> Key<'a> {
    pub(crate) fn new(name: RowName, job_id: Uuid, lifetime: Duration) -> Self {
        Key { name, lifetime, details: None, token: Uuid::now_v7(), job_id }
    }

    pub(crate) fn with_details(self, details: Details<'a>) -> Self {
        Key {
            details: Some(details),
            ..self.with_level(details.level).with_token_byte(1, details.is_shareable.into())
        }
    }

    pub(crate) fn with_level(self, level: u8) -> Self {
        self.with_token_byte(0, level)
    }

    fn with_token_byte(self, index: usize, byte: u8) -> Self {
        let mut token = self.token.into_bytes();
        token[index] = byte;
        Key { token: uuid::Builder::from_custom_bytes(token).into_uuid(), ..self }
    }

    /// Takes a locked key from its holder.
    pub(crate) async fn take_from(&self, tx: &mut Transaction<'_>, holder: Uuid) -> Result<()> {
        tx.execute("delete from queuey_once where name = ? and job_id = ?", &values![self.name, holder])
            .await?;
        self.insert(tx).await.map(drop)
    }

    /// Takes the key if it is free or expired, and returns `None`. Otherwise returns the other holder.
    pub(crate) async fn acquire(&self, tx: &mut Transaction<'_>) -> Result<Option<Holder>> {
        // Outside a transaction, the holder can release the key between the two statements.
        loop {
            // Under `serializable`, the read would make unrelated keys conflict. MySQL also counts a row that it leaves.
            if self.insert(tx).await? > 0 && tx.dialect != Dialect::MySql {
                return Ok(None);
            }
            if let Some(holder) = lock(tx, self.name).await? {
                return Ok((holder.token != Some(self.token)).then_some(holder));
            }
        }
    }

    /// Takes the key if it is free or expired, and returns the number of affected rows. Waits for any open
    /// transaction that has written the key.
    pub(crate) async fn insert(&self, tx: &mut Transaction<'_>) -> Result<u64> {
        tx.prepare_to_write().await?;
        let (names, places, values) = self.columns();
        let mut replaced = names[1..].to_vec();
        if self.lifetime.is_zero() {
            // The former holder must still wait for the transactions that share its row.
            replaced.retain(|name| *name != "job_id");
        }
        let on_conflict = replace_expired(tx.dialect, &replaced);
        let sql = format!("insert into queuey_once ({}) values ({places}) {on_conflict}", names.join(", "));
        tx.execute(&sql, &values).await
    }

    /// Returns that insert for a series.
    pub(crate) fn to_insert(&self) -> Insert {
        let (names, places, values) = self.columns();
        Insert {
            start: format!("insert into queuey_once ({}) select {places}", names.join(", ")),
            on_conflict: replace_expired(Dialect::Postgres, &names[1..]),
            values: values.into_iter().map(Value::into_owned).collect(),
            rows: 1,
        }
    }

    /// Returns the names of the columns, their expressions and their parameters.
    fn columns(&self) -> (Vec<&'static str>, String, Vec<Value<'a>>) {
        let (names, values): (Vec<_>, Vec<_>) = self.parameters().into_iter().unzip();
        let places = join(names.iter().map(|name| match *name {
            "key_mode" => "nullif(?, '')",
            "due_at" | "latest_at" => "NOW_MS + nullif(?, -1)",
            // The database's clock may be set back, which must not revive a key without a lifetime.
            "expires_at" if !self.lifetime.is_zero() => "NOW_MS + ?",
            _ => "?",
        }));
        (names, places, values)
    }

    fn parameters(&self) -> Columns<'a> {
        let mut columns = columns! { name: self.name, token: self.token, job_id: self.job_id };
        if let Some(details) = self.details {
            let key = if details.mode.is_some() { details.subject.key } else { "" };
            columns.extend(columns! {
                scope: details.subject.scope,
                job_type: storable(details.subject.job_type, MAX_KEY_CHARACTERS),
                queues: details.owner.queues(),
                queue_set: details.owner.set.record(),
                key_text: storable(key, MAX_KEY_CHARACTERS),
                key_mode: details.mode.map_or("", |mode| mode.as_str()),
                due_at: details.due_after.map_or(-1, millis),
                latest_at: details.latest_after.map_or(-1, millis),
            });
        }
        // On MySQL, each assignment sees the earlier assignments, so this must come last.
        columns.extend(columns! { expires_at: self.lifetime });
        columns
    }

    /// Keeps the key of any holder for at least this lifetime.
    pub(crate) async fn outlast(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let sql = "update queuey_once set expires_at = NOW_MS + ? where name = ? and expires_at < NOW_MS + ?";
        tx.execute(sql, &values![self.lifetime, self.name, self.lifetime]).await.map(drop)
    }

    /// Deletes the key if this try has taken it.
    pub(crate) async fn release(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let sql = "delete from queuey_once where name = ? and token = ?";
        tx.execute(sql, &values![self.name, self.token]).await.map(drop)
    }
}

/// Does what [`Key::insert`] does for many rows in their order, with one statement of PostgreSQL.
/// Returns the rows that were free or expired. All others are locked.
pub(crate) async fn insert_all(tx: &mut Transaction<'_>, rows: &[&Key<'_>]) -> Result<BTreeSet<RowName>> {
    const TEXTS: [&str; 9] =
        ["name", "token", "job_id", "scope", "job_type", "queues", "queue_set", "key_text", "key_mode"];
    const TIMES: [&str; 3] = ["due_at", "latest_at", "expires_at"];
    if rows.is_empty() {
        return Ok(BTreeSet::new());
    }
    let rows = Vec::from_iter(rows.iter().map(|row| row.parameters()));
    let column = |name: &str, missing: Value<'static>| {
        array(rows.iter().map(|row| {
            row.iter().find(|(own, _)| *own == name).map_or(missing.borrowed(), |(_, value)| value.borrowed())
        }))
    };
    let mut values = TEXTS.map(|name| column(name, "".into())).to_vec();
    values.extend(TIMES.map(|name| column(name, (-1_i64).into())));
    let names = [&TEXTS[..], &TIMES].concat();
    let sql = format!(
        "insert into queuey_once ({list}) \
         select name, token, job_id, scope, job_type, queues, queue_set, key_text, nullif(key_mode, ''), \
         NOW_MS + nullif(due_at, -1), NOW_MS + nullif(latest_at, -1), coalesce(NOW_MS + nullif(expires_at, 0), 0) \
         from unnest({}, {}) as new ({list}) {} returning name",
        join(TEXTS.map(|_| "?::text[]")),
        join(TIMES.map(|_| "?::bigint[]")),
        replace_expired(Dialect::Postgres, &names[1..]),
        list = names.join(", "),
    );
    Ok(BTreeSet::from_iter(tx.query(&sql, &values).await?))
}

/// Inserts rows whose names no other transaction knows.
pub(crate) async fn insert_new(tx: &mut Transaction<'_>, rows: &[Key<'_>]) -> Result<()> {
    if tx.dialect == Dialect::Postgres {
        return insert_all(tx, &Vec::from_iter(rows)).await.map(drop);
    }
    for rows in rows.chunks(MAX_ROWS) {
        let rows = Vec::from_iter(rows.iter().map(|row| row.columns()));
        let tuples = join(rows.iter().map(|(_, places, _)| format!("({places})")));
        let sql = format!("insert into queuey_once ({}) values {tuples}", rows[0].0.join(", "));
        let is_cached = rows.len().is_power_of_two();
        let values = Vec::from_iter(rows.into_iter().flat_map(|(.., values)| values));
        tx.execute_as(is_cached, &sql, &values).await?;
    }
    Ok(())
}

/// Locks a row, and returns its holder, which may have expired. A plain read on MySQL would return the transaction's snapshot.
pub(crate) async fn lock(tx: &mut Transaction<'_>, name: RowName) -> Result<Option<Holder>> {
    let sql = format!("select COLUMNS from queuey_once where name = ? {}", tx.dialect.for_no_key_update());
    tx.query_optional(&sql, &values![name]).await
}

/// Returns the job that holds a key, if any. Only a blind transaction locks its row.
pub(crate) async fn holder_of(tx: &mut Transaction<'_>, name: RowName) -> Result<Option<Uuid>> {
    if ONCE.readable(tx, &[name]).await?.is_empty() {
        return Ok(None);
    }
    let lock = tx.read_lock().await?;
    let sql = format!("select job_id from queuey_once where name = ? and expires_at > NOW_MS {lock}");
    tx.query_optional(&sql, &values![name]).await
}

/// Returns the clause of an insert that replaces these columns of an expired key, and locks a live key.
fn replace_expired(dialect: Dialect, names: &[&str]) -> String {
    if dialect == Dialect::MySql {
        let change = |name| format!("{name} = if(expires_at <= NOW_MS, values({name}), {name})");
        return format!("on duplicate key update {}", join(names.iter().map(change)));
    }
    let changes = join(names.iter().map(|name| format!("{name} = excluded.{name}")));
    format!("on conflict (name) do update set {changes} where queuey_once.expires_at <= NOW_MS")
}
