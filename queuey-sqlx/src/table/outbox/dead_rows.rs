//! The deleted rows that PostgreSQL keeps for an old snapshot, such as that of a backup.

use std::time::Duration;

use crate::{
    Result,
    database::{Transaction, record},
};

/// Number of dead rows from which reading past them takes longer than the rest of a poll.
pub(crate) const MANY: u64 = 5_000;

/// Number of due rows after which a count ends. The rows of a failing queue may stand before the dead ones.
const MAX_DUE_ROWS: u64 = 5_000;

record! {
    pub(crate) struct DeadRows {
        /// Number of dead rows among the first due rows.
        count: u64,
        now: i64,
    }
}

record! {
    /// A session, a replication slot or a prepared transaction that keeps dead rows from being vacuumed.
    pub(crate) struct Snapshot {
        owner: String,
        /// `None` for a slot, and for a session that this user may not inspect.
        seconds: Option<i64>,
    }
}

impl Snapshot {
    pub(crate) fn age(&self) -> Option<Duration> {
        self.seconds.map(|seconds| Duration::from_secs(seconds.max(0).unsigned_abs()))
    }
}

/// Counts the index entries that a scan reads in vain, and ends the transaction. The count includes the
/// rows that no snapshot needs, unless an earlier scan has passed them.
pub(crate) async fn count(tx: &mut Transaction<'_>) -> Result<DeadRows> {
    let entries = "select pg_stat_get_xact_tuples_returned(to_regclass('queuey_outbox_due')), NOW_MS";
    let first = format!(
        "select 1 from queuey_outbox where due_at <= NOW_MS order by due_at, id limit {MAX_DUE_ROWS}"
    );
    let script = format!("{entries}; select count(*), NOW_MS from ({first}) found; {entries}");
    let rows: Vec<DeadRows> = tx.commit_with(&script).await?;
    let [before, found, after] = &rows[..] else { return Err(sqlx::Error::RowNotFound.into()) };
    Ok(DeadRows { count: after.count.saturating_sub(before.count + found.count), now: after.now })
}

/// Returns the oldest snapshot that concerns this database. Among equals, a writer comes first, because the others only
/// wait for its end.
pub(crate) async fn oldest_snapshot(tx: &mut Transaction<'_>) -> Result<Option<Snapshot>> {
    let sql = "select COLUMNS from ( \
        select format('session %s of user %s (%s)', pid, usename, coalesce(nullif(application_name, ''), 'unnamed')) as owner, \
            extract(epoch from now() - xact_start)::bigint as seconds, \
            greatest(age(backend_xmin), age(backend_xid)) as behind, age(backend_xid) as written \
        from pg_stat_activity where pid <> pg_backend_pid() and usename is not null \
            and (datname = current_database() or datname is null or backend_xid is not null) \
        union all select format('replication slot %s', slot_name), null, age(xmin), null from pg_replication_slots \
        union all select format('prepared transaction %s', gid), extract(epoch from now() - prepared)::bigint, \
            age(transaction), age(transaction) from pg_prepared_xacts \
        ) snapshots where behind > 0 order by behind desc, written desc nulls last, seconds desc limit 1";
    tx.query_optional(sql, &[]).await
}
