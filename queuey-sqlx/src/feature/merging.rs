//! Lets a job that starts take over its siblings, if it was delayed or its enqueue was blind to them.
//!
//! A sibling that the start can lock is committed, and no open transaction relies on it. So the run follows each commit that did.

use std::{collections::BTreeMap, time::Duration};

use queuey_core::store::sql_millis as millis;
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::status::DEFAULT_RETENTION,
    table::{
        once::{
            claims,
            claims::OwnRow,
            glance,
            glance::{Glance, Reach, SeenKey},
            keys::Holder,
            names::{Purpose, RowName},
            unique_keys::{DUE_MARGIN_MS, KeyChange, KeyEffect, KeyLocks},
        },
        time::duration_of,
    },
};

/// The siblings of the merging jobs that one transaction may start.
#[derive(Default)]
pub(crate) struct Merges {
    seen: Glance,
}

impl Merges {
    /// Does what [`KeyLocks::take`] does. Siblings fall due together, so it lets only one of them start at a time.
    pub(crate) async fn lock(tx: &mut Transaction<'_>, changes: Vec<KeyChange>) -> Result<(KeyLocks, Self)> {
        let mut merging =
            Vec::from_iter(changes.iter().filter(|it| matches!(it.effect, KeyEffect::Merge(_))));
        // Most jobs of a blind enqueue have been taken over already. Each would read all further siblings in a backlog.
        let is_of_blind = |change: &KeyChange| change.effect == KeyEffect::Merge(Duration::ZERO);
        let names = Vec::from_iter(changes.iter().filter(|it| is_of_blind(it)).map(|it| it.name));
        let own_rows = claims::read(tx, &names).await?;
        merging.retain(|change| !is_of_blind(change) || own_rows.contains_key(&change.name));
        let mut merges = Merges::default();
        if !merging.is_empty() {
            let spans = Vec::from_iter(merging.iter().map(|change| change.name.siblings()));
            merges.seen = glance::read(tx, &spans, Reach::Always).await?;
            // The glance has a limit.
            for (name, holder) in own_rows.into_iter().filter(|(_, holder)| holder.is_live()) {
                merges.seen.rows.insert(name, SeenKey { holder, is_knocked: false });
            }
            let with_siblings = merging.into_iter().filter(|change| !merges.siblings_of(change).is_empty());
            take_turns(tx, with_siblings.collect()).await?;
        }
        let mut locks = KeyLocks::take(tx, changes).await?;
        let mut firsts = BTreeMap::new();
        let is_behind_sibling = |change: &mut KeyChange| {
            matches!(change.effect, KeyEffect::Merge(_))
                && *firsts.entry(turn_of(change.name)).or_insert(change.name) != change.name
        };
        locks.blocked.extend(locks.own.extract_if(.., is_behind_sibling));
        Ok((locks, merges))
    }

    /// Replaces the siblings of the jobs that really start, and adds the releases of their rows to `locks`.
    pub(crate) async fn take_over(
        &self,
        tx: &mut Transaction<'_>,
        locks: &mut KeyLocks,
        mut started: Vec<KeyChange>,
    ) -> Result<()> {
        // Only a job that still has its row takes over, so no two jobs replace each other.
        started.retain(|change| locks.own.contains(change));
        let mut names = Vec::from_iter(started.iter().flat_map(|change| self.siblings_of(change)));
        names.retain(|name| locks.own.iter().all(|own| own.name != *name));
        let mut unlocked = claims::lock_unlocked(tx, &names).await?;
        let mut replacements = Vec::new();
        for change in &started {
            for name in self.siblings_of(change) {
                let Some(sibling) = unlocked.remove(&name) else { continue };
                if self.seen.holder(name).is_some_and(|seen| seen.token == sibling.token) {
                    locks.own.push(KeyChange::release(name, sibling.job_id));
                    replacements.push(OwnRow {
                        name: name.replacement_of(sibling.job_id),
                        token: Uuid::now_v7(),
                        job_id: change.job_id,
                        lifetime: duration_of(sibling.left_ms) + DEFAULT_RETENTION,
                        mark: None,
                    });
                }
            }
        }
        claims::overwrite(tx, &replacements).await
    }

    /// Returns the siblings that a start may take over.
    fn siblings_of(&self, change: &KeyChange) -> Vec<RowName> {
        let (KeyEffect::Merge(delay), Some(own)) = (change.effect, self.seen.holder(change.name)) else {
            return Vec::new();
        };
        let rows = self.seen.within(vec![change.name.siblings()]);
        let served = rows.filter(|(name, seen)| *name != change.name && serves(own, delay, &seen.holder));
        served.map(|(name, _)| name).collect()
    }
}

/// Returns `true` if the run of a job with this delay does the work of its sibling. A sibling without a due time stays.
fn serves(job: &Holder, delay: Duration, sibling: &Holder) -> bool {
    // An earlier sibling that is due later was passed over on purpose. Generated ids sort by their age.
    let latest_ms =
        if sibling.job_id > job.job_id { millis(delay).max(DUE_MARGIN_MS) } else { DUE_MARGIN_MS };
    sibling.is_shareable()
        && sibling.owner.queues == job.owner.queues
        && sibling.due_in_ms.is_some_and(|ms| ms <= latest_ms)
}

/// Waits for the other transactions that start siblings of these jobs. No application locks those rows.
async fn take_turns(tx: &mut Transaction<'_>, starts: Vec<&KeyChange>) -> Result<()> {
    let turn = |start: &KeyChange| {
        let name = turn_of(start.name);
        (
            name,
            OwnRow { name, token: Uuid::nil(), job_id: start.job_id, lifetime: Duration::ZERO, mark: None },
        )
    };
    let turns = BTreeMap::from_iter(starts.into_iter().map(turn));
    claims::overwrite(tx, &Vec::from_iter(turns.into_values())).await
}

fn turn_of(key: RowName) -> RowName {
    key.siblings().start().with_purpose(Purpose::Turn)
}
