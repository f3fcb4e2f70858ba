//! The rows which say that no further enqueue may rely on the holder of a locked key.

use std::{collections::BTreeMap, time::Duration};

use uuid::Uuid;

use crate::{
    Result,
    database::{Dialect, MAX_ROWS, Transaction},
    table::{
        once::{
            claims,
            claims::OwnRow,
            keys::{Holder, holder_of},
            names::{Purpose, RowName},
            unique_keys::{KeyChange, change_unless_locked},
        },
        time::duration_of,
    },
};

/// Lifetime of the knock of an unstarted job, which knocks again whenever it returns.
const KNOCK_LIFETIME: Duration = Duration::from_secs(300);

/// Records that jobs wait to release their keys. Leaves out the rows that are locked, or that say so already.
///
/// Returns the keys of the ended jobs whose knocks were locked. Such a job must try again, because it doesn't return to knock.
pub(crate) async fn knock(tx: &mut Transaction<'_>, blocked: &[KeyChange]) -> Result<Vec<RowName>> {
    let releases = || blocked.iter().filter(|change| change.effect.ends_key());
    let keys = claims::read(tx, &Vec::from_iter(releases().map(|change| change.name))).await?;
    let mut rows = BTreeMap::new();
    for &KeyChange { name: key, job_id, .. } in releases() {
        let Some(holder) = keys.get(&key).filter(|holder| holder.job_id == job_id) else { continue };
        let lifetime =
            if key.has_purpose(Purpose::Unique) { duration_of(holder.left_ms) } else { KNOCK_LIFETIME };
        let token = holder.token.unwrap_or_default();
        let own_knock = (tx.dialect == Dialect::MySql).then(|| key.own_knock_of(token));
        for name in own_knock.into_iter().chain([key.with_purpose(Purpose::Knock)]) {
            rows.insert(name, (key, OwnRow { name, token, job_id, lifetime, mark: None }));
        }
    }
    let existing = claims::read(tx, &Vec::from_iter(rows.keys().copied())).await?;
    rows.retain(|name, (_, row)| {
        !existing.get(name).is_some_and(|it| it.is_live() && it.token == Some(row.token))
    });
    let unlocked = claims::lock_unlocked(tx, &Vec::from_iter(rows.keys().copied())).await?;
    let locked = rows.extract_if(.., |name, _| existing.contains_key(name) && !unlocked.contains_key(name));
    let unrecorded = locked.map(|(_, (key, _))| key).filter(|key| key.has_purpose(Purpose::Unique)).collect();
    claims::overwrite(tx, &Vec::from_iter(rows.into_values().map(|(_, row)| row))).await?;
    Ok(unrecorded)
}

/// Releases the keys that last until their jobs' end, and whose jobs have knocked.
pub(crate) async fn release_knocked(tx: &mut Transaction<'_>) -> Result<()> {
    if !tx.dialect.locks_rows() {
        return Ok(());
    }
    let sql = format!(
        "select name, job_id from queuey_once knock where name >= 'knock' and name < 'knocl' \
         and token = (select token from queuey_once held where held.name = concat('unique', substr(knock.name, 6))) \
         order by name limit {MAX_ROWS}"
    );
    let knocks: Vec<(RowName, Uuid)> = tx.query(&sql, &[]).await?;
    let release =
        |(knock, job_id): (RowName, Uuid)| KeyChange::release(knock.with_purpose(Purpose::Unique), job_id);
    let releases = knocks.into_iter().map(release).collect();
    change_unless_locked(tx, releases).await.map(drop)
}

/// Returns `true` if a holder has knocked, for a blind transaction. That would lock the key's knock, which may stem from an earlier
/// holder, and so keep this holder from knocking.
pub(crate) async fn has_own_knock(tx: &mut Transaction<'_>, key: RowName, holder: &Holder) -> Result<bool> {
    Ok(holder_of(tx, key.own_knock_of(holder.token.unwrap_or_default())).await?.is_some())
}

/// Reads the knock of a key. A database that locks no rows has none.
pub(crate) async fn read_knock(tx: &mut Transaction<'_>, key: RowName) -> Result<Option<Holder>> {
    if !tx.dialect.locks_rows() {
        return Ok(None);
    }
    Ok(claims::read(tx, &[key.with_purpose(Purpose::Knock)]).await?.into_values().next())
}
