//! Finds sources whose delivery limit drops messages, because the broker counts each stop of a worker as a delivery.

use std::collections::BTreeSet;

use super::finding::{Finding, Severity, advised, quoted};
use crate::{
    broker::{
        level_policy::AMPLE_LIMIT,
        management::{Management, Policy, QueueSeen},
        policy_scope::PolicyScope,
        version::major_and_minor,
    },
    survey::Survey,
};

/// Delivery limit of a quorum queue without an argument or a policy, from RabbitMQ 4.0 on.
const DEFAULT_LIMIT: i64 = 20;

/// First version that counts no nack as a delivery.
const FREE_NACKS: (u32, u32) = (4, 3);

/// Checks the sources that workers report. Other findings say if the management API doesn't answer.
pub(super) async fn check(api: &Management, survey: &Survey) -> Option<Finding> {
    let listed = survey.listed.as_deref().ok()?;
    let sources = survey.queues.values().flat_map(|queue| &queue.sources);
    let names = BTreeSet::from_iter(sources.map(|(name, _)| name));
    let quorum =
        Vec::from_iter(listed.iter().filter(|queue| queue.is_quorum() && names.contains(&queue.name)));
    if quorum.is_empty() {
        return None;
    }
    let version = major_and_minor(&api.overview().await.ok()?.rabbitmq_version?)?;
    let policies = api.policies().await.ok()?;
    judge(&quorum, &PolicyScope::new(&policies, listed), version)
}

fn judge(sources: &[&QueueSeen], scope: &PolicyScope<'_>, version: (u32, u32)) -> Option<Finding> {
    let limit_of = |policy: &Policy| policy.definition.get("delivery-limit")?.as_i64();
    let is_limited = |source: &&&QueueSeen| {
        let mut limits = Vec::from_iter(scope.applying(&source.name).into_iter().filter_map(limit_of));
        limits.extend(source.argument("x-delivery-limit").and_then(|limit| limit.as_i64()));
        is_in_reach(&limits, version)
    };
    let names = quoted(sources.iter().filter(is_limited).map(|source| &*source.name))?;
    let facts = format!(
        "the delivery limit of {names} can drop messages that wait in a worker, because this broker counts each stop of that worker"
    );
    let advice = "set the policy `delivery-limit` of each source to 2147483647 and remove any lower `x-delivery-limit`, or upgrade to RabbitMQ 4.3";
    Some(advised(Severity::Problem, "sources", &facts, advice))
}

/// Returns `true` if graceful stops can reach the lowest of the `limits` that a queue's argument and policies set.
fn is_in_reach(limits: &[i64], version: (u32, u32)) -> bool {
    // RabbitMQ 3 has no default limit, and treats a negative limit as zero.
    if version < (4, 0) {
        return limits.iter().any(|limit| *limit < AMPLE_LIMIT);
    }
    let limits = if limits.is_empty() { &[DEFAULT_LIMIT] } else { limits };
    version < FREE_NACKS && limits.iter().any(|limit| (0..AMPLE_LIMIT).contains(limit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_limit_is_in_reach_only_where_a_nack_counts() {
        for (limits, in_reach) in [
            (&[][..], [false, true, false]),
            (&[5], [true, true, false]),
            (&[-1], [true, false, false]),
            (&[2_147_483_647], [false, false, false]),
            (&[2_147_483_647, 5], [true, true, false]),
        ] {
            assert_eq!(
                [(3, 13), (4, 2), (4, 3)].map(|version| is_in_reach(limits, version)),
                in_reach,
                "{limits:?}"
            );
        }
    }
}
