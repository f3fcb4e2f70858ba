//! Finds the policies that apply to a queue.

use std::collections::HashMap;

use queuey_core::QueueKind;
use queuey_syntax::auxiliary::Auxiliary::{self, *};
use regex::Regex;

use crate::broker::management::{Policy, QueueSeen};

/// Type of a queue on the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Classic,
    Quorum,
    Stream,
}

/// The policies of a virtual host, with its existing queues.
pub(crate) struct PolicyScope<'a> {
    /// Policies with their compiled patterns. `None` for a pattern that can't be parsed.
    policies: Vec<(&'a Policy, Option<Regex>)>,
    listed: HashMap<&'a str, &'a QueueSeen>,
    /// Types that a program gives to its missing queues, unless their names determine a type.
    planned: HashMap<&'a str, Kind>,
}

impl<'a> PolicyScope<'a> {
    pub(crate) fn new(policies: &'a [Policy], listed: &'a [QueueSeen]) -> Self {
        PolicyScope {
            policies: policies.iter().map(|policy| (policy, Regex::new(&policy.pattern).ok())).collect(),
            listed: listed.iter().map(|queue| (&*queue.name, queue)).collect(),
            planned: HashMap::new(),
        }
    }

    /// Adds queues that a program declares, each with the kind of its work queue.
    pub(crate) fn with_planned(self, queues: impl Iterator<Item = (&'a str, QueueKind)>) -> Self {
        let kind = |kind| if kind == QueueKind::Quorum { Kind::Quorum } else { Kind::Classic };
        PolicyScope { planned: queues.map(|(name, of_owner)| (name, kind(of_owner))).collect(), ..self }
    }

    /// Returns the policy and the operator policy of `queue`. If the broker doesn't name them, returns each
    /// policy that may apply.
    pub(crate) fn applying(&self, queue: &str) -> Vec<&'a Policy> {
        let (seen, kind) = (self.listed.get(queue), self.kind(queue));
        let matching: Vec<&Policy> = self
            .policies
            .iter()
            .filter(|(_, matcher)| matcher.as_ref().is_some_and(|matcher| matcher.is_match(queue)))
            .map(|(policy, _)| *policy)
            .collect();
        let may_apply = |policy: &Policy| {
            let hides = |other: &&Policy| other.outranks(policy) && fits(other, kind, true);
            matching.iter().any(|one| std::ptr::eq(*one, policy))
                && fits(policy, kind, false)
                && !matching.iter().any(hides)
        };
        let applies = |policy: &&Policy| {
            let named = seen.and_then(|seen| match policy.is_operator_policy {
                true => seen.placement.operator_policy.as_ref(),
                false => seen.placement.policy.as_ref(),
            });
            named.map_or_else(|| may_apply(policy), |name| *name == policy.name)
        };
        self.policies.iter().map(|(policy, _)| *policy).filter(applies).collect()
    }

    /// Returns `true` if `queue` is a classic queue, or will be created as one.
    pub(crate) fn is_classic(&self, queue: &str) -> bool {
        self.kind(queue) == Some(Kind::Classic)
    }

    /// Returns `true` if `queue` is a quorum queue, or will be created as one.
    pub(crate) fn is_quorum(&self, queue: &str) -> bool {
        self.kind(queue) == Some(Kind::Quorum)
    }

    /// Returns the type of `queue`. `None` for a missing queue that neither its name nor a plan gives a type.
    fn kind(&self, queue: &str) -> Option<Kind> {
        match self.listed.get(queue) {
            Some(seen) if seen.is_quorum() => Some(Kind::Quorum),
            Some(seen) if seen.is_stream() => Some(Kind::Stream),
            Some(_) => Some(Kind::Classic),
            None => match Auxiliary::parse(queue).map(|(_, kind)| kind) {
                Some(Hold(_) | RunLock(_) | Scan | NextScan | SlowLink) => Some(Kind::Classic),
                Some(Level(_) | KeyedLevel | Shard(..) | ShardState | ShardCounts) => Some(Kind::Quorum),
                Some(FormerNames | ControlLog | CancelLog | CancelPacks) => Some(Kind::Stream),
                Some(DeadLetters | Schedules | Permits | PauseMarker | Intake(_)) | None => {
                    self.planned.get(queue).copied()
                }
            },
        }
    }
}

/// Returns `true` if `policy` fits a queue of this type. An unknown type must fit as a classic queue and as
/// a quorum queue if `is_strict`, otherwise as one of them.
fn fits(policy: &Policy, kind: Option<Kind>, is_strict: bool) -> bool {
    let fits_kind = |kind| {
        let is_selected = match &*policy.apply_to {
            "exchanges" => false,
            "classic_queues" => kind == Kind::Classic,
            "quorum_queues" => kind == Kind::Quorum,
            "streams" => kind == Kind::Stream,
            _ => true,
        };
        is_selected && policy.definition.keys().all(|key| supports(kind, key))
    };
    match kind {
        Some(kind) => fits_kind(kind),
        None if is_strict => fits_kind(Kind::Classic) && fits_kind(Kind::Quorum),
        None => fits_kind(Kind::Classic) || fits_kind(Kind::Quorum),
    }
}

/// Returns `false` for a key that makes the broker skip the whole policy on queues of this type.
fn supports(kind: Kind, key: &str) -> bool {
    match key {
        "max-age" | "stream-max-segment-size-bytes" | "initial-cluster-size" => kind == Kind::Stream,
        "delivery-limit" | "dead-letter-strategy" | "target-group-size" => kind == Kind::Quorum,
        "queue-mode" | "queue-master-locator" | "ha-mode" => kind == Kind::Classic,
        "expires" | "message-ttl" | "max-length" | "overflow" => kind != Kind::Stream,
        "dead-letter-exchange" | "dead-letter-routing-key" => kind != Kind::Stream,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn the_answer_of_the_broker_decides_and_otherwise_the_type_of_the_queue() {
        let policy = |name: &str, priority: i64, to: &str, key: &str| json!({ "name": name, "pattern": ".*", "priority": priority, "apply-to": to, "definition": { key: 1 } });
        let policies: Vec<Policy> = from_value(json!([
            policy("age", 20, "queues", "max-age"),
            policy("quorum", 10, "quorum_queues", "max-length"),
            policy("ttl", 0, "queues", "message-ttl"),
        ]))
        .unwrap();
        let typed = |kind: &str| json!([{ "name": "q", "arguments": { "x-queue-type": kind } }]);
        for (listed, expected) in [
            (typed("classic"), "ttl"),
            (typed("quorum"), "quorum"),
            (typed("stream"), "age"),
            (json!([]), "quorum ttl"),
            (json!([{ "name": "q", "policy": "quorum" }]), "quorum"),
            (json!([{ "name": "q", "policy": Value::Null }]), ""),
        ] {
            let queues: Vec<QueueSeen> = from_value(listed.clone()).unwrap();
            let applying = PolicyScope::new(&policies, &queues).applying("q");
            let names: Vec<&str> = applying.iter().map(|policy| &*policy.name).collect();
            assert_eq!(names.join(" "), expected, "{listed}");
        }
    }
}
