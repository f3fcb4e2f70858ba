//! Checks the conditions under which the renewal by workers makes an `expires` policy harmless.

use std::collections::BTreeSet;

use queuey_core::control::Problem;
use queuey_syntax::auxiliary::Auxiliary;
use regex::Regex;

use super::finding::{Finding, Severity, finding};
use crate::broker::{expiry::outlasts, policy_scope::PolicyScope, queue_role::QueuesByRole};

/// Names each policy whose expiry the workers outlast, and reports the queues that a user may not renew. `reader` has the
/// name of that user and the pattern of its read permission, if they are known.
pub(super) fn check(
    scope: &PolicyScope<'_>,
    queues: &QueuesByRole,
    reader: Option<(&str, &str)>,
) -> Vec<Finding> {
    let expiries = |queue: &String| {
        let expiries = scope
            .applying(queue)
            .into_iter()
            .filter_map(|policy| Some((&*policy.name, policy.definition.get("expires")?.as_u64()?)));
        Vec::from_iter(expiries.filter(|(_, ms)| outlasts(queue, *ms)))
    };
    let renewed = [&queues.work, &queues.hold, &queues.dead, &queues.states].into_iter().flatten();
    let accepted = BTreeSet::from_iter(renewed.flat_map(expiries));
    let mut findings = Vec::from_iter(accepted.into_iter().map(|(name, ms)| {
        let detail = format!(
            "policy `{name}` sets expires {ms}: workers renew their queues, which the broker deletes after that time without a worker"
        );
        finding(Severity::Fine, "policies", detail)
    }));
    // Workers must be able to read all other renewed queues anyway.
    let counts = queues.states.iter().filter(|name| Auxiliary::ShardCounts.owner(name).is_some());
    let expiring = queues.dead.iter().chain(counts).filter(|queue| !expiries(queue).is_empty());
    findings.extend(reader.and_then(|(user, pattern)| check_reading(user, pattern, expiring)));
    findings
}

/// Reports the first of `queues` that `user` may not read. Another check reports a pattern that can't be parsed.
fn check_reading<'a>(
    user: &str,
    pattern: &str,
    mut queues: impl Iterator<Item = &'a String>,
) -> Option<Finding> {
    let matcher = Regex::new(pattern).ok()?;
    // In RabbitMQ, an empty pattern matches no name.
    let queue = queues.find(|queue| pattern.is_empty() || !matcher.is_match(queue))?;
    let facts = format!(
        "`{user}` lacks `read` on `{queue}`, so its workers can't keep an `expires` policy from deleting it"
    );
    let advice = "grant it under Admin in the management UI, or with `rabbitmqctl set_permissions`";
    Some(finding(Severity::Problem, "permissions", Problem::from(facts).advise(advice)))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::broker::management::Policy;

    #[test]
    fn dead_letters_need_the_read_permission_only_under_an_expiry() {
        let queues = QueuesByRole::new(&["q", "q.dead", "q.shard-counts"].map(str::to_owned), ".dead");
        for (key, read, expected) in [
            ("expires", ".*", &["workers renew"][..]),
            ("expires", "^q$", &["workers renew", "lacks `read` on `q.dead`"]),
            ("expires", "", &["workers renew", "lacks `read` on `q.dead`"]),
            ("expires", "dead", &["workers renew", "lacks `read` on `q.shard-counts`"]),
            ("max-length", "^q$", &[]),
        ] {
            let policy = json!([{ "name": "all", "pattern": ".*", "definition": { key: 86_400_000 } }]);
            let policies: Vec<Policy> = from_value(policy).unwrap();
            let found = check(&PolicyScope::new(&policies, &[]), &queues, Some(("me", read)));
            assert_eq!(found.len(), expected.len(), "{found:?}");
            assert!(found.iter().zip(expected).all(|(it, words)| it.detail.contains(words)), "{found:?}");
        }
    }
}
