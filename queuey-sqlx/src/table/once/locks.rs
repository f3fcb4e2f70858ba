//! Locks the rows of unique keys for the application's transaction, without waiting.

use std::collections::BTreeSet;

use crate::{
    Result,
    database::{
        Dialect, Transaction,
        bulk::array,
        failure::{Failure, is_deadlock, is_outdated_snapshot},
        values,
    },
    table::once::{glance::Isolation, keys::Holder, names::RowName},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lock {
    /// Keeps the holder from starting, together with other transactions.
    Shared,
    Exclusive,
}

/// Returns the rows that it has locked. Each other row is locked by another transaction, or has lost its holder.
pub(crate) async fn try_lock(
    tx: &mut Transaction<'_>,
    rows: &[(RowName, &Holder)],
    lock: Lock,
    isolation: Isolation,
) -> Result<BTreeSet<RowName>> {
    if tx.dialect == Dialect::MySql {
        return on_mysql(tx, rows, lock).await;
    }
    let mut locked = BTreeSet::new();
    let mut parts = Vec::from_iter((!rows.is_empty()).then_some(rows));
    while let Some(part) = parts.pop() {
        if isolation == Isolation::Lenient {
            locked.extend(on_postgres(tx, part, lock).await?);
            continue;
        }
        tx.begin_savepoint().await?;
        let result = on_postgres(tx, part, lock).await;
        match tx.end_savepoint(result).await {
            Err(error) if is_outdated_snapshot(&error) => {
                // The halves lead to the rows that have changed.
                let (front, back) = part.split_at(part.len() / 2);
                if !front.is_empty() {
                    parts.extend([front, back]);
                }
            }
            result => locked.extend(result?),
        }
    }
    Ok(locked)
}

/// The shared lock allows updates of the row, and passes to its next holder.
async fn on_postgres(
    tx: &mut Transaction<'_>,
    rows: &[(RowName, &Holder)],
    lock: Lock,
) -> Result<Vec<RowName>> {
    let strength = if lock == Lock::Shared { "key share" } else { "update" };
    let sql = format!(
        "select name from queuey_once where (name, token) in (select * from unnest(?::text[], ?::text[])) \
         for {strength} skip locked"
    );
    let names = array(rows.iter().map(|(name, _)| *name));
    tx.query(&sql, &[names, array(rows.iter().map(|(_, holder)| holder.token))]).await
}

/// Skipping a row would lock the gap behind it, whereas an error ends only its statement.
async fn on_mysql(
    tx: &mut Transaction<'_>,
    rows: &[(RowName, &Holder)],
    lock: Lock,
) -> Result<BTreeSet<RowName>> {
    let clause =
        if lock == Lock::Shared { "/*!80000 for share */ /*M! lock in share mode */" } else { "for update" };
    let sql = format!("select 1 from queuey_once where name = ? and token = ? {clause} nowait");
    let mut locked = BTreeSet::new();
    for &(name, holder) in rows {
        match tx.exists(&sql, &values![name, holder.token]).await {
            Err(error) if Failure::of(&error) == Failure::Locked && !is_deadlock(&error) => {}
            exists => locked.extend(exists?.then_some(name)),
        }
    }
    Ok(locked)
}
