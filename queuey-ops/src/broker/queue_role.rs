//! Groups the queues of a virtual host by the policies that harm them.

use std::collections::{BTreeSet, HashSet};

use queuey_core::backend::shard_owner;
use queuey_syntax::auxiliary::Auxiliary::{self, *};

/// Returns the owner of a hold queue or a delay level, and `None` for other names.
pub(crate) fn delay_queue_owner(name: &str) -> Option<&str> {
    Auxiliary::parse(name).filter(|(_, kind)| kind.has_delayed_jobs()).map(|(owner, _)| owner)
}

/// Queue names grouped by role.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct QueuesByRole {
    /// Work queues, recognized by having a dead-letter queue.
    pub(crate) work: Vec<String>,
    /// Existing delay queues, and those in `future`.
    pub(crate) hold: Vec<String>,
    /// Sample names of missing delay queues for each work queue, because delay queues are created on demand.
    pub(crate) future: BTreeSet<String>,
    pub(crate) dead: Vec<String>,
    /// Shards of ordered queues. They are also in `work`.
    pub(crate) shards: Vec<String>,
    /// State queues of shards, and records of shard counts.
    pub(crate) states: Vec<String>,
    /// Queues that carry the permits of shared rates.
    pub(crate) permits: Vec<String>,
    /// Streams of cancel logs.
    pub(crate) cancel_streams: Vec<String>,
    /// Intake queues of subscriptions.
    pub(crate) intakes: Vec<String>,
}

impl QueuesByRole {
    /// Groups `names` and `intakes`. The name of an intake queue ends with that of a job, so it may have any suffix.
    pub(crate) fn with_intakes(mut names: Vec<String>, intakes: &BTreeSet<&str>, dead_suffix: &str) -> Self {
        names.retain(|name| !intakes.contains(&**name));
        let intakes = intakes.iter().map(|name| (*name).to_owned()).collect();
        QueuesByRole { intakes, ..Self::new(&names, dead_suffix) }
    }

    /// Groups the names of queues other than intake queues.
    pub(crate) fn new(names: &[String], dead_suffix: &str) -> Self {
        let existing: HashSet<&str> = names.iter().map(String::as_str).collect();
        let is_shard = |name: &str| shard_owner(name).is_some_and(|owner| existing.contains(owner));
        let mut roles = QueuesByRole::default();
        for name in names {
            let group = match Auxiliary::parse_with(name, dead_suffix) {
                Some((_, DeadLetters)) => &mut roles.dead,
                Some((_, Hold(_) | Level(_) | KeyedLevel)) => &mut roles.hold,
                _ if existing.contains(&*format!("{name}{dead_suffix}")) => &mut roles.work,
                Some((_, Shard(..))) if is_shard(name) => {
                    roles.shards.push(name.clone());
                    &mut roles.work
                }
                Some((shard, ShardState)) if is_shard(shard) => &mut roles.states,
                Some((_, ShardCounts)) => &mut roles.states,
                Some((_, Permits)) => &mut roles.permits,
                Some((_, CancelLog | CancelPacks)) => &mut roles.cancel_streams,
                Some((_, Shard(..) | ShardState | Intake(_) | Schedules | FormerNames | ControlLog))
                | None => continue,
                Some((_, PauseMarker | RunLock(_) | Scan | NextScan | SlowLink)) => continue,
            };
            group.push(name.clone());
        }
        let expected = roles.work.iter().flat_map(|name| [Hold(1_000), Level(0)].map(|kind| kind.name(name)));
        let future = Vec::from_iter(expected.filter(|name| !existing.contains(&**name)));
        roles.future.extend(future.iter().cloned());
        roles.hold.splice(0..0, future);
        roles
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_are_grouped_with_any_dead_letter_suffix() {
        let sorted = |names: &[&str], suffix| {
            let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
            let QueuesByRole { work, hold, dead, .. } = QueuesByRole::new(&names, suffix);
            [work, hold, dead].map(|names| names.join(" "))
        };
        let existing = ["a", "a.failed", "a.deferred.1000", "b", "b.dead"];
        assert_eq!(sorted(&existing, ".failed"), ["a", "a.delay.00 a.deferred.1000", "a.failed"]);
        assert_eq!(sorted(&existing, ".dead"), ["b", "b.deferred.1000 b.delay.00 a.deferred.1000", "b.dead"]);
    }
}
