//! The keys as operators see them. Without a scope, they are those of all scopes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use queuey_core::{
    outbox::{Blocker, KeyPause, LimitedKey, OutboxSurvey},
    status::JobState,
};
use uuid::Uuid;

use crate::{
    Result,
    database::{Transaction, records::Json},
    table::{
        jobs,
        key_id::{KeyId, LineAddress},
        limits,
        limits::key_row::Stage,
        outbox::{held, selection::Selection},
        tags,
        time::unsigned,
    },
};

const MAX_BLOCKERS: usize = 5;

/// Returns the keys that hold the most jobs, and those that have their own limit or a pause.
pub(crate) async fn fullest_keys(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    has_held: bool,
) -> Result<Vec<LimitedKey>> {
    let mut held = BTreeMap::new();
    if has_held {
        let selection = Selection::of_scope(scope);
        held.extend(held::count_by_key(tx, &selection, OutboxSurvey::MAX_KEYS).await?);
    }
    let mut ids = limits::with_own_limit_or_pause(tx, scope, OutboxSurvey::MAX_KEYS).await?;
    ids.extend(held.keys());
    describe_keys(tx, &ids, &held).await
}

/// Returns the keys with this text, in one group or in all.
pub(crate) async fn keys_named(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    group: Option<&str>,
    text: &str,
) -> Result<Vec<LimitedKey>> {
    let ids = limits::named(tx, group, text).await?;
    let mut held = BTreeMap::new();
    for &id in &ids {
        held.insert(id, held::count_of_key(tx, id).await?);
    }
    let mut keys = describe_keys(tx, &ids, &held).await?;
    keys.retain(|key| {
        key.key == text
            && group.is_none_or(|group| key.group == group)
            && scope.is_none_or(|scope| key.scope == scope)
    });
    add_waits(tx, &mut keys).await?;
    Ok(keys)
}

/// Returns the key of a job with a concurrency.
pub(crate) async fn key_of_job(tx: &mut Transaction<'_>, id: Uuid) -> Result<Option<LimitedKey>> {
    let mut rows = tags::spare_rows(tx, id).await?;
    rows.push(id);
    let ids = Vec::from_iter(jobs::read(tx, &rows).await?.iter().filter_map(|row| row.limit));
    let mut keys = describe_keys(tx, &ids, &BTreeMap::new()).await?;
    add_waits(tx, &mut keys).await?;
    Ok(keys.pop())
}

/// Adds how long the held jobs of each key have waited, and for which jobs. A place outlasts its lease until a sweep visits the
/// key. Its job counts as interrupted if its status agrees. The status alone can lapse while a transaction locks it.
pub(crate) async fn add_waits(tx: &mut Transaction<'_>, keys: &mut [LimitedKey]) -> Result<()> {
    let mut keys = BTreeMap::from_iter(keys.iter_mut().filter_map(|key| Some((KeyId::parse(&key.id)?, key))));
    let mut lines = BTreeMap::new();
    let mut places = Vec::new();
    let mut lapsed = BTreeSet::new();
    for (key, mut row) in limits::read(tx, &Vec::from_iter(keys.keys().copied())).await? {
        lapsed.extend(row.places.iter().filter(|(_, place)| place.until <= row.now).map(|(run, _)| *run));
        row.expire();
        let used = (0..row.lines.len()).filter(|position| row.lines[*position].is_some());
        lines.extend(used.map(|position| (LineAddress { key, position }, 1)));
        let taken = row.places.into_keys().filter(|(_, stage)| *stage != Stage::Late);
        places.extend(taken.map(|(id, stage)| (key, id, stage)));
    }
    for head in held::heads(tx, &lines).await? {
        keys.entry(head.line.key)
            .and_modify(|key| key.waited = key.waited.max(head.job.map(|job| job.age())));
    }
    let runs = places.iter().filter(|(.., stage)| *stage != Stage::Reserved).map(|(_, id, _)| *id);
    let runs = jobs::read_well_formed(tx, &Vec::from_iter(runs)).await?;
    let runs = BTreeMap::from_iter(runs.iter().map(|row| (row.id, row)));
    for (key, id, stage) in places {
        let Some(key) = keys.get_mut(&key) else { continue };
        let run = runs.get(&id).filter(|_| stage != Stage::Reserved);
        let mut blocker = Blocker::default();
        blocker.id = id;
        blocker.started_at_ms = run.and_then(|row| row.started_at).map(unsigned);
        blocker.is_interrupted = lapsed.contains(&(id, stage))
            && run.is_some_and(|row| row.visible_state(i64::MAX) == JobState::Interrupted);
        if blocker.is_interrupted {
            key.running = key.running.saturating_sub(1);
            key.interrupted += 1;
        }
        if key.blockers.len() < MAX_BLOCKERS {
            key.blockers.push(blocker);
        } else {
            key.more_blockers += 1;
        }
    }
    Ok(())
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
        let reason = names.pause_reason.and_then(|Json(reason)| serde_json::from_str(&reason).ok());
        key.pause = row
            .is_paused()
            .then(|| KeyPause { until_ms: unsigned(row.paused_until), reason: reason.unwrap_or_default() });
        keys.push(key);
    }
    keys.sort_by(|a, b| (Reverse(a.held), &a.group, &a.key).cmp(&(Reverse(b.held), &b.group, &b.key)));
    Ok(keys)
}
