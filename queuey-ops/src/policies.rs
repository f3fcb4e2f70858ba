//! Finds broker policies that drop jobs or release them early.

use std::collections::HashSet;

use queuey_core::backend::{SHARD_COUNTS_SUFFIX, shard_owner};
use regex::Regex;
use serde_json::Value;

use crate::{management::Policy, queue_role::QueuesByRole, version::major_and_minor};

/// Policy keys that are harmful on delay queues, with their effects.
const HARMFUL_ON_DELAY_QUEUES: [(&str, &str); 6] = [
    ("message-ttl", "releases jobs early"),
    ("expires", "deletes queues with jobs in them"),
    ("max-length", "drops jobs"),
    ("max-length-bytes", "drops jobs"),
    ("dead-letter-routing-key", "routes jobs to the wrong queue"),
    ("overflow", "drops jobs"),
];

/// Policy keys that are harmful on dead-letter queues, with their effects.
const HARMFUL_ON_DEAD_LETTER_QUEUES: [(&str, &str); 5] = [
    ("message-ttl", "expires dead letters"),
    ("expires", "deletes dead letters"),
    ("max-length", "drops dead letters"),
    ("max-length-bytes", "drops dead letters"),
    ("delivery-limit", "drops dead letters that were read that many times, up to RabbitMQ 4.2"),
];

/// Policy keys that are harmful on work queues, with their effects.
const HARMFUL_ON_WORK_QUEUES: [(&str, &str); 5] = [
    ("message-ttl", "drops jobs that wait for longer"),
    ("expires", "deletes queues with jobs on them"),
    ("max-length", "drops the oldest jobs"),
    ("max-length-bytes", "drops the oldest jobs"),
    ("consumer-timeout", "runs jobs again that take longer, up to RabbitMQ 4.2"),
];

/// Policy keys that are harmful on shards, beyond those of all work queues.
const HARMFUL_ON_SHARDS: [(&str, &str); 1] =
    [("delivery-limit", "gives up on jobs that never ran, because each handover counts as a delivery")];

/// Effect of a policy that removes the message of a state queue.
const LOSES_STATE: &str = "loses the attempts and due times of ordered jobs, or the former numbers of shards";

/// Policy keys that are harmful on the state queues of ordered queues.
const HARMFUL_ON_STATE_QUEUES: [(&str, &str); 5] = [
    ("message-ttl", LOSES_STATE),
    ("expires", LOSES_STATE),
    ("max-length", LOSES_STATE),
    ("max-length-bytes", LOSES_STATE),
    ("delivery-limit", LOSES_STATE),
];

/// Size that the message of a state queue is assumed to stay below.
const MAX_STATE_BYTES: u64 = 1 << 20;

/// Returns `true` if a potentially harmful policy `key` does harm `queue` when set to `value`.
fn is_harmful(key: &str, value: &Value, queue: &str) -> bool {
    let is_state =
        queue.strip_suffix(".state").and_then(shard_owner).is_some() || queue.ends_with(SHARD_COUNTS_SUFFIX);
    match key {
        // A state queue needs only its latest message.
        "max-length" if is_state => value.as_u64() == Some(0),
        "max-length-bytes" if is_state => value.as_u64().is_some_and(|bytes| bytes < MAX_STATE_BYTES),
        // The argument of a queue beats a policy. All queues of delayed jobs have an exchange as argument,
        // but only the lowest delay level and the classic hold queues also have a routing key.
        "dead-letter-routing-key" => queue.contains(".delay.") && !queue.ends_with(".delay.00"),
        "delivery-limit" => value.as_i64().is_some_and(|limit| limit >= 0),
        "consumer-timeout" => value.as_u64().is_some_and(|ms| ms < DEFAULT_ACK_TIMEOUT_MS),
        _ => true,
    }
}

/// Removes the keys of policies that are harmless on this version of the broker.
///
/// Since 4.3 a message that was only read doesn't count as delivered, and the consumers of workers set their
/// own timeout.
pub(crate) fn effective_policies(mut policies: Vec<Policy>, version: Option<&str>) -> Vec<Policy> {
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
const DEFAULT_ACK_TIMEOUT_MS: u64 = 30 * 60 * 1_000;

/// Name of a harmful policy and a description of its effect.
pub(crate) type HarmfulPolicy = (String, String);

/// Name of a kind of queue, the queues of that kind, and the policy keys that harm them.
type QueueGroup<'a> = (&'a str, &'a [String], &'a [(&'a str, &'a str)]);

/// Finds [effective](effective_policies) policies that harm work queues, delay queues or dead-letter queues.
pub(crate) fn harmful_policies(policies: &[Policy], queues: &QueuesByRole) -> Vec<HarmfulPolicy> {
    let groups: [QueueGroup<'_>; 3] = [
        ("work queues", &queues.work, &HARMFUL_ON_WORK_QUEUES),
        ("hold queues", &queues.hold, &HARMFUL_ON_DELAY_QUEUES),
        ("dead-letter queues", &queues.dead, &HARMFUL_ON_DEAD_LETTER_QUEUES),
    ];
    find_harms(policies, queues, &groups)
}

/// Finds policies that harm shards or their state queues. Takes the policies with all their keys.
pub(crate) fn harmful_on_shards(policies: &[Policy], queues: &QueuesByRole) -> Vec<HarmfulPolicy> {
    let groups: [QueueGroup<'_>; 2] = [
        ("shards", &queues.shards, &HARMFUL_ON_SHARDS),
        ("state queues", &queues.states, &HARMFUL_ON_STATE_QUEUES),
    ];
    find_harms(policies, queues, &groups)
}

/// Finds policies that harm `groups`. Only the matching policy and operator policy with the highest priority
/// apply to a queue.
fn find_harms(policies: &[Policy], roles: &QueuesByRole, groups: &[QueueGroup<'_>]) -> Vec<HarmfulPolicy> {
    let ordered: HashSet<&str> = roles.shards.iter().chain(&roles.states).map(String::as_str).collect();
    let matchers: Vec<_> = policies.iter().map(|policy| Regex::new(&policy.pattern).ok()).collect();
    let matches = |index: usize, queue: &str| {
        let is_for_queues = match &*policies[index].apply_to {
            "exchanges" | "streams" => false,
            // Delay levels and shards are quorum queues, and hold queues are classic queues.
            "classic_queues" => !queue.contains(".delay.") && !ordered.contains(queue),
            "quorum_queues" => !queue.contains(".deferred."),
            _ => true,
        };
        is_for_queues && matchers[index].as_ref().is_some_and(|matcher| matcher.is_match(queue))
    };
    let applies = |index: usize, queue: &str| {
        let beats = |other: &usize| policies[*other].outranks(&policies[index]);
        matches(index, queue) && !(0..policies.len()).filter(beats).any(|other| matches(other, queue))
    };
    let mut harms = Vec::new();
    for (index, Policy { name, pattern, definition, .. }) in policies.iter().enumerate() {
        for &(kind, queues, harmful) in groups {
            let affected: Vec<_> = queues.iter().filter(|queue| applies(index, queue)).collect();
            // A full queue that refuses jobs loses none.
            let refuses = definition
                .get("overflow")
                .and_then(|value| value.as_str())
                .is_some_and(|value| value.starts_with("reject-publish") && kind != "hold queues");
            let harmful = harmful.iter().filter(|(key, _)| !(refuses && key.starts_with("max-length")));
            for (key, harm) in harmful {
                let Some(value) = definition.get(*key) else { continue };
                let affected = affected.iter().filter(|queue| is_harmful(key, value, queue)).count();
                if affected == 0 {
                    continue;
                }
                let detail = format!(
                    "({pattern}) sets {key} {value} on {affected} {kind}: {harm}; narrow its pattern"
                );
                harms.push((name.clone(), detail));
            }
        }
    }
    harms
}

/// Effect of a length limit. RabbitMQ 4.3.6 loops forever if `drop-head` finds only delayed jobs to drop.
const LENGTH_LIMIT_IN_PLACE: &str = "delayed jobs count towards the limit, and can hang the queue permanently unless overflow is reject-publish";

/// Policy keys that are harmful with `retry_in_place`, with their effects.
const HARMFUL_IN_PLACE: [(&str, &str); 3] = [
    ("message-ttl", "the TTL includes all delays and attempts, so delayed jobs expire"),
    ("max-length", LENGTH_LIMIT_IN_PLACE),
    ("max-length-bytes", LENGTH_LIMIT_IN_PLACE),
];

/// Describes the policies that harm jobs which wait inside the quorum queue `queue`.
pub(crate) fn harmful_in_place(policies: &[Policy], queue: &str) -> Vec<String> {
    let matches = |policy: &&Policy| {
        !["exchanges", "streams", "classic_queues"].contains(&&*policy.apply_to)
            && Regex::new(&policy.pattern).is_ok_and(|matcher| matcher.is_match(queue))
    };
    let matching: Vec<_> = policies.iter().filter(matches).collect();
    let mut harms = Vec::new();
    let applying = matching.iter().filter(|policy| !matching.iter().any(|other| other.outranks(policy)));
    for Policy { name, definition, .. } in applying {
        harms.extend(HARMFUL_IN_PLACE.iter().filter_map(|(key, harm)| {
            let value = definition.get(*key)?;
            Some(format!("policy `{name}` sets {key} {value} on `{queue}`: {harm}; narrow its pattern"))
        }));
    }
    harms
}
