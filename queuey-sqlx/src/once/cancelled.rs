//! The cancellations that a store's own producer has lately made.
//!
//! A cancellation can't free a unique key that is locked or uncommitted, or whose database is down. The enqueue that
//! follows it therefore asks whether the key's holder is cancelled.

use std::{collections::VecDeque, sync::Arc};

use parking_lot::Mutex;
use queuey_core::store::{Cancellation, QueueNames};
use uuid::Uuid;

use super::keys::job_id;
use crate::{
    Database, Result,
    db::{Table, Value::Text, migration::is_migrated},
    status::tags::Mark,
};

/// Number of cancellations that are remembered. The workers free the keys of older ones.
const MAX_REMEMBERED: usize = 4_096;

/// Cancellations with their queue sets, the newest first.
#[derive(Clone, Default)]
pub(crate) struct OwnCancellations(Arc<Mutex<VecDeque<(QueueNames, Cancellation)>>>);

impl OwnCancellations {
    pub(crate) fn add(&self, queues: QueueNames, cancellations: &[Cancellation]) {
        let mut known = self.0.lock();
        cancellations.iter().for_each(|it| known.push_front((queues, *it)));
        known.truncate(MAX_REMEMBERED.max(cancellations.len()));
    }

    /// Returns `true` if the holder of a locked key of `queue` is cancelled, by its id or by a tag.
    pub(crate) async fn cover<DB: Database>(
        &self,
        connection: &mut DB::Connection,
        queue: &str,
        (name, holder): (&str, Uuid),
    ) -> Result<bool> {
        let mut keys = vec![(holder, 0)];
        if self.0.lock().iter().any(|(_, it)| may_be_of_tag(it)) {
            keys.extend(tags_of_holder::<DB>(connection, name, holder).await?);
        }
        let applies =
            |it: &Cancellation| keys.iter().any(|&(key, since_ms)| key == it.key && since_ms <= it.at_ms);
        Ok(self.0.lock().iter().any(|(queues, it)| applies(it) && queues.covers(queue)))
    }
}

pub(super) fn may_be_of_tag(cancellation: &Cancellation) -> bool {
    cancellation.key.get_version_num() == 5
}

/// Returns the keys of a holder's tags, each with the time of its enqueue. Omits those of earlier copies.
async fn tags_of_holder<DB: Database>(
    connection: &mut DB::Connection,
    name: &str,
    holder: Uuid,
) -> Result<Vec<(Uuid, u64)>> {
    if !is_migrated::<DB>(connection, Table::Tags).await? {
        return Ok(Vec::new());
    }
    // Only a locking read sees past a snapshot of MySQL, but it also locks the neighbours.
    let (sql, id) = ("select 1 from queuey_once where name = ? and job_id = ?", holder.to_string());
    let is_unseen = DB::LOCKS_ROWS && DB::fetch(connection, sql, &[Text(name), Text(&id)]).await?.is_empty();
    let sql = format!(
        "select tag, tagged_at from queuey_tags where tagged = ? {}",
        if is_unseen { "for update" } else { "" }
    );
    let rows = DB::fetch(connection, &sql, &[Text(&id)]).await?;
    let mut tags = rows
        .iter()
        .map(|row| Ok((job_id::<DB>(row, 0)?, DB::integer(row, 1)?.unsigned_abs())))
        .collect::<Result<Vec<_>>>()?;
    let newest = tags.iter().find(|it| it.0 == Mark::Key(name).tag(holder)).map_or(0, |it| it.1);
    tags.retain(|it| it.1 >= newest);
    Ok(tags)
}
