//! Derives the role of a queue, and the queue it belongs to, from its name.

use std::collections::{BTreeSet, HashSet};

use queuey_core::backend::{SHARD_COUNTS_SUFFIX, shard_owner};

/// Purpose of an auxiliary queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueRole {
    /// Stores dead letters.
    Dead,
    /// Stores delayed jobs: `q.deferred.{ms}` or `q.delay.{level}`.
    Hold,
    /// Stores the state of schedules.
    Schedules,
    /// Carries the permits of shared rates.
    Permits,
    /// Records the numbers of shards that a queue has had.
    ShardCounts,
    /// Acts as a lock, so that only one scan reads a queue at a time: `q.scan`, and `q.next.scan` for a waiting scan.
    Scan,
    /// Acts as a lock, so that the runs of a schedule don't overlap: `q.run-{hash}.lock`.
    RunLock,
    /// Belongs to the control log of a prefix, for workers on slow links: `prefix.control.slow`.
    Control,
}

/// Returns the queue that `name` belongs to, and the role of `name`. `None` if it has no known suffix.
pub(crate) fn owner_and_role<'a>(name: &'a str, dead_suffix: &str) -> Option<(&'a str, QueueRole)> {
    for (suffix, role) in [
        (dead_suffix, QueueRole::Dead),
        (".cron", QueueRole::Schedules),
        (".rate-permits", QueueRole::Permits),
        (SHARD_COUNTS_SUFFIX, QueueRole::ShardCounts),
        (".next.scan", QueueRole::Scan),
        (".scan", QueueRole::Scan),
        (".control.slow", QueueRole::Control),
    ] {
        if let Some(owner) = name.strip_suffix(suffix).filter(|owner| !owner.is_empty()) {
            return Some((owner, role));
        }
    }
    if let Some((owner, _)) = name.strip_suffix(".lock").and_then(|rest| rest.rsplit_once(".run-")) {
        return Some((owner, QueueRole::RunLock));
    }
    Some((delay_queue_owner(name)?, QueueRole::Hold))
}

/// Returns `q` for `q.deferred.{ms}` and `q.delay.{level}`, and `None` for other names.
pub(crate) fn delay_queue_owner(name: &str) -> Option<&str> {
    let (rest, number) = name.rsplit_once('.')?;
    let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
    let owner = rest.strip_suffix(".deferred").or_else(|| rest.strip_suffix(".delay"))?;
    (is_number && !owner.is_empty()).then_some(owner)
}

/// Returns `true` for the names of the two streams of a cancel log.
pub(crate) fn is_cancel_stream(name: &str) -> bool {
    name.ends_with(".control.cancel") || name.ends_with(".control.packs")
}

/// Queue names grouped by role.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct QueuesByRole {
    /// Work queues, recognized by having a dead-letter queue.
    pub(crate) work: Vec<String>,
    /// Existing delay queues, plus sample names for each work queue, because delay queues are created on
    /// demand.
    pub(crate) hold: Vec<String>,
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
        let (mut work, mut hold, mut dead) = (Vec::new(), Vec::new(), Vec::new());
        let (mut shards, mut states) = (Vec::new(), Vec::new());
        let (mut permits, mut cancel_streams) = (Vec::new(), Vec::new());
        let is_shard = |name: &str| shard_owner(name).is_some_and(|owner| existing.contains(owner));
        for name in names {
            match owner_and_role(name, dead_suffix) {
                Some((_, QueueRole::Dead)) => dead.push(name.clone()),
                Some((_, QueueRole::Hold)) => hold.push(name.clone()),
                _ if existing.contains(&*format!("{name}{dead_suffix}")) => work.push(name.clone()),
                _ if is_shard(name) => {
                    work.push(name.clone());
                    shards.push(name.clone());
                }
                Some((_, QueueRole::ShardCounts)) => states.push(name.clone()),
                _ if name.strip_suffix(".state").is_some_and(is_shard) => states.push(name.clone()),
                Some((_, QueueRole::Permits)) => permits.push(name.clone()),
                _ if is_cancel_stream(name) => cancel_streams.push(name.clone()),
                _ => {}
            }
        }
        let expected =
            work.iter().flat_map(|name| [format!("{name}.deferred.1000"), format!("{name}.delay.00")]);
        hold.splice(0..0, expected.filter(|name| !existing.contains(&**name)).collect::<Vec<_>>());
        QueuesByRole { work, hold, dead, shards, states, permits, cancel_streams, intakes: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_role_of_a_queue_is_derived_from_its_name() {
        for (name, expected) in [
            ("app.mails", None),
            ("app.mails.dead", Some(("app.mails", QueueRole::Dead))),
            ("app.mails.deferred.1000", Some(("app.mails", QueueRole::Hold))),
            ("app.mails.delay.07", Some(("app.mails", QueueRole::Hold))),
            ("app.mails.delay.000", Some(("app.mails", QueueRole::Hold))),
            ("app.mails.cron", Some(("app.mails", QueueRole::Schedules))),
            ("app.mails.rate-permits", Some(("app.mails", QueueRole::Permits))),
            ("app.control.slow", Some(("app", QueueRole::Control))),
            ("app.slow", None),
            ("app.deferred.soon", None),
            (".dead", None),
            ("app.mails.7", None),
        ] {
            assert_eq!(owner_and_role(name, ".dead"), expected, "{name}");
        }
    }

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
