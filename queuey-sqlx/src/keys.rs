//! The table `queuey_once`: keys that have one holder each and expire.
//!
//! Each [`Purpose`] has its own row. So a leftover claim can't be read as a success, and renewing a claim
//! doesn't conflict with the handler's transaction.

use std::time::Duration;

use uuid::Uuid;

use crate::{
    database::{
        Database,
        Value::{Integer, Text},
        millis,
    },
    error::Result,
};

/// Time limit of a worker's access to the table.
pub(crate) const STORE_TIMEOUT: Duration = Duration::from_secs(10);

const DELETE: &str = "delete from queuey_once where name = ?";

/// The meaning of a row.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Purpose {
    /// A worker runs the job.
    Claim,
    /// The job has succeeded or was discarded.
    Done,
    /// The handler has committed its transaction.
    Effect,
    /// A unique job exists.
    Unique,
    /// A unique job has yet to start. A holder in another mode could be running or finished.
    Unstarted,
}

impl Purpose {
    /// Returns the name of a key's row. A hash makes it independent of length limits and collations.
    pub(crate) fn name(self, job_type: &str, key: &str) -> String {
        let prefix = match self {
            Purpose::Claim => "claim",
            Purpose::Done => "done",
            Purpose::Effect => "effect",
            Purpose::Unique => "unique",
            Purpose::Unstarted => "unstarted",
        };
        let namespace = Uuid::new_v5(&Uuid::nil(), job_type.as_bytes());
        format!("{prefix}:{}", Uuid::new_v5(&namespace, key.as_bytes()))
    }
}

/// One contender for a key.
#[derive(Debug)]
pub(crate) struct Key {
    pub(crate) name: String,
    pub(crate) lifetime: Duration,
    /// Random value that distinguishes contenders with the same job id.
    token: String,
    job_id: String,
}

/// The holder of a key after [`Key::acquire`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Holder {
    Caller,
    /// Another contender, with its job id.
    Other(Uuid),
}

impl Key {
    pub(crate) fn new(name: String, job_id: Uuid, lifetime: Duration) -> Self {
        Key { name, lifetime, token: Uuid::now_v7().to_string(), job_id: job_id.to_string() }
    }

    /// Takes the key if it is free or expired, and returns its holder.
    pub(crate) async fn acquire<DB: Database>(&self, connection: &mut DB::Connection) -> Result<Holder> {
        // A plain read on MySQL would return the transaction's snapshot.
        let lock = if DB::LOCKS_ROWS { "for update" } else { "" };
        let sql = format!("select token, job_id from queuey_once where name = ? {lock}");
        // Outside a transaction, the holder can release the key between the two statements.
        loop {
            // Under `serializable`, the read would make unrelated keys conflict.
            if self.insert::<DB>(connection).await? > 0 && DB::COUNTS_TAKEN_KEYS {
                return Ok(Holder::Caller);
            }
            let Some(row) = DB::fetch(connection, &sql, &[Text(&self.name)]).await?.pop() else { continue };
            if DB::text(&row, 0)? == self.token {
                return Ok(Holder::Caller);
            }
            return Ok(Holder::Other(job_id::<DB>(&row, 1)?));
        }
    }

    /// Takes the key if it is free or expired, and returns the number of affected rows. Waits for any open
    /// transaction that has written the key.
    pub(crate) async fn insert<DB: Database>(&self, connection: &mut DB::Connection) -> Result<u64> {
        let sql = format!(
            "insert into queuey_once (name, token, job_id, expires_at) values (?, ?, ?, NOW_MS + ?) {}",
            DB::REPLACE_EXPIRED
        );
        let values =
            [Text(&self.name), Text(&self.token), Text(&self.job_id), Integer(millis(self.lifetime))];
        Ok(DB::execute(connection, &sql, &values).await?)
    }

    /// Returns the id of the job that holds the key, if any.
    pub(crate) async fn holder<DB: Database>(&self, connection: &mut DB::Connection) -> Result<Option<Uuid>> {
        let sql = "select job_id from queuey_once where name = ? and expires_at > NOW_MS";
        DB::fetch(connection, sql, &[Text(&self.name)])
            .await?
            .first()
            .map(|row| job_id::<DB>(row, 0))
            .transpose()
    }

    /// Restarts the lifetime. Returns `false` if this contender has lost the key.
    pub(crate) async fn renew<DB: Database>(&self, connection: &mut DB::Connection) -> Result<bool> {
        let sql = "update queuey_once set expires_at = NOW_MS + ? where name = ? and token = ?";
        let values = [Integer(millis(self.lifetime)), Text(&self.name), Text(&self.token)];
        Ok(DB::execute(connection, sql, &values).await? > 0)
    }

    /// Deletes the key if this contender holds it.
    pub(crate) async fn release<DB: Database>(&self, connection: &mut DB::Connection) -> Result<()> {
        let sql = "delete from queuey_once where name = ? and token = ?";
        DB::execute(connection, sql, &[Text(&self.name), Text(&self.token)]).await?;
        Ok(())
    }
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

/// Deletes a key regardless of its holder. Returns `false` if the key was missing.
pub(crate) async fn delete<DB: Database>(connection: &mut DB::Connection, name: &str) -> Result<bool> {
    if DB::LOCKS_GAPS {
        // With a placeholder for a missing key, the delete locks no other keys.
        let sql = "insert into queuey_once (name, token, job_id, expires_at) values (?, '', '', 0) \
            on duplicate key update name = name";
        DB::execute(connection, sql, &[Text(name)]).await?;
        if DB::execute(connection, &format!("{DELETE} and token = ''"), &[Text(name)]).await? > 0 {
            return Ok(false);
        }
    }
    Ok(DB::execute(connection, DELETE, &[Text(name)]).await? > 0)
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

fn job_id<DB: Database>(row: &DB::Row, column: usize) -> Result<Uuid> {
    Ok(Uuid::parse_str(DB::text(row, column)?).map_err(|error| sqlx::Error::Decode(error.into()))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_names_never_change() {
        let names = [Purpose::Claim, Purpose::Done, Purpose::Effect, Purpose::Unique, Purpose::Unstarted]
            .map(|purpose| purpose.name("reindex", "7"));
        assert_eq!(
            names,
            ["claim", "done", "effect", "unique", "unstarted"]
                .map(|prefix| format!("{prefix}:b158162a-995c-59c9-9d2b-03ed9d6ba586"))
        );
    }
}
