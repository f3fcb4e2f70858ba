//! The table `queuey_once`: rows that have one holder each, and expire. [`names::Purpose`] lists their kinds.

use crate::{
    Result,
    database::{Dialect, Transaction, bulk::Table, values},
};

pub(crate) mod names;
pub(crate) mod keys;
pub(crate) mod claims;
pub(crate) mod effects;
pub(crate) mod claim_script;
pub(crate) mod unique_keys;
pub(crate) mod glance;
pub(crate) mod locks;
pub(crate) mod knocks;
pub(crate) mod held_keys;
pub(crate) mod relays;

const ONCE: Table = Table { name: "queuey_once", primary_key: &["name"], from_now: Some("expires_at") };

/// Number of expired rows that one transaction deletes.
const MAX_DELETED: usize = 1_000;

/// Deletes some expired rows, except those that are locked, and may end the transaction. Returns `true` if more may be left.
pub(crate) async fn delete_expired(tx: &mut Transaction<'_>) -> Result<bool> {
    let expired = format!(
        "select name from queuey_once where expires_at <= NOW_MS order by expires_at limit {MAX_DELETED} {}",
        tx.dialect.skip_locked()
    );
    let deleted = match tx.dialect {
        Dialect::Postgres => {
            let sql = format!("delete from queuey_once where name = any(array({expired})) returning 1");
            tx.commit_with::<()>(&sql).await?.len()
        }
        Dialect::Sqlite => {
            tx.execute(&format!("delete from queuey_once where name in ({expired})"), &[]).await? as usize
        }
        // A single statement would wait for locked rows.
        Dialect::MySql => {
            let names: Vec<String> = tx.query(&expired, &[]).await?;
            for name in &names {
                tx.execute("delete from queuey_once where name = ?", &values![name]).await?;
            }
            names.len()
        }
    };
    Ok(deleted == MAX_DELETED)
}
