//! Finds the shards of an ordered queue.

use std::collections::BTreeSet;

use queuey_core::{
    Error, QueueConfig, Result,
    control::Problem,
    control::WorkerReport,
    operate::{Level, Operate},
};
use queuey_syntax::auxiliary::Auxiliary;

use crate::broker::management::QueueSeen;

/// A shard that exists on the broker.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Shard {
    /// Name of the shard, such as `ledger.s8.0`.
    pub name: String,
    /// The setting `shards` that the shard belongs to.
    pub count: u16,
    /// Its ready jobs and consumers.
    pub level: Level,
}

impl Shard {
    /// Describes the jobs of a former shard, or returns `None` if the shard is empty or has a consumer.
    pub(crate) fn describe_stranded(&self) -> Option<Problem> {
        let Shard { count, level, .. } = self;
        (level.ready > 0 && level.consumers == 0).then(|| {
            let ready = level.ready;
            Problem::from(format!("{ready} ready and no consumer"))
                .advise(format!("run workers with `drains_shards = {count}`"))
        })
    }
}

/// Returns the existing shards of `queue`, including those of former counts. `named` has the shards that the
/// caller knows of, as from [`find_shards`]. The others come from the broker's record, which needs only AMQP.
///
/// # Errors
///
/// A missing permission on a shard, or a connection error.
pub async fn existing_shards(
    backend: &(impl Operate + ?Sized),
    queue: &str,
    mut named: BTreeSet<String>,
) -> Result<Vec<Shard>> {
    named.extend(recorded_shards(backend, queue).await?);
    read_shards(backend, named).await
}

/// Returns the names of the shards for each count that `queue` was declared with. Some may be deleted by now.
///
/// # Errors
///
/// A connection error.
pub async fn recorded_shards(backend: &(impl Operate + ?Sized), queue: &str) -> Result<BTreeSet<String>> {
    let counts = recorded_counts(backend, queue).await?;
    Ok(counts.into_iter().flat_map(|count| QueueConfig::new(queue).shards(count).shard_names()).collect())
}

pub(crate) async fn recorded_counts(backend: &(impl Operate + ?Sized), queue: &str) -> Result<Vec<u16>> {
    backend.shard_transport().shard_counts(queue).await
}

/// Returns the existing shards of `queue`: from `listed` if the management API works, otherwise from the record.
pub(crate) async fn listed_or_recorded(
    backend: &(impl Operate + ?Sized),
    queue: &str,
    listed: Option<&[QueueSeen]>,
) -> Result<Vec<Shard>> {
    match listed {
        Some(listed) => read_shards(backend, find_shards(queue, &[], listed, &[])).await,
        None => existing_shards(backend, queue, BTreeSet::new()).await,
    }
}

/// Reads the level of each shard, and skips the missing shards.
pub(crate) async fn read_shards(
    backend: &(impl Operate + ?Sized),
    names: BTreeSet<String>,
) -> Result<Vec<Shard>> {
    let mut shards = Vec::new();
    for name in names {
        let Some(count) = count_in_name(&name) else { continue };
        match backend.level(&name).await {
            Err(Error::NoQueue(_)) => {}
            level => shards.push(Shard { level: level?, count, name }),
        }
    }
    Ok(shards)
}

/// Returns 8 for `ledger.s8.0`, and `None` for a name that has another form.
pub(crate) fn count_in_name(shard: &str) -> Option<u16> {
    if let (_, Auxiliary::Shard(count, _)) = Auxiliary::parse(shard)? { Some(count) } else { None }
}

/// Returns the number of ready jobs in all `shards`.
pub fn total_ready(shards: &[Shard]) -> u64 {
    shards.iter().map(|shard| shard.level.ready).sum()
}

/// Returns the shards of `queue` that the queue definitions, the management API or the workers know of.
pub fn find_shards(
    queue: &str,
    known: &[QueueConfig],
    listed: &[QueueSeen],
    workers: &[WorkerReport],
) -> BTreeSet<String> {
    let defined = known
        .iter()
        .filter(|known| known.name == queue)
        .flat_map(|known| [known.shards, known.drains_shards]);
    let reported = workers.iter().map(|worker| worker.queues.get(queue)?.shards);
    let named = defined
        .chain(reported)
        .flatten()
        .flat_map(|count| QueueConfig::new(queue).shards(count).shard_names());
    let listed = listed.iter().filter(|seen| seen.shard_owner() == Some(queue));
    named.chain(listed.map(|seen| seen.name.clone())).collect()
}
