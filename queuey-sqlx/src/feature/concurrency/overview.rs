//! The keys as operators see them. Without a scope, they are those of all scopes.

use std::{cmp::Reverse, collections::BTreeMap};

use queuey_core::outbox::{LimitedKey, OutboxSurvey};

use crate::{
    Result,
    database::Transaction,
    table::{
        key_id::KeyId,
        limits,
        outbox::{held, selection::Selection},
        tags,
    },
};

/// Returns the keys that hold the most jobs, and those that have their own limit.
pub(crate) async fn fullest_keys(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    has_held: bool,
) -> Result<Vec<LimitedKey>> {
    if !tags::is_usable(tx).await? {
        return Ok(Vec::new());
    }
    let mut held = BTreeMap::new();
    if has_held {
        let selection = Selection::of_scope(tx, scope).await?;
        held.extend(held::count_by_key(tx, &selection, OutboxSurvey::MAX_KEYS).await?);
    }
    let mut ids = limits::with_own_limit(tx, scope, OutboxSurvey::MAX_KEYS).await?;
    ids.extend(held.keys());
    describe_keys(tx, &ids, &held).await
}

/// Returns the keys with this group and this text.
pub(crate) async fn keys_named(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    group: &str,
    text: &str,
) -> Result<Vec<LimitedKey>> {
    let ids = limits::named(tx, group, text).await?;
    let mut keys = describe_keys(tx, &ids, &BTreeMap::new()).await?;
    keys.retain(|key| key.group == group && key.key == text && scope.is_none_or(|scope| key.scope == scope));
    Ok(keys)
}

async fn describe_keys(
    tx: &mut Transaction<'_>,
    ids: &[KeyId],
    held: &BTreeMap<KeyId, u64>,
) -> Result<Vec<LimitedKey>> {
    let mut names = limits::names(tx, ids).await?;
    let mut keys = Vec::new();
    for (id, mut row) in limits::read(tx, ids).await? {
        let Some(names) = names.remove(&id) else { continue };
        row.expire();
        let mut key = LimitedKey::default();
        key.id = id.to_string();
        key.scope = names.scope;
        key.set = names.set;
        key.group = names.group;
        key.key = names.key;
        key.limit = row.limit();
        key.has_own_limit = row.own_limit.is_some();
        key.running = row.running() as u64;
        key.held = held.get(&id).copied().unwrap_or(0);
        keys.push(key);
    }
    keys.sort_by(|a, b| (Reverse(a.held), &a.group, &a.key).cmp(&(Reverse(b.held), &b.group, &b.key)));
    Ok(keys)
}
