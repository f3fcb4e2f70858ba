//! The statements on `queuey_cursors`.
//!
//! A cursor has its own row, because a handler's transaction may lock it for long. The row also has the number of
//! the newest run that knows it, so a run's takeover waits for such a transaction and then excludes its run.

use sqlx::Pool;
use uuid::Uuid;

use super::{
    job_row::RunKey,
    sql::{self, Write, explain},
};
use crate::{
    Database, Error, Result,
    db::{
        TIMEOUT,
        Value::{Integer, Text},
        transact, within, write,
    },
};

const READ: &str = "select saved from queuey_cursors where id = ? and saved <> ''";

/// A cursor to store.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Save<'a> {
    pub(crate) cursor: &'a str,
    /// The cursor from which the handler has continued, if its transaction may have been rolled back.
    pub(crate) follows: Option<&'a str>,
}

/// Stores the cursor of a run, or leaves the cursor with `None`. Fails if a newer run has taken over.
pub(crate) async fn save_in<DB: Database>(
    connection: &mut DB::Connection,
    (id, run): RunKey,
    save: Option<Save<'_>>,
) -> Result<()> {
    let (id, table) = (id.to_string(), ("queuey_cursors", &["id", "run", "saved"][..]));
    let keep = DB::replace_columns(&["id"], &[]);
    write::insert::<DB>(connection, table, &[Text(&id), Integer(run), Text("")], ("insert", &keep))
        .await
        .map_err(explain)?;
    let mut is_rolled_back = false;
    if let Some(follows) = save.and_then(|save| save.follows) {
        let sql = format!("{READ} {}", if DB::LOCKS_ROWS { "for update" } else { "" });
        is_rolled_back =
            saved::<DB>(&DB::fetch(connection, &sql, &[Text(&id)]).await?)?.as_deref() != Some(follows);
    }
    let sql =
        "update queuey_cursors set run = ?, saved = coalesce(nullif(?, ''), saved) where id = ? and run <= ?";
    let cursor = save.filter(|_| !is_rolled_back).map_or("", |save| save.cursor);
    match DB::execute(connection, sql, &[Integer(run), Text(cursor), Text(&id), Integer(run)]).await? {
        0 => Err(Error::Superseded),
        _ if is_rolled_back => Err(Error::RolledBack),
        _ => Ok(()),
    }
}

/// Runs [`save_in`] in a transaction of its own. Without a `save`, returns the stored cursor, if any.
pub(crate) async fn save<DB: Database>(
    pool: &Pool<DB>,
    run: RunKey,
    save: Option<Save<'_>>,
) -> Result<Option<String>> {
    let writing = transact!(Write::begin(pool), |connection| {
        save_in::<DB>(connection, run, save).await?;
        match save {
            Some(_) => Ok(None),
            None => saved::<DB>(&DB::fetch(connection, READ, &[Text(&run.0.to_string())]).await?),
        }
    });
    within(TIMEOUT, writing).await
}

/// Returns the committed cursor of a row, if any.
pub(crate) async fn read<DB: Database>(pool: &Pool<DB>, id: Uuid) -> Result<Option<String>> {
    saved::<DB>(&sql::read(pool, READ, &[Text(&id.to_string())]).await?)
}

fn saved<DB: Database>(rows: &[DB::Row]) -> Result<Option<String>> {
    Ok(rows.first().map(|row| DB::text(row, 0).map(str::to_owned)).transpose()?)
}
