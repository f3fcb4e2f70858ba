//! The cancellations that a store's own producer has lately made.
//!
//! A cancellation can't free a unique key that is locked or uncommitted, or whose database is down. The enqueue that
//! follows it therefore asks whether the key's holder is cancelled.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use parking_lot::Mutex;
use queuey_core::store::{Cancellation, SetIdentity};
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::cancellations::may_be_of_tag,
    table::{once::names::RowName, owner::Owner, tags},
};

/// Number of cancellations that are remembered. The workers free the keys of older ones.
const MAX_REMEMBERED: usize = 4_096;

/// Cancellations with their queue sets, the newest first.
#[derive(Clone, Default)]
pub(crate) struct OwnCancellations(Arc<Mutex<VecDeque<(SetIdentity, Cancellation)>>>);

impl OwnCancellations {
    pub(crate) fn add(&self, queues: SetIdentity, cancellations: &[Cancellation]) {
        let mut known = self.0.lock();
        cancellations.iter().for_each(|it| known.push_front((queues, *it)));
        known.truncate(MAX_REMEMBERED.max(cancellations.len()));
    }

    /// Returns `true` if the holder of a locked key of `owner` is cancelled, by its id or by a tag.
    pub(crate) async fn cover(
        &self,
        tx: &mut Transaction<'_>,
        owner: Owner<'_>,
        name: RowName,
        holder: Uuid,
    ) -> Result<bool> {
        let record = owner.set.record();
        let mut keys = vec![(holder, 0)];
        keys.extend(tags::of_holder(tx, name, holder, &self.tags_of(owner)).await?);
        let applies =
            |it: &Cancellation| keys.iter().any(|&(key, since_ms)| key == it.key && since_ms <= it.at_ms);
        Ok(self.0.lock().iter().any(|(queues, it)| applies(it) && queues.covers(owner.queue, &record)))
    }

    /// Returns those of the holders that the cancellations may [cover](Self::cover), with at most one query for their tags.
    pub(crate) async fn may_cover(
        &self,
        tx: &mut Transaction<'_>,
        owner: Owner<'_>,
        holders: &[Uuid],
    ) -> Result<BTreeSet<Uuid>> {
        let mut keys = Vec::from_iter(holders.iter().map(|holder| (*holder, (*holder, 0))));
        if self.0.lock().iter().any(|(_, it)| may_be_of_tag(it)) {
            keys.extend(tags::of_ids(tx, holders).await?);
        }
        let record = owner.set.record();
        let mut latest = BTreeMap::new();
        for (_, it) in self.0.lock().iter().filter(|(queues, _)| queues.covers(owner.queue, &record)) {
            latest.entry(it.key).and_modify(|at_ms| *at_ms = it.at_ms.max(*at_ms)).or_insert(it.at_ms);
        }
        keys.retain(|(_, (key, since_ms))| latest.get(key) >= Some(since_ms));
        Ok(keys.into_iter().map(|(holder, _)| holder).collect())
    }

    /// Returns the keys of the cancellations that may be those of tags of `owner`.
    fn tags_of(&self, owner: Owner<'_>) -> BTreeSet<Uuid> {
        let record = owner.set.record();
        let known = self.0.lock();
        let of_tags =
            known.iter().filter(|(queues, it)| may_be_of_tag(it) && queues.covers(owner.queue, &record));
        of_tags.map(|(_, it)| it.key).collect()
    }
}
