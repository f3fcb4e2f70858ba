//! The statements on unique keys that have a holder.

use std::time::Duration;

use queuey_core::store::sql_millis as millis;
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Transaction,
        bulk::{for_keys, query_keys},
        record, values,
    },
    table::{
        once::{
            claims,
            claims::Holders,
            names::{RowName, UNIQUE_NAMES},
        },
        owner::KeyOwner,
    },
};

/// Largest difference between the due times of a key and of its job's row. No relay is publishing a row that is due
/// later than this.
pub(crate) const DUE_MARGIN_MS: i64 = 2_000;

/// A change of a unique key. It applies only while its job holds the key, so a late duplicate or a replay leaves the key of a
/// newer job alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyChange {
    pub(crate) name: RowName,
    pub(crate) job_id: Uuid,
    pub(crate) effect: KeyEffect,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyEffect {
    Release,
    /// The start of a job with this delay releases the key, and takes over its siblings.
    Merge(Duration),
    /// The key stays as it is, once no other transaction has its lock.
    Await,
    /// The key lasts at least for this time from now on.
    Keep(Duration),
}

/// The result of a try to lock the keys of many changes. A change whose job holds no key is in neither list.
#[derive(Default)]
pub(crate) struct KeyLocks {
    pub(crate) own: Vec<KeyChange>,
    /// The changes whose keys another transaction has locked.
    pub(crate) blocked: Vec<KeyChange>,
}

record! {
    pub(crate) struct KeyTimes {
        now: i64 = "NOW_MS",
        expires_at: i64,
        due_at: Option<i64>,
        /// The upper bound of a debounce.
        latest_at: Option<i64>,
    }
}

record! {
    /// A key that the end of its job would release.
    pub(crate) struct Releasable {
        name: RowName,
        job_id: Uuid,
        scope: String,
        owner: KeyOwner = "queues, queue_set",
    }
}

record! {
    pub(crate) struct DueTime {
        job_id: Uuid,
        due_at: i64,
        /// Negative once the job is due.
        left_ms: i64 = "due_at - NOW_MS",
    }
}

impl KeyEffect {
    /// Returns `true` if the job wants to give up its key.
    pub(crate) fn ends_key(self) -> bool {
        !matches!(self, KeyEffect::Keep(_))
    }
}

impl KeyChange {
    pub(crate) fn release(name: RowName, job_id: Uuid) -> Self {
        KeyChange { name, job_id, effect: KeyEffect::Release }
    }

    /// Splits the change of a start whose key is locked: one part waits for the lock, and the other goes with the next try.
    pub(crate) fn split_at_lock(self) -> (Self, Option<Self>) {
        match self.effect {
            KeyEffect::Merge(_) => (KeyChange { effect: KeyEffect::Await, ..self }, Some(self)),
            _ => (self, None),
        }
    }

    /// Applies the change, and waits for any open transaction that has locked the key.
    pub(crate) async fn apply(self, tx: &mut Transaction<'_>) -> Result<()> {
        let own = "name = ? and job_id = ?";
        let KeyChange { name, job_id, effect } = self;
        match effect {
            KeyEffect::Release | KeyEffect::Merge(_) => {
                tx.execute(&format!("delete from queuey_once where {own}"), &values![name, job_id]).await?;
            }
            KeyEffect::Await => {
                let sql = format!("select 1 from queuey_once where {own} {}", tx.dialect.for_update());
                tx.exists(&sql, &values![name, job_id]).await?;
            }
            KeyEffect::Keep(lifetime) => {
                let sql = format!(
                    "update queuey_once set expires_at = NOW_MS + ? where {own} and expires_at < NOW_MS + ?"
                );
                tx.execute(&sql, &values![lifetime, name, job_id, lifetime]).await?;
            }
        }
        Ok(())
    }

    fn applies_to(&self, holders: &Holders) -> bool {
        holders.get(&self.name).is_some_and(|holder| holder.job_id == self.job_id)
    }
}

impl KeyLocks {
    /// Locks the keys that the jobs hold, without waiting.
    pub(crate) async fn take(tx: &mut Transaction<'_>, mut changes: Vec<KeyChange>) -> Result<Self> {
        let locked = claims::lock_unlocked(tx, &changed_names(&changes)).await?;
        let own = Vec::from_iter(changes.extract_if(.., |change| change.applies_to(&locked)));
        changes.retain(|change| !locked.contains_key(&change.name));
        let skipped = claims::read(tx, &changed_names(&changes)).await?;
        changes.retain(|change| change.applies_to(&skipped));
        Ok(KeyLocks { own, blocked: changes })
    }

    pub(crate) fn blocks(&self, change: Option<KeyChange>) -> bool {
        change.is_some_and(|change| self.blocked.contains(&change))
    }

    /// Applies the changes of the own keys.
    pub(crate) async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut released = Vec::new();
        let mut script = String::new();
        for KeyChange { name, effect, .. } in &self.own {
            match effect {
                KeyEffect::Release | KeyEffect::Merge(_) => released.push(*name),
                KeyEffect::Await => {}
                KeyEffect::Keep(lifetime) => {
                    let ms = millis(*lifetime);
                    script += &format!(
                        "update queuey_once set expires_at = NOW_MS + {ms} where name = '{name}' and expires_at < NOW_MS + {ms};"
                    );
                }
            }
        }
        script += &for_keys(tx.dialect, "delete from queuey_once where name IN_KEYS", &released);
        tx.script(&script).await
    }
}

/// Applies the changes whose keys no other transaction has locked.
pub(crate) async fn change_unless_locked(
    tx: &mut Transaction<'_>,
    changes: Vec<KeyChange>,
) -> Result<KeyLocks> {
    tx.prepare_to_write().await?;
    let locks = KeyLocks::take(tx, changes).await?;
    locks.apply(tx).await?;
    Ok(locks)
}

/// Lets a locked key expire. The row stays, and with it the locks of those that share the key.
pub(crate) async fn vacate(tx: &mut Transaction<'_>, name: RowName) -> Result<()> {
    tx.execute("update queuey_once set expires_at = 0 where name = ?", &values![name]).await.map(drop)
}

/// Locks a key that exists, and returns its times.
pub(crate) async fn lock_times(tx: &mut Transaction<'_>, name: RowName) -> Result<KeyTimes> {
    let sql = format!("select COLUMNS from queuey_once where name = ? {}", tx.dialect.for_no_key_update());
    tx.query_one(&sql, &values![name]).await
}

/// Returns `true` if the transaction's snapshot has this holder.
pub(crate) async fn is_visible(tx: &mut Transaction<'_>, name: RowName, holder: Uuid) -> Result<bool> {
    tx.exists("select 1 from queuey_once where name = ? and job_id = ?", &values![name, holder]).await
}

/// Makes the holder of a debounced key due after `quiet`, but no later than its upper bound. A key that `lapses` with its
/// job follows the due time, unless the job may have left the outbox.
pub(crate) async fn postpone(
    tx: &mut Transaction<'_>,
    name: RowName,
    quiet: Duration,
    lapses: bool,
) -> Result<()> {
    let due = "case when NOW_MS + ? < latest_at then NOW_MS + ? else latest_at end";
    let values = values![quiet, quiet, name];
    if lapses {
        let sql = format!(
            "update queuey_once set expires_at = expires_at - due_at + {due} \
             where name = ? and due_at < latest_at and due_at > NOW_MS"
        );
        tx.execute(&sql, &values).await?;
    }
    let sql = format!("update queuey_once set due_at = {due} where name = ? and due_at < latest_at");
    tx.execute(&sql, &values).await.map(drop)
}

/// Makes the holder of a locked key due, if the key has its due time.
pub(crate) async fn hasten(tx: &mut Transaction<'_>, name: RowName) -> Result<()> {
    let sql = "update queuey_once set due_at = NOW_MS where name = ? and due_at > NOW_MS";
    tx.execute(sql, &values![name]).await.map(drop)
}

/// Returns the holders of these debounced keys with their due times. An enqueue must have locked the keys.
pub(crate) async fn due_times(tx: &mut Transaction<'_>, names: &[RowName]) -> Result<Vec<DueTime>> {
    let lock = tx.read_lock().await?;
    let sql = format!("select COLUMNS from queuey_once where name IN_KEYS and due_at is not null {lock}");
    query_keys(tx, &sql, names).await
}

/// Returns the keys that these jobs would release. Finds no key without details.
pub(crate) async fn held_by(tx: &mut Transaction<'_>, job_ids: &[Uuid]) -> Result<Vec<Releasable>> {
    let sql = format!(
        "select COLUMNS from queuey_once where {UNIQUE_NAMES} and job_id IN_KEYS \
         and key_mode in ('until_started', 'until_ended')"
    );
    query_keys(tx, &sql, job_ids).await
}

fn changed_names(changes: &[KeyChange]) -> Vec<RowName> {
    changes.iter().map(|change| change.name).collect()
}
