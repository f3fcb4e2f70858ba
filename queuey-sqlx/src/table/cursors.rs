//! The table `queuey_cursors`.
//!
//! A cursor has its own row, because a handler's transaction may lock it for long. The row also has the number of
//! the newest run that knows it, so a run's takeover waits for such a transaction and then excludes its run.

use uuid::Uuid;

use crate::{
    Error, Result,
    database::{
        Dialect, Transaction,
        bulk::{Existing, Table, for_keys, query_keys},
        columns,
        records::Json,
        text::{from_ascii, to_ascii},
        values,
    },
};

const CURSORS: Table = Table { name: "queuey_cursors", primary_key: &["id"], from_now: None };

/// Under `serializable`, a search in this tiny table would make unrelated jobs conflict. An upsert searches nothing.
const UPSERT: &str = "insert into queuey_cursors (id, run, saved) values (?, ?, ?) on conflict (id) do update \
    set run = excluded.run, saved = coalesce(nullif(excluded.saved, ''), queuey_cursors.saved) \
    where queuey_cursors.run <= excluded.run";

/// One run of a tracked job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RunId {
    /// Id of the job's status.
    pub(crate) row: Uuid,
    /// Number of the run, from 1 on.
    pub(crate) number: i64,
}

/// Excludes the earlier runs, and returns the cursor, if any. Fails if a newer run has taken over.
pub(crate) async fn take_over(tx: &mut Transaction<'_>, run: RunId) -> Result<Option<String>> {
    let saved: Option<Json> = if tx.dialect == Dialect::MySql {
        save(tx, run, "").await?;
        tx.query_one("select saved from queuey_cursors where id = ? for update", &values![run.row]).await?
    } else {
        let sql = format!("{UPSERT} returning saved");
        tx.query_optional(&sql, &values![run.row, run.number, ""]).await?.ok_or(Error::Superseded)?
    };
    Ok(saved.map(|Json(cursor)| cursor))
}

/// Stores the JSON of a cursor. An empty text leaves the cursor as it is. Fails if a newer run has taken over.
pub(crate) async fn save(tx: &mut Transaction<'_>, run: RunId, cursor: &str) -> Result<()> {
    let cursor = to_ascii(cursor.to_owned());
    let changed = if tx.dialect == Dialect::MySql {
        CURSORS.insert(tx, &[columns! { id: run.row, run: run.number, saved: "" }], Existing::Keep).await?;
        let sql = "update queuey_cursors set run = ?, saved = coalesce(nullif(?, ''), saved) \
            where id = ? and run <= ?";
        tx.execute(sql, &values![run.number, cursor, run.row, run.number]).await?
    } else {
        tx.execute(UPSERT, &values![run.row, run.number, cursor]).await?
    };
    if changed == 0 { Err(Error::Superseded) } else { Ok(()) }
}

/// Returns the committed cursor of a status, if any.
pub(crate) async fn read(tx: &mut Transaction<'_>, row: Uuid) -> Result<Option<String>> {
    let saved = tx.query_optional("select saved from queuey_cursors where id = ?", &values![row]).await?;
    Ok(saved.flatten().map(|Json(cursor)| cursor))
}

/// Returns those of the statuses that have a cursor.
pub(crate) async fn saved_among(tx: &mut Transaction<'_>, rows: &[Uuid]) -> Result<Vec<Uuid>> {
    query_keys(tx, "select id from queuey_cursors where id IN_KEYS and saved <> ''", rows).await
}

/// Returns a cursor as it reads after a save.
pub(crate) fn normalize(cursor: &str) -> String {
    from_ascii(cursor)
}

pub(crate) async fn delete(tx: &mut Transaction<'_>, rows: &[Uuid]) -> Result<()> {
    tx.script(&for_keys(tx.dialect, "delete from queuey_cursors where id IN_KEYS", rows)).await
}
