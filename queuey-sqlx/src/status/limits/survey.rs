//! The keys as operators see them.

use std::{cmp::Reverse, collections::BTreeMap};

use queuey_core::outbox::{LimitedKey, OutboxSurvey};

use super::{READ_COLUMNS, read_row};
use crate::{
    Database, Result,
    db::{Step, Value::Text, transact, write::select_by_key},
    outbox::{
        held::{HELD, KeyId, SPAN},
        rows::{Selection, unsigned},
    },
    status::Statuses,
};

/// Returns the keys that hold the most jobs, and those that have their own limit.
pub(crate) async fn fullest_keys<DB: Database>(
    connection: &mut DB::Connection,
    selection: &Selection,
    has_held: bool,
) -> Result<Vec<LimitedKey>> {
    let (mut values, mut held, limit) = (Vec::new(), BTreeMap::new(), OutboxSurvey::MAX_KEYS);
    let scope = selection.conditions::<DB>(&mut values);
    let sql = format!("select id from queuey_limits where own_limit >= 0{scope} order by id limit {limit}");
    for row in &DB::fetch(connection, &sql, &values).await? {
        held.insert(DB::text(row, 0)?.to_owned(), 0);
    }
    let sql = format!(
        "select due_at - due_at % {SPAN}, count(*) from queuey_outbox where due_at >= {HELD}{scope} \
         group by 1 order by 2 desc limit {limit}"
    );
    for row in &if has_held { DB::fetch(connection, &sql, &values).await? } else { Vec::new() } {
        held.insert(KeyId::of_due_time(DB::integer(row, 0)?).text(), unsigned::<DB>(row, 1)?);
    }
    read_keys::<DB>(connection, held).await
}

impl<DB: Database> Statuses<DB> {
    /// Returns the keys with this group and this text.
    pub(crate) async fn keys_named(&self, names: [&str; 2]) -> Result<Vec<LimitedKey>> {
        let reading = transact!(Step::begin(&self.pool), |connection| {
            let sql = "select id from queuey_limits where name = ? and key_text = ?";
            let rows = DB::fetch(connection, sql, &names.map(Text)).await?;
            let ids = rows.iter().filter_map(|row| Some((DB::text(row, 0).ok()?.to_owned(), 0))).collect();
            read_keys::<DB>(connection, ids).await
        });
        let (mut keys, scope) = (reading.await?, self.scope.as_deref());
        // MySQL may ignore case and trailing spaces.
        keys.retain(|it| [&it.group, &it.key] == names && scope.is_none_or(|scope| it.scope == scope));
        Ok(keys)
    }
}

/// Reads keys by their ids, each of which comes with its number of held jobs.
async fn read_keys<DB: Database>(
    connection: &mut DB::Connection,
    held: BTreeMap<String, u64>,
) -> Result<Vec<LimitedKey>> {
    let (columns, mut keys) = (format!("{READ_COLUMNS}, scope, queue_set, name, key_text"), Vec::new());
    for row in
        &select_by_key::<DB>(connection, ("queuey_limits", "id", &columns), &Vec::from_iter(held.keys()), "")
            .await?
    {
        let Some((id, mut stored)) = read_row::<DB>(row)? else { continue };
        let (mut key, text) = (LimitedKey::default(), |column| DB::text(row, column).map(str::to_owned));
        stored.expire();
        (key.id, key.scope, key.set, key.group, key.key) =
            (id.text(), text(8)?, text(9)?, text(10)?, text(11)?);
        (key.limit, key.has_own_limit) = (stored.limit(), stored.own_limit.is_some());
        (key.running, key.held) = (stored.running() as u64, held.get(&key.id).copied().unwrap_or(0));
        keys.push(key);
    }
    keys.sort_by(|a, b| (Reverse(a.held), &a.group, &a.key).cmp(&(Reverse(b.held), &b.group, &b.key)));
    Ok(keys)
}
