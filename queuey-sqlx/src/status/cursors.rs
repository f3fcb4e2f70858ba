//! The statements on `queuey_cursors`.
//!
//! A cursor has its own row, because a handler's transaction may lock it for long. The row also has the number of
//! the newest run that knows it, so a run's takeover waits for such a transaction and then excludes its run.

use sqlx::Pool;
use uuid::Uuid;

use super::sql::{self, TIMEOUT, Write, explain};
use crate::{
    Database, Error, Result,
    db::{
        Value::{Integer, Text},
        transact, within,
    },
};

/// Stores the cursor of a run, or leaves the cursor with `None`. Fails if a newer run has taken over.
pub(crate) async fn save_in<DB: Database>(
    connection: &mut DB::Connection,
    (id, run): (Uuid, i64),
    cursor: Option<&str>,
) -> Result<()> {
    let (id, table) = (id.to_string(), ("queuey_cursors", &["id", "run", "saved"][..]));
    let keep = DB::replace_columns(&[]);
    sql::insert::<DB>(connection, table, &[Text(&id), Integer(run), Text("")], &keep)
        .await
        .map_err(explain)?;
    let sql =
        "update queuey_cursors set run = ?, saved = coalesce(nullif(?, ''), saved) where id = ? and run <= ?";
    let values = [Integer(run), Text(cursor.unwrap_or_default()), Text(&id), Integer(run)];
    if DB::execute(connection, sql, &values).await? == 0 { Err(Error::Superseded) } else { Ok(()) }
}

/// Runs [`save_in`] in a transaction of its own, and returns the stored cursor, if any.
pub(crate) async fn save<DB: Database>(
    pool: &Pool<DB>,
    run: (Uuid, i64),
    cursor: Option<&str>,
) -> Result<Option<String>> {
    let writing = transact!(Write::begin(pool), |connection| {
        save_in::<DB>(connection, run, cursor).await?;
        if cursor.is_some() {
            return Ok(cursor.map(str::to_owned));
        }
        let sql = "select saved from queuey_cursors where id = ? and saved <> ''";
        let row = DB::fetch(connection, sql, &[Text(&run.0.to_string())]).await?.pop();
        Ok(row.map(|row| DB::text(&row, 0).map(str::to_owned)).transpose()?)
    });
    within(TIMEOUT, writing).await
}
