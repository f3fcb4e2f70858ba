//! Finds broker policies that drop jobs or release them early. Pure.

use regex::Regex;
use serde_json::Value;

use crate::{management::Policy, queue_role::ByRole, version::major_and_minor};

/// What a policy must not set on queues that hold jobs, and what comes of it.
const ON_HOLDS: [(&str, &str); 6] = [
    ("message-ttl", "releases jobs early"),
    ("expires", "deletes queues with jobs in them"),
    ("max-length", "drops jobs"),
    ("max-length-bytes", "drops jobs"),
    ("dead-letter-routing-key", "leads jobs elsewhere"),
    ("overflow", "drops jobs"),
];

/// The same for dead letters.
const ON_DEAD: [(&str, &str); 5] = [
    ("message-ttl", "lets dead letters vanish"),
    ("expires", "deletes dead letters"),
    ("max-length", "drops dead letters"),
    ("max-length-bytes", "drops dead letters"),
    ("delivery-limit", "drops dead letters that were read so often, up to RabbitMQ 4.2"),
];

/// What it must not set on the queues that workers consume.
const ON_WORK: [(&str, &str); 5] = [
    ("message-ttl", "drops jobs that wait for longer"),
    ("expires", "deletes queues with jobs on them"),
    ("max-length", "drops the oldest jobs"),
    ("max-length-bytes", "drops the oldest jobs"),
    ("consumer-timeout", "runs jobs again that take longer, up to RabbitMQ 4.2"),
];

/// Returns `false` if the value of a policy has no effect on a queue, or a harmless one.
fn has_effect(key: &str, value: &Value, queue: &str) -> bool {
    match key {
        // The argument of a queue beats a policy. All queues of delayed jobs have an exchange as argument, but only the
        // lowest delay level and the classic hold queues also have a routing key.
        "dead-letter-routing-key" => queue.contains(".delay.") && !queue.ends_with(".delay.00"),
        "delivery-limit" => value.as_i64().is_some_and(|limit| limit >= 0),
        "consumer-timeout" => value.as_u64().is_some_and(|ms| ms < BROKER_TIMEOUT_MS),
        _ => true,
    }
}

/// Removes the keys of policies that are harmless on this version of the broker.
///
/// Since 4.3 a message that was only read doesn't count as delivered, and the consumers of workers set their own
/// timeout.
pub(crate) fn in_effect(mut policies: Vec<Policy>, version: Option<&str>) -> Vec<Policy> {
    if version.and_then(major_and_minor).is_some_and(|version| version >= (4, 3)) {
        for policy in &mut policies {
            policy
                .definition
                .retain(|key, _| !["delivery-limit", "consumer-timeout"].contains(&key.as_str()));
        }
    }
    policies
}

/// Default acknowledgement timeout of RabbitMQ.
const BROKER_TIMEOUT_MS: u64 = 30 * 60 * 1_000;

/// A policy that catches queues which must be left alone: its name, and what comes of it.
pub(crate) type Harm = (String, String);

/// The harm that policies do to these queues. Of several that fit a queue, the one of the highest priority counts.
pub(crate) fn harmful_policies(all: &[Policy], queues: &ByRole) -> Vec<Harm> {
    let matchers: Vec<_> = all.iter().map(|policy| Regex::new(&policy.pattern).ok()).collect();
    let fits = |index: usize, queue: &str| {
        let is_for_queues = match &*all[index].apply_to {
            "exchanges" | "streams" => false,
            // What jobs wait in says by its name which of the two it is.
            "classic_queues" => !queue.contains(".delay."),
            "quorum_queues" => !queue.contains(".deferred."),
            _ => true,
        };
        is_for_queues && matchers[index].as_ref().is_some_and(|matcher| matcher.is_match(queue))
    };
    let counts = |index: usize, queue: &str| {
        let beats = |other: &usize| {
            all[*other].is_operators == all[index].is_operators && all[*other].priority > all[index].priority
        };
        fits(index, queue) && !(0..all.len()).filter(beats).any(|other| fits(other, queue))
    };
    let mut harms = Vec::new();
    for (index, Policy { name, pattern, definition, .. }) in all.iter().enumerate() {
        for (kind, queues, harmful) in [
            ("work queues", &queues.work, &ON_WORK[..]),
            ("hold queues", &queues.hold, &ON_HOLDS[..]),
            ("dead-letter queues", &queues.dead, &ON_DEAD[..]),
        ] {
            let caught: Vec<_> = queues.iter().filter(|queue| counts(index, queue)).collect();
            // A full queue that refuses jobs loses none.
            let refuses = definition
                .get("overflow")
                .and_then(|value| value.as_str())
                .is_some_and(|value| value.starts_with("reject-publish") && kind != "hold queues");
            let harmful = harmful.iter().filter(|(key, _)| !(refuses && key.starts_with("max-length")));
            for (key, harm) in harmful {
                let Some(value) = definition.get(*key) else { continue };
                let caught = caught.iter().filter(|queue| has_effect(key, value, queue)).count();
                if caught == 0 {
                    continue;
                }
                let detail =
                    format!("({pattern}) sets {key} {value} on {caught} {kind}: {harm}; narrow its pattern");
                harms.push((name.clone(), detail));
            }
        }
    }
    harms
}
