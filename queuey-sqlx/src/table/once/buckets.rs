//! The advisory locks with which PostgreSQL tells, without a wait, whether another enqueue is writing a key.
//!
//! An uncommitted row is invisible, and a second insert waits for it. The keys of a table share a fixed number of locks, the
//! *buckets*, because the server has room for only some thousand locks. So a busy bucket may stem from any other key.

use std::collections::BTreeSet;

use crate::{
    Result,
    database::{Dialect, Transaction, bulk::array, series::Condition},
    table::once::names::RowName,
};

/// Programs that disagree on these two values wait for each other. The first is "queu" in ASCII.
const LOCK_CLASS: i32 = 0x7175_6575;
const BUCKETS: u128 = 1_024;

pub(crate) fn exist(tx: &Transaction<'_>) -> bool {
    tx.dialect == Dialect::Postgres
}

/// Locks the buckets of keys until the transaction ends, and returns the keys whose buckets no other transaction has.
/// Returns all keys if the database has no buckets.
pub(crate) async fn try_lock(tx: &mut Transaction<'_>, keys: &[RowName]) -> Result<BTreeSet<RowName>> {
    if !exist(tx) || keys.is_empty() {
        return Ok(keys.iter().copied().collect());
    }
    let sql = format!("select bucket from unnest(?::bigint[]) bucket where {}", lock_of("bucket"));
    let wanted = BTreeSet::from_iter(keys.iter().copied().map(bucket_of));
    let locked = BTreeSet::from_iter(tx.query::<i64>(&sql, &[array(wanted)]).await?);
    Ok(keys.iter().copied().filter(|key| locked.contains(&bucket_of(*key))).collect())
}

/// Returns that try for one key, as the condition of a series. Unless the bucket `is_needed`, the condition also holds if the
/// try fails.
pub(crate) fn condition(key: RowName, is_needed: bool) -> Condition {
    let test = if is_needed { "" } else { " is not null" };
    Condition { sql: lock_of("?::bigint") + test, value: bucket_of(key).into() }
}

/// Returns the try to lock a bucket of the table in the search path. The table in `public` has the class itself, so that it shares its
/// buckets with earlier releases during a deploy.
fn lock_of(bucket: &str) -> String {
    let table = "select case relnamespace::regnamespace::text when 'public' then 0 else oid::integer end \
                 from pg_class where oid = 'queuey_once'::regclass";
    format!("pg_try_advisory_xact_lock({LOCK_CLASS} # ({table}), {bucket}::integer)")
}

fn bucket_of(key: RowName) -> i64 {
    (key.hash().as_u128() % BUCKETS) as i64
}
