//! Finds broker policies that drop jobs or release them early.

use std::collections::{BTreeMap, BTreeSet};

use queuey_core::{cancel::CANCEL_RETENTION, control::Problem};
use queuey_syntax::auxiliary::Auxiliary;
use serde_json::{Map, Value};

use crate::broker::{
    expiry, management::Policy, policy_scope::PolicyScope, queue_role::QueuesByRole, version::major_and_minor,
};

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

/// Policy key that makes a quorum queue hide requeued messages for a while.
const DELAYED_RETRY: &str = "delayed-retry-type";

/// Policy keys that are harmful on shards, beyond those of all work queues.
const HARMFUL_ON_SHARDS: [(&str, &str); 2] = [
    ("delivery-limit", "gives up on jobs that never ran, because each handover counts as a delivery"),
    (DELAYED_RETRY, "lets later jobs overtake the jobs that a handover requeues"),
];

/// Effect of a length limit on an intake queue. Unlike a producer, another service may ignore a refusal.
const LOSES_EVENTS: &str = "drops events, or refuses them, which only a publisher with confirms notices";

/// Policy keys that are harmful on intake queues, with their effects.
const HARMFUL_ON_INTAKE_QUEUES: [(&str, &str); 6] = [
    ("message-ttl", "drops events that wait for longer"),
    ("expires", "deletes queues with their events and bindings"),
    ("max-length", LOSES_EVENTS),
    ("max-length-bytes", LOSES_EVENTS),
    ("delivery-limit", "drops events, because each handover counts as a delivery"),
    (DELAYED_RETRY, "lets later events overtake the events that a handover requeues"),
];

/// Effect of a policy that removes the message of a state queue.
const LOSES_STATE: &str = "loses the attempts and due times of ordered jobs, or the former numbers of shards";

/// Effect of a policy that removes or hides the records in a permit queue.
const LOSES_PERMITS: &str = "loses the record of granted permits, so the next leader exceeds the rate";

/// Policy keys that remove or hide the records in a state queue or a permit queue.
const HARMFUL_TO_RECORDS: [&str; 6] =
    ["message-ttl", "expires", "max-length", "max-length-bytes", "delivery-limit", DELAYED_RETRY];

/// Age after which the records of a permit queue are useless: twice the longest period of a rate.
const MAX_PERMIT_AGE_MS: u64 = 2 * 60 * 60 * 1_000;

/// Effect of a policy that shortens a cancel log.
const LOSES_CANCELLATIONS: &str = "drops cancellations, so cancelled jobs run";

/// Policy keys that are harmful on the streams of a cancel log. A control log needs only its latest segment,
/// which the broker always keeps.
const HARMFUL_ON_CANCEL_STREAMS: [(&str, &str); 2] =
    [("max-age", LOSES_CANCELLATIONS), ("max-length-bytes", LOSES_CANCELLATIONS)];

/// Size that the message of a state queue is assumed to stay below.
const MAX_STATE_BYTES: u64 = 1 << 20;

/// Keys of length limits, each with the lowest value that only guards the broker against a runaway backlog.
const AMPLE_LENGTHS: [(&str, u64); 2] = [("max-length", 100_000), ("max-length-bytes", 100_000_000)];

/// Value of `overflow` that only classic queues know.
const REJECT_AND_DEAD_LETTER: &str = "reject-publish-dlx";

/// Returns the `overflow` that a policy amounts to on `queue`.
fn effective_overflow<'a>(definition: &'a Map<String, Value>, queue: &str, is_classic: bool) -> &'a str {
    // A hold queue would forward the refused job early.
    let is_hold_queue = matches!(Auxiliary::parse(queue), Some((_, Auxiliary::Hold(_))));
    match definition.get("overflow").and_then(Value::as_str) {
        Some(REJECT_AND_DEAD_LETTER) if is_classic && !is_hold_queue => "reject-publish",
        Some(REJECT_AND_DEAD_LETTER) if !is_classic => "drop-head",
        overflow => overflow.unwrap_or("drop-head"),
    }
}

/// Returns `true` if a policy rejects publishes to a full queue, and none of its length limits is low. Such a policy is
/// harmless on every queue. Providers set it by default.
fn is_ample_limit(definition: &Map<String, Value>, overflow: &str) -> bool {
    let is_ample =
        |(key, ample): (&str, u64)| definition.get(key).is_none_or(|limit| limit.as_u64() >= Some(ample));
    overflow == "reject-publish" && AMPLE_LENGTHS.into_iter().all(is_ample)
}

/// Returns `true` if a full `queue` loses nothing with this `overflow`, because its publishers repeat what it refuses.
fn refuses_safely(overflow: &str, kind: &str, queue: &str) -> bool {
    // Delay levels keep a job until the next queue accepts it, unlike classic hold queues.
    let is_level = matches!(Auxiliary::parse(queue), Some((_, Auxiliary::Level(_) | Auxiliary::KeyedLevel)));
    overflow == "reject-publish"
        && (is_level || !["delay queues", "permit queues", "intake queues"].contains(&kind))
}

/// Returns `true` if a potentially harmful policy `key` does harm `queue` when set to `value`.
fn is_harmful(key: &str, value: &Value, queue: &str) -> bool {
    let kind = Auxiliary::parse(queue).map(|(_, kind)| kind);
    let is_state = matches!(kind, Some(Auxiliary::ShardState | Auxiliary::ShardCounts));
    match key {
        // A state queue needs only its latest message.
        "max-length" if is_state => value.as_u64() == Some(0),
        "max-length-bytes" if is_state => value.as_u64().is_some_and(|bytes| bytes < MAX_STATE_BYTES),
        "message-ttl" | "expires" if kind == Some(Auxiliary::Permits) => {
            value.as_u64().is_some_and(|ms| ms < MAX_PERMIT_AGE_MS)
        }
        "max-age" => {
            value.as_str().and_then(age_in_seconds).is_none_or(|age| age < CANCEL_RETENTION.as_secs())
        }
        DELAYED_RETRY => value != "disabled",
        // The argument of a queue beats a policy. All queues of delayed jobs have an exchange as argument,
        // but only the lowest delay level and the classic hold queues also have a routing key.
        "dead-letter-routing-key" => matches!(kind, Some(Auxiliary::Level(1..) | Auxiliary::KeyedLevel)),
        "delivery-limit" => value.as_i64().is_some_and(|limit| limit >= 0),
        "consumer-timeout" => value.as_u64().is_some_and(|ms| ms < DEFAULT_ACK_TIMEOUT_MS),
        _ => true,
    }
}

/// Parses the `max-age` of a stream, such as `7D`.
fn age_in_seconds(age: &str) -> Option<u64> {
    let units = [('s', 1), ('m', 60), ('h', 3_600), ('D', 86_400), ('M', 30 * 86_400), ('Y', 365 * 86_400)];
    let (number, seconds) =
        units.into_iter().find_map(|(unit, seconds)| Some((age.strip_suffix(unit)?, seconds)))?;
    Some(number.parse::<u64>().ok()?.saturating_mul(seconds))
}

/// Default acknowledgement timeout of RabbitMQ.
const DEFAULT_ACK_TIMEOUT_MS: u64 = 30 * 60 * 1_000;

const NARROW: &str = "narrow its pattern";

const USE_REJECT_PUBLISH: &str = "narrow its pattern, or set overflow to reject-publish, because a quorum queue treats reject-publish-dlx as drop-head";

/// Name of a harmful policy and a description of its effect.
pub(crate) type HarmfulPolicy = (String, Problem);

/// Name of a kind of queue, the queues of that kind, and the policy keys that harm them.
type QueueGroup<'a> = (&'a str, &'a [String], &'a [(&'a str, &'a str)]);

/// Finds the policies that harm `queues` on this version of the broker.
pub(crate) fn harmful_policies(
    scope: &PolicyScope<'_>,
    queues: &QueuesByRole,
    version: Option<&str>,
) -> Vec<HarmfulPolicy> {
    // Since 4.3 a message that was only read doesn't count as delivered, and the consumers of workers set
    // their own timeout.
    let is_recent = version.and_then(major_and_minor).is_some_and(|version| version >= (4, 3));
    let on_this_version = |keys: [(&'static str, &'static str); 5]| -> Vec<_> {
        let is_harmless = |key: &str| is_recent && ["delivery-limit", "consumer-timeout"].contains(&key);
        keys.into_iter().filter(|(key, _)| !is_harmless(key)).collect()
    };
    let (on_work, on_dead) =
        (on_this_version(HARMFUL_ON_WORK_QUEUES), on_this_version(HARMFUL_ON_DEAD_LETTER_QUEUES));
    let has_levels =
        |owner: &str| scope.is_quorum(owner) || !queues.future.contains(&Auxiliary::Level(0).name(owner));
    let is_never_created = |name: &String| {
        queues.future.contains(name)
            && matches!(Auxiliary::parse(name), Some((owner, Auxiliary::Hold(_))) if has_levels(owner))
    };
    let delay_queues = Vec::from_iter(queues.hold.iter().filter(|name| !is_never_created(name)).cloned());
    let groups: [QueueGroup<'_>; 8] = [
        ("work queues", &queues.work, &on_work),
        ("delay queues", &delay_queues, &HARMFUL_ON_DELAY_QUEUES),
        ("dead-letter queues", &queues.dead, &on_dead),
        ("shards", &queues.shards, &HARMFUL_ON_SHARDS),
        ("intake queues", &queues.intakes, &HARMFUL_ON_INTAKE_QUEUES),
        ("state queues", &queues.states, &HARMFUL_TO_RECORDS.map(|key| (key, LOSES_STATE))),
        ("permit queues", &queues.permits, &HARMFUL_TO_RECORDS.map(|key| (key, LOSES_PERMITS))),
        ("cancel streams", &queues.cancel_streams, &HARMFUL_ON_CANCEL_STREAMS),
    ];
    let has_renewals = expiry::has_renewals(version);
    let mut harms: Vec<_> =
        groups.into_iter().flat_map(|group| find_harms(scope, group, &queues.future, has_renewals)).collect();
    harms.sort_by(|one, other| one.0.cmp(&other.0));
    harms
}

/// Describes each harmful key of the policies that apply to one group of queues. The `future` queues aren't counted.
fn find_harms(
    scope: &PolicyScope<'_>,
    (kind, queues, harmful): QueueGroup<'_>,
    future: &BTreeSet<String>,
    has_renewals: bool,
) -> Vec<HarmfulPolicy> {
    // Map from a policy's name and a harm to the number of affected queues.
    let mut affected = BTreeMap::<_, usize>::new();
    for queue in queues {
        for Policy { name, pattern, definition, .. } in scope.applying(queue) {
            let overflow = effective_overflow(definition, queue, scope.is_classic(queue));
            let refuses = is_ample_limit(definition, overflow) || refuses_safely(overflow, kind, queue);
            let expiry_ms = definition.get("expires").and_then(Value::as_u64);
            let is_renewed = has_renewals && expiry_ms.is_some_and(|ms| expiry::outlasts(queue, ms));
            let is_misread = overflow == "drop-head"
                && definition.get("overflow").is_some_and(|it| it == REJECT_AND_DEAD_LETTER);
            let delays = definition.contains_key("delayed-retry-min") && !scope.is_classic(queue);
            for (index, &(key, harm)) in harmful.iter().enumerate() {
                let is_limit = key.starts_with("max-length") || key == "overflow";
                let advice = match key {
                    "expires" if has_renewals => expiry::remedy(queue),
                    _ if is_limit && is_misread => USE_REJECT_PUBLISH,
                    _ => NARROW,
                };
                let is_inert =
                    is_limit && refuses || key == "expires" && is_renewed || key == DELAYED_RETRY && !delays;
                if let Some(value) =
                    definition.get(key).filter(|value| !is_inert && is_harmful(key, value, queue))
                {
                    let setting = format!("({pattern}) sets {key} {value}");
                    *affected.entry((name, index, setting, harm, advice)).or_default() +=
                        usize::from(!future.contains(queue));
                }
            }
        }
    }
    let described = affected.into_iter().map(|((name, _, setting, harm, advice), count)| {
        let count = if count == 0 { "future".to_owned() } else { count.to_string() };
        (name.clone(), Problem::from(format!("{setting} on {count} {kind}: {harm}")).advise(advice))
    });
    described.collect()
}
