//! The transactions on keys that no worker's job causes: those of relays, of sweeps and of operators.

use std::collections::BTreeSet;

use queuey_core::{Concurrency, outbox::QueueRows, store::sql_millis as millis};
use uuid::Uuid;

use super::Keys;
use crate::{
    Database, Error, Result,
    db::{
        LockWait, MAX_ROWS, Step, TIMEOUT,
        Value::Text,
        transact, within,
        write::{Write, repeat_while_locked},
    },
    outbox::held::{self, KeyId},
    status::{Statuses, identity::Limited, sql},
};

/// A due row of the outbox whose job needs a place.
pub(crate) struct Applicant {
    pub(crate) row: i64,
    pub(crate) job_id: Uuid,
    pub(crate) key: Limited,
    pub(crate) due_at: i64,
    /// The row's [rank](held::rank) if it is held.
    pub(crate) rank: i64,
}

impl<DB: Database> Statuses<DB> {
    /// Admits or holds each row, unless another relay has taken it. Returns the number of held rows.
    pub(crate) async fn admit(&self, applicants: &[Applicant], wait: LockWait) -> Result<usize> {
        let admitting = || {
            transact!(Write::begin(&self.pool, wait, None), |connection| {
                let ids = Vec::from_iter(applicants.iter().map(|it| it.row));
                let locked = BTreeSet::from_iter(held::lock_unadmitted::<DB>(connection, &ids).await?);
                let applicants = Vec::from_iter(applicants.iter().filter(|it| locked.contains(&it.row)));
                let needed = Vec::from_iter(applicants.iter().map(|it| &it.key));
                let mut keys = Keys::lock::<DB>(connection, &needed, BTreeSet::new()).await?;
                let rows = Vec::from_iter(applicants.iter().filter_map(|it| {
                    let (id, line, key) = (it.key.id, it.key.line, keys.rows.get_mut(&it.key.id)?);
                    Some((
                        it.row,
                        if key.admit(it.job_id, line) {
                            it.due_at
                        } else {
                            id.due_time(key.hold(line), it.rank)
                        },
                    ))
                }));
                held::set_due::<DB>(connection, &rows).await?;
                keys.finish::<DB>(connection, false).await?;
                Ok(rows.iter().filter(|(_, due_at)| *due_at >= held::HELD).count())
            })
        };
        repeat_while_locked::<DB, _, _>(wait, admitting).await
    }

    /// Sets or removes the own limit of a key. Returns `false` if the key has no row, and `new` gives it none.
    pub(crate) async fn set_limit(
        &self,
        id: KeyId,
        new: Option<&Limited>,
        limit: Option<u32>,
    ) -> Result<bool> {
        if limit > Some(Concurrency::MAX) {
            return Err(Error::ConcurrencyTooLarge);
        }
        let setting = || {
            transact!(Write::begin(&self.pool, LockWait::Full, None), |connection| {
                if !self.version.is_migrated::<DB>(connection).await? {
                    return Err(Error::NoTagTable);
                }
                let mut keys = Keys::lock::<DB>(connection, new.as_slice(), [id].into()).await?;
                let Some(key) = keys.rows.get_mut(&id) else { return Ok(false) };
                (key.own_limit, key.job_limit) = (limit, new.map_or(key.job_limit, |it| it.limit.limit));
                keys.finish::<DB>(connection, false).await.map(|_| true)
            })
        };
        repeat_while_locked::<DB, _, _>(LockWait::Full, setting).await
    }

    /// Refills the keys whose places have expired, and deletes idle keys. Returns `true` if more may be due.
    pub(crate) async fn check_keys(&self) -> Result<bool> {
        let sql = format!(
            "select id from queuey_limits where check_at <= NOW_MS order by check_at limit {MAX_ROWS}"
        );
        let rows = sql::read(&self.pool, &sql, &[]).await?;
        let due = BTreeSet::from_iter(rows.iter().filter_map(|row| KeyId::parse(DB::text(row, 0).ok()?)));
        if due.is_empty() {
            return Ok(false);
        }
        let checking = transact!(Write::begin(&self.pool, LockWait::Full, None), |connection| {
            let mut keys = Keys::default();
            keys.read::<DB>(connection, &due, "for update skip locked").await?;
            let is_full = keys.rows.len() > MAX_ROWS / 2;
            let idle = Vec::from_iter(
                keys.rows.iter().filter(|(_, key)| key.is_idle()).map(|(id, _)| format!("'{}'", id.text())),
            );
            let delete =
                |ids: &[String]| format!("delete from queuey_limits where id in ({});", ids.join(","));
            if !idle.is_empty() {
                DB::script(
                    connection,
                    &String::from_iter(idle.chunks(DB::MAX_IDS_PER_STATEMENT).map(delete)),
                )
                .await?;
            }
            keys.rows.retain(|_, key| !key.is_idle());
            Ok(keys.finish::<DB>(connection, true).await? > 0 || is_full)
        });
        within(TIMEOUT, checking).await
    }

    /// Returns `true` if a job with a concurrency is among the oldest rows of the outbox, and is late.
    pub(crate) async fn has_late_releases(&self, scope: &str) -> Result<bool> {
        let sql = format!(
            "select id from (select id, scope, substr(envelope, 1, 200) head from {} where due_at <= NOW_MS - {} \
             order by due_at limit {MAX_ROWS}) oldest where scope = ? and head like '%tracked:limited:%' limit 1",
            DB::OUTBOX_BY_DUE,
            millis(QueueRows::LATE_AFTER)
        );
        let reading =
            transact!(Step::of_relay(&self.pool), |it| Ok(DB::fetch(it, &sql, &[Text(scope)]).await?));
        Ok(!within(TIMEOUT, reading).await?.is_empty())
    }

    /// Frees the reservations of jobs that stay in the outbox after all.
    pub(crate) async fn withdraw(&self, jobs: &[(KeyId, Uuid)]) -> Result<()> {
        let withdrawing = transact!(Write::begin(&self.pool, LockWait::Brief, None), |connection| {
            let mut keys =
                Keys::lock::<DB>(connection, &[], jobs.iter().map(|(id, _)| *id).collect()).await?;
            for (id, job_id) in jobs {
                keys.rows.entry(*id).and_modify(|key| key.unreserve(*job_id));
            }
            keys.finish::<DB>(connection, false).await.map(drop)
        });
        within(TIMEOUT, withdrawing).await
    }
}
