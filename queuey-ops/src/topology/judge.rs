//! Compares declared queues with the broker's queues and policies. Does no I/O.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use queuey_core::{
    QueueConfig,
    backend::Intake,
    operate::{Difference, Inspected},
};
use queuey_syntax::auxiliary::{Auxiliary, LEVEL_INFIX};
use serde_json::Value;

use super::report::{Planned, Standing};
use crate::broker::{
    intakes::owned_intakes,
    management::{Policy, QueueSeen},
    policies::harmful_policies,
    policy_scope::PolicyScope,
    queue_role::{QueuesByRole, delay_queue_owner},
    shards::Shard,
};

/// The queues and the policies that the management API lists.
pub(super) struct BrokerListing {
    pub(super) queues: Vec<QueueSeen>,
    pub(super) policies: Vec<Policy>,
    pub(super) version: Option<String>,
}

/// The declared queues, each with the result of its inspection on the broker.
type Inspections<'a> = [(&'a QueueConfig, Vec<Inspected>)];

/// Builds the entries of a plan: declared queues, then, with a `listing`, other queues and harmful policies.
pub(super) fn judge(
    inspections: &Inspections<'_>,
    listing: Option<&BrokerListing>,
    dead_suffix: &str,
) -> Vec<Planned> {
    let held_for = |queue: &str| count_delayed(&listing?.queues, queue);
    let ours = inspections.iter().flat_map(|(_, both)| both);
    let mut planned: Vec<Planned> =
        ours.map(|one| judge_declared(one, held_for(&one.queue).as_deref())).collect();
    if let Some(listing) = listing {
        planned.extend(judge_undeclared(inspections, listing, dead_suffix));
        let mut names: Vec<String> = listing.queues.iter().map(|queue| queue.name.clone()).collect();
        let expected = inspections.iter().flat_map(|(_, both)| both.iter().map(|one| &one.queue));
        names.extend(expected.filter(|name| !names.contains(name)).cloned().collect::<Vec<_>>());
        let defined = Vec::from_iter(inspections.iter().flat_map(|(config, _)| Intake::of_queue(config)));
        let mut intakes = owned_intakes(&listing.queues);
        intakes.extend(defined.iter().map(|intake| &*intake.name));
        let roles = QueuesByRole::with_intakes(names, &intakes, dead_suffix);
        let kinds =
            inspections.iter().flat_map(|(config, own)| own.iter().map(|one| (&*one.queue, config.kind)));
        let scope = PolicyScope::new(&listing.policies, &listing.queues).with_planned(kinds);
        let harms = harmful_policies(&scope, &roles, listing.version.as_deref());
        planned.extend(
            harms.into_iter().map(|(policy, harm)| entry(Standing::Problem, policy, harm.to_string())),
        );
    }
    planned
}

/// Reports each shard whose count `config` lacks as a problem if its jobs have no consumer.
pub(super) fn judge_former_shards(planned: &mut Vec<Planned>, config: &QueueConfig, shards: &[Shard]) {
    let is_former = |shard: &&Shard| ![config.shards, config.drains_shards].contains(&Some(shard.count));
    for shard in shards.iter().filter(is_former) {
        let Some(why) = shard.describe_stranded() else { continue };
        let detail = format!("a former shard of `{}`: {why}", config.name);
        planned.retain(|one| one.queue != shard.name);
        let (ready, consumers) = (Some(shard.level.ready), Some(0));
        planned.push(Planned { ready, consumers, ..entry(Standing::Problem, shard.name.clone(), detail) });
    }
}

/// Reports a queue as a problem, in place of an earlier entry.
pub(super) fn judge_stranded(planned: &mut Vec<Planned>, queue: String, detail: String) {
    let ready = planned.extract_if(.., |one| one.queue == queue).last().and_then(|one| one.ready);
    planned.push(Planned { ready, consumers: Some(0), ..entry(Standing::Problem, queue, detail) });
}

/// Creates an entry without differences and counts.
pub(super) fn entry(state: Standing, queue: String, detail: String) -> Planned {
    Planned {
        state,
        queue,
        detail,
        differences: Vec::new(),
        ready: None,
        consumers: None,
        held: None,
        binding: None,
    }
}

/// Counts the delayed jobs for `queue`, with one number for each queue that contains some. `None` if a queue
/// that may contain some has no count.
pub(super) fn count_delayed(queues: &[QueueSeen], queue: &str) -> Option<Vec<u64>> {
    let counts = queues.iter().map(|seen| match delay_target(seen) {
        Some(to) if to == queue => seen.total_messages(),
        _ if seen.name == queue => seen.delayed_in_place(),
        _ => Some(0),
    });
    counts.filter(|jobs| *jobs != Some(0)).collect()
}

/// Returns the destination of a delay queue, or `None` for any other queue.
pub(crate) fn delay_target(queue: &QueueSeen) -> Option<String> {
    let key = queue.argument("x-dead-letter-routing-key").and_then(Value::as_str);
    // Even with a custom suffix, the name of a hold queue starts with its destination and ends with its TTL.
    let is_hold = |key: &str| {
        let time = queue.argument("x-message-ttl").and_then(Value::as_u64);
        let rest = queue.name.strip_prefix(key).filter(|rest| rest.starts_with('.'));
        rest.zip(time).is_some_and(|(rest, time)| rest.ends_with(&format!(".{time}")))
    };
    let owner = delay_queue_owner(&queue.name).or_else(|| key.filter(|key| is_hold(key)))?;
    // Higher delay levels have no routing key. Their jobs end up in the queue they are named after.
    Some(key.unwrap_or(owner).to_owned())
}

/// Builds the plan entry for a queue that the program declares. `held` counts the queue's delayed jobs.
fn judge_declared(inspected: &Inspected, held: Option<&[u64]>) -> Planned {
    let Inspected { queue, level, differences, drawback, .. } = inspected;
    let (state, detail) = match level {
        None => (Standing::Create, describe_arguments(differences)),
        Some(_) if differences.is_empty() => (Standing::Fine, drawback.clone().unwrap_or_default()),
        Some(level) => {
            let mut counts = vec![format!("{} ready", level.ready), format!("{} consumers", level.consumers)];
            if let Some(held) = held.filter(|held| !held.is_empty()) {
                counts.push(format!("{} delayed in {} queues", held.iter().sum::<u64>(), held.len()));
            }
            let what = "queue arguments can't be changed: give the queue a new name that `drains` this one";
            (Standing::Change, format!("{}; {what} ({})", describe_changes(differences), counts.join(", ")))
        }
    };
    Planned {
        state,
        queue: queue.clone(),
        detail,
        differences: if level.is_some() { differences.clone() } else { Vec::new() },
        ready: level.map(|level| level.ready),
        consumers: level.map(|level| level.consumers),
        held: held.map(|held| held.iter().sum()),
        binding: None,
    }
}

/// Formats the type and the arguments that a missing queue would be declared with.
fn describe_arguments(differences: &[Difference]) -> String {
    let kind = differences.iter().find(|one| one.argument == "x-queue-type").map(|one| one.wanted.clone());
    let is_shown = |one: &&Difference| {
        one.argument != "x-queue-type" && one.argument != "durable" && !["", "none"].contains(&&*one.wanted)
    };
    let others = differences.iter().filter(is_shown).map(|one| format!("{} {}", one.argument, one.wanted));
    kind.into_iter().chain(others).collect::<Vec<_>>().join(", ")
}

fn describe_changes(differences: &[Difference]) -> String {
    let change = |one: &Difference| {
        format!("{} {} → {}", one.argument, one.found.as_deref().unwrap_or("another value"), one.wanted)
    };
    differences.iter().map(change).collect::<Vec<_>>().join(", ")
}

/// Returns plan entries for queues that exist only on the broker: queues that a declared queue replaces,
/// unknown queues with the program's name prefix, and delay queues with a wrong or missing destination.
fn judge_undeclared(
    inspections: &Inspections<'_>,
    listing: &BrokerListing,
    dead_suffix: &str,
) -> Vec<Planned> {
    let known = KnownQueues {
        existing: listing.queues.iter().map(|queue| queue.name.as_str()).collect(),
        declared: inspections
            .iter()
            .flat_map(|(config, all)| all.iter().map(|one| one.queue.as_str()).chain([config.name.as_str()]))
            .collect(),
        replaced_by: inspections
            .iter()
            .filter_map(|(config, _)| Some((config.drains.as_deref()?, config.name.as_str())))
            .collect(),
        dead_suffix,
    };
    let to_planned = |queue: &QueueSeen| {
        let (state, detail) = known.judge_queue(queue)?;
        Some(Planned { ready: queue.messages_ready, ..entry(state, queue.name.clone(), detail) })
    };
    let others = listing.queues.iter().filter(|queue| queue.intake_owner(&listing.queues).is_none());
    others.filter_map(to_planned).collect()
}

/// Queue names needed to classify an undeclared queue.
struct KnownQueues<'a> {
    existing: HashSet<&'a str>,
    declared: HashSet<&'a str>,
    /// Map from a drained queue to the queue that replaces it.
    replaced_by: BTreeMap<&'a str, &'a str>,
    dead_suffix: &'a str,
}

impl KnownQueues<'_> {
    /// Returns the state and description of an undeclared queue, or `None` if there is nothing to report.
    fn judge_queue(&self, queue: &QueueSeen) -> Option<(Standing, String)> {
        let name = queue.name.as_str();
        if self.declared.contains(name) || is_stream(queue) {
            return None;
        }
        if let Some(by) = self.replaced_by.get(name) {
            let load = describe_ready(queue);
            let detail = format!("`{by}` replaces it: {load}; once it is empty, `queue retire` deletes it");
            return Some((Standing::Replaced, detail));
        }
        if let Some(owner) = queue.shard_owner().filter(|owner| self.declared.contains(owner)) {
            let load = describe_ready(queue);
            let detail = format!(
                "a former shard of `{owner}`: {load}; `drains_shards` empties it, and `queue retire` deletes it"
            );
            return Some((Standing::Replaced, detail));
        }
        let is_ours = name_prefix(name)
            .is_some_and(|own| self.declared.iter().any(|name| name_prefix(name) == Some(own)));
        use Auxiliary::*;
        match Auxiliary::parse_with(name, self.dead_suffix) {
            Some((owner, Hold(_) | Level(_) | KeyedLevel)) => {
                self.judge_delay_queue(queue, owner).filter(|_| is_ours || self.declared.contains(owner))
            }
            Some((owner, DeadLetters)) => (is_ours && !self.is_known(owner)).then(|| {
                let count = describe_count(queue.total_messages());
                (Standing::Unknown, format!("{count} dead letters of a queue that is gone"))
            }),
            Some((_, FormerNames)) => None,
            Some((owner, PauseMarker)) if self.is_known(owner) => None,
            Some((_, Schedules | Permits | ShardCounts | RunLock(_) | Scan | NextScan | SlowLink)) => None,
            Some((
                _,
                PauseMarker | Shard(..) | ShardState | Intake(_) | ControlLog | CancelLog | CancelPacks,
            ))
            | None => is_ours
                .then(|| (Standing::Unknown, format!("unknown to the program: {}", describe_ready(queue)))),
        }
    }

    /// Reports a delay queue whose jobs go to a missing queue, or that routes to a queue other than `owner`.
    fn judge_delay_queue(&self, hold: &QueueSeen, owner: &str) -> Option<(Standing, String)> {
        let to = delay_target(hold)?;
        let detail = if hold.total_messages() != Some(0) && !self.is_known(&to) {
            let jobs = describe_count(hold.total_messages());
            format!(
                "{jobs} jobs wait for `{to}`, which is gone: they are lost when they are due; recreate the queue"
            )
        } else if to != owner {
            format!("it belongs to `{owner}` by its name, and leads to `{to}`: delete it")
        } else {
            return None;
        };
        Some((Standing::Problem, detail))
    }

    /// Returns `true` if the queue exists on the broker or the program declares it.
    fn is_known(&self, name: &str) -> bool {
        self.existing.contains(name) || self.declared.contains(name)
    }
}

/// Returns `true` for a stream. Streams carry control messages and never jobs.
pub fn is_stream(queue: &QueueSeen) -> bool {
    queue.is_stream()
}

/// Returns the part of a name before the first dot, which identifies the application.
pub(super) fn name_prefix(name: &str) -> Option<&str> {
    name.split_once('.').map(|(first, _)| first)
}

pub(super) fn describe_ready(queue: &QueueSeen) -> String {
    let ready = describe_count(queue.messages_ready);
    match queue.delayed_in_place() {
        Some(delayed @ 1..) => format!("{ready} ready, {delayed} delayed in place"),
        _ => format!("{ready} ready"),
    }
}

/// Formats a message count, which is unknown while the queue's node is down.
fn describe_count(known: Option<u64>) -> String {
    known.map_or_else(|| "an unknown number of".to_owned(), |known| known.to_string())
}

/// Returns `true` if the queue has the arguments of a delay level. Another program may use a similar name.
fn is_delay_level(queue: &QueueSeen) -> bool {
    let check = || {
        let (arguments, level) = (queue.arguments.as_ref()?, queue.name.rsplit_once('.')?.1.parse().ok()?);
        let waits = arguments.get("x-message-ttl")?.as_u64()? == 1_000_u64.checked_shl(level)?;
        Some(waits && arguments.get("x-dead-letter-strategy")? == "at-least-once")
    };
    check().unwrap_or(false)
}

/// Returns `true` if the queue has `x-single-active-consumer`, as schedule queues do. The suffix `.cron`
/// alone is ambiguous, because another program may use it.
fn is_schedule_queue(queue: &QueueSeen) -> bool {
    queue.argument("x-single-active-consumer") == Some(&Value::Bool(true))
}

/// Returns the names of deleted queues whose leftover queues are all unused. A delay queue is unused if it is
/// empty, and a schedule queue if it has no unacknowledged messages.
pub(super) fn owners_of_orphans(queues: &[QueueSeen]) -> BTreeSet<String> {
    let existing: HashSet<&str> = queues.iter().map(|queue| queue.name.as_str()).collect();
    // The name of an intake queue ends with that of a job, which may be `daily.cron`.
    let others = queues.iter().filter(|queue| queue.intake_owner(queues).is_none());
    // Name of the deleted queue, and whether the remaining queue is certainly unused.
    let with_shards: HashSet<&str> = queues.iter().filter_map(QueueSeen::shard_owner).collect();
    let left = others.filter_map(|queue| {
        use Auxiliary::*;
        let Some((owner, kind)) = Auxiliary::parse(&queue.name) else {
            // Another program's queue that is named like a level.
            return Some((queue.name.rsplit_once(LEVEL_INFIX)?.0, false));
        };
        let is_record = queue.is_quorum() && queue.argument("x-max-length").is_some();
        match kind {
            Level(_) | KeyedLevel => {
                Some((owner, queue.total_messages() == Some(0) && is_delay_level(queue)))
            }
            Schedules => {
                is_schedule_queue(queue).then_some((owner, queue.messages_unacknowledged == Some(0)))
            }
            ShardCounts => (is_record && !with_shards.contains(owner)).then_some((owner, true)),
            // These expire, or an operator retires them.
            Hold(_) | Permits | RunLock(_) | Scan | NextScan | SlowLink | DeadLetters | PauseMarker => None,
            Shard(..) | ShardState | Intake(_) | FormerNames | ControlLog | CancelLog | CancelPacks => None,
        }
    });
    let (free, needed): (Vec<_>, Vec<_>) = left.partition(|(_, is_free)| *is_free);
    let needed: HashSet<&str> = needed.into_iter().map(|(owner, _)| owner).collect();
    let free = free.into_iter().map(|(owner, _)| owner);
    free.filter(|owner| !existing.contains(owner) && !needed.contains(owner)).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::broker::intakes::tests::{plain, single};

    fn level(name: &str, ttl: u64, messages: Option<u64>) -> QueueSeen {
        let arguments = json!({ "x-message-ttl": ttl, "x-dead-letter-strategy": "at-least-once" });
        let mut seen = QueueSeen { name: name.to_owned(), messages, ..QueueSeen::default() };
        seen.arguments = arguments.as_object().cloned();
        seen
    }

    #[test]
    fn only_delay_levels_known_to_be_empty_are_orphans() {
        let mine = || level("app.mails.delay.01", 2_000, Some(0));
        let keyed = level("app.mails.delay.000", 1_000, Some(0));
        assert_eq!(owners_of_orphans(&[mine(), keyed]), BTreeSet::from(["app.mails".to_owned()]));
        for other in [
            level("app.mails.delay.00", 1_000, Some(1)),
            // Its node is down.
            level("app.mails.delay.00", 1_000, None),
            // Queues of another program.
            level("app.mails.delay.10", 10_000, Some(0)),
            level("app.mails.delay.soon", 1_000, Some(0)),
            QueueSeen { arguments: None, ..mine() },
            QueueSeen { name: "app.mails".to_owned(), ..QueueSeen::default() },
        ] {
            assert_eq!(owners_of_orphans(&[mine(), other.clone()]), BTreeSet::new(), "{other:?}");
        }
    }

    #[test]
    fn schedules_of_a_deleted_queue_are_orphans_unless_a_worker_uses_them() {
        let schedules = |unacknowledged| QueueSeen {
            name: "app.mails.cron".to_owned(),
            arguments: json!({ "x-single-active-consumer": true }).as_object().cloned(),
            messages_unacknowledged: unacknowledged,
            messages: Some(2),
            ..QueueSeen::default()
        };
        assert_eq!(owners_of_orphans(&[schedules(Some(0))]), BTreeSet::from(["app.mails".to_owned()]));
        let of_another_program = QueueSeen { arguments: None, ..schedules(Some(0)) };
        for kept in [schedules(Some(1)), schedules(None), of_another_program] {
            assert_eq!(owners_of_orphans(std::slice::from_ref(&kept)), BTreeSet::new(), "{kept:?}");
        }
    }

    #[test]
    fn a_record_of_shard_counts_is_an_orphan_after_the_last_shard() {
        let queue = |name: &str, argument: &str| QueueSeen {
            name: name.to_owned(),
            arguments: json!({ "x-queue-type": "quorum", argument: 1 }).as_object().cloned(),
            ..QueueSeen::default()
        };
        let queues = [queue("q.shard-counts", "x-max-length"), queue("q.s1.0", "x-single-active-consumer")];
        assert_eq!(owners_of_orphans(&queues), BTreeSet::new());
        assert_eq!(owners_of_orphans(&queues[..1]), BTreeSet::from(["q".to_owned()]));
    }

    #[test]
    fn the_queue_for_slow_links_is_neither_unknown_nor_an_orphan() {
        let queue = |name: &str| QueueSeen { name: name.to_owned(), ..QueueSeen::default() };
        let known = KnownQueues {
            existing: HashSet::new(),
            declared: HashSet::from(["app.mails"]),
            replaced_by: BTreeMap::new(),
            dead_suffix: ".dead",
        };
        assert_eq!(known.judge_queue(&queue("app.control.slow")), None);
        assert!(known.judge_queue(&queue("app.slow")).is_some());
        assert_eq!(owners_of_orphans(&[queue("app.control.slow")]), BTreeSet::new());
    }

    #[test]
    fn an_intake_queue_is_neither_unknown_nor_an_orphan() {
        let intakes = ["app.mails.intake.welcome", "app.mails.intake.daily.cron"].map(single);
        let queues = [&[plain("app.mails"), plain("app.other")][..], &intakes].concat();
        assert_eq!(owners_of_orphans(&queues), BTreeSet::new());
        let listing = BrokerListing { queues, policies: Vec::new(), version: None };
        let planned = judge_undeclared(&[(&QueueConfig::new("app.mails"), Vec::new())], &listing, ".dead");
        assert_eq!(Vec::from_iter(planned.iter().map(|one| &*one.queue)), ["app.other"]);
    }

    #[test]
    fn a_plan_reports_a_policy_that_drops_events() {
        let policy = json!({ "name": "short", "pattern": "intake", "definition": { "message-ttl": 1 } });
        let (queues, policy) =
            (vec![plain("q"), single("q.intake.a")], serde_json::from_value(policy).unwrap());
        let planned =
            judge(&[], Some(&BrokerListing { queues, policies: vec![policy], version: None }), ".dead");
        assert!(matches!(&planned[..], [one] if one.detail.contains("drops events")), "{planned:?}");
    }

    #[test]
    fn a_missing_count_is_unknown_instead_of_zero() {
        let holds =
            |messages| [level("q.deferred.1000", 1_000, Some(2)), level("q.deferred.2000", 2_000, messages)];
        let all = |messages| count_delayed(&holds(messages), "q");
        assert_eq!(all(Some(3)), Some(vec![2, 3]));
        assert_eq!((all(None), super::super::held_for(&holds(None), "q")), (None, None));
        assert_eq!(super::super::held_for(&holds(Some(0)), "q"), Some(2));
    }
}
