//! The statements on the claims and marks of many jobs.

use std::{collections::HashMap, time::Duration};

use queuey_core::store::sql_millis as millis;
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Dialect, Transaction,
        bulk::{Existing, for_keys, one_of, query_keys},
        columns,
    },
    table::once::{ONCE, keys::Holder, names::RowName},
};

/// A claim or a mark of one delivery.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnRow<'a> {
    pub(crate) name: RowName,
    /// Random value that distinguishes deliveries with the same job id.
    pub(crate) token: Uuid,
    pub(crate) job_id: Uuid,
    pub(crate) lifetime: Duration,
    /// `None` for a claim.
    pub(crate) mark: Option<MarkDetails<'a>>,
}

/// The names that the program declares for a marked job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MarkDetails<'a> {
    pub(crate) scope: &'a str,
    pub(crate) job_type: &'a str,
    pub(crate) queues: &'a str,
    pub(crate) queue_set: &'a str,
}

/// The holders of rows, including those that have expired.
pub(crate) type Holders = HashMap<RowName, Holder>;

/// Inserts the rows that are missing, and returns `true` if all were. It locks no other row on PostgreSQL.
pub(crate) async fn insert_missing(tx: &mut Transaction<'_>, new: &[OwnRow<'_>]) -> Result<bool> {
    Ok(insert(tx, new, Existing::Skip).await? == new.len() as u64)
}

/// Writes rows, regardless of their holders.
pub(crate) async fn overwrite(tx: &mut Transaction<'_>, rows: &[OwnRow<'_>]) -> Result<()> {
    insert(tx, rows, Existing::ReplaceExcept(&[])).await.map(drop)
}

async fn insert(tx: &mut Transaction<'_>, new: &[OwnRow<'_>], existing: Existing) -> Result<u64> {
    if new.is_empty() {
        return Ok(0);
    }
    let rows = Vec::from_iter(new.iter().map(|row| {
        let mark = row.mark.unwrap_or_default();
        columns! {
            name: row.name,
            token: row.token,
            job_id: row.job_id,
            expires_at: row.lifetime,
            scope: mark.scope,
            job_type: mark.job_type,
            queues: mark.queues,
            queue_set: mark.queue_set,
        }
    }));
    ONCE.insert(tx, &rows, existing).await
}

pub(crate) async fn read(tx: &mut Transaction<'_>, names: &[RowName]) -> Result<Holders> {
    select(tx, names, "").await
}

/// Reads and locks those of the rows that no other transaction has locked.
pub(crate) async fn lock_unlocked(tx: &mut Transaction<'_>, names: &[RowName]) -> Result<Holders> {
    select(tx, names, tx.dialect.skip_locked()).await
}

pub(crate) async fn delete_if_expired(tx: &mut Transaction<'_>, names: &[RowName]) -> Result<()> {
    let sql = "delete from queuey_once where expires_at <= NOW_MS and name IN_KEYS";
    tx.script(&for_keys(tx.dialect, sql, names)).await
}

/// Deletes the claims that their deliveries still hold.
pub(crate) async fn release(tx: &mut Transaction<'_>, claims: &[OwnRow<'_>]) -> Result<()> {
    tx.script(&release_script(tx.dialect, claims)).await
}

pub(super) fn release_script(dialect: Dialect, claims: &[OwnRow<'_>]) -> String {
    change_own(dialect, "delete from queuey_once", claims)
}

/// Extends the claims that their deliveries still hold. A wait for a locked row would let the other leases expire.
pub(crate) async fn renew(tx: &mut Transaction<'_>, mut claims: Vec<OwnRow<'_>>) -> Result<()> {
    let unlocked = lock_unlocked(tx, &names_of(&claims)).await?;
    claims.retain(|claim| unlocked.contains_key(&claim.name));
    while let Some(lifetime) = claims.first().map(|claim| claim.lifetime) {
        let alike = Vec::from_iter(claims.extract_if(.., |claim| claim.lifetime == lifetime));
        let statement = format!("update queuey_once set expires_at = NOW_MS + {}", millis(lifetime));
        tx.script(&change_own(tx.dialect, &statement, &alike)).await?;
    }
    Ok(())
}

pub(crate) fn names_of(rows: &[OwnRow<'_>]) -> Vec<RowName> {
    rows.iter().map(|row| row.name).collect()
}

async fn select(tx: &mut Transaction<'_>, names: &[RowName], lock: &str) -> Result<Holders> {
    let hint = tx.dialect.by_primary_key();
    let sql = format!("select name, COLUMNS from queuey_once {hint} where name IN_KEYS {lock}");
    Ok(Holders::from_iter(query_keys(tx, &sql, names).await?))
}

fn change_own(dialect: Dialect, statement: &str, claims: &[OwnRow<'_>]) -> String {
    let mut script = String::new();
    for claims in claims.chunks(dialect.max_changed_rows()) {
        let names = one_of(dialect, &names_of(claims));
        let tokens = one_of(dialect, &Vec::from_iter(claims.iter().map(|claim| claim.token)));
        script += &format!("{statement} where name {names} and token {tokens};");
    }
    script
}
