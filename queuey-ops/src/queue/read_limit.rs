//! Stops the reading of a quorum queue before its jobs are isolated, on RabbitMQ 4.0 to 4.2.
//!
//! These versions count each read as a delivery, and show a job's count only in a delivery. So a command can spare all
//! jobs except the one at which it stops.

use serde_json::Value;

use crate::{
    Letter,
    broker::{
        management::{Management, Policy},
        policy_scope::PolicyScope,
    },
};

/// Property with the broker's count of earlier deliveries. The transport sets it only if a read raises that count.
const DELIVERY_COUNT: &str = "delivery-count";

/// Delivery limit of a quorum queue that has neither the argument nor a policy.
const DEFAULT_LIMIT: u64 = 20;

/// Number of redeliveries above which a job of a quorum queue becomes a dead letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReadLimit(u64);

impl ReadLimit {
    /// Returns the limit of a quorum queue, or the broker's default if the API doesn't show the queue's settings.
    pub(crate) async fn of(api: Option<&Management>, queue: &str) -> Self {
        let Some(api) = api else { return ReadLimit(DEFAULT_LIMIT) };
        let queues = api.list_queues().await.unwrap_or_default();
        let policies = api.policies().await.unwrap_or_default();
        let seen = queues.iter().find(|seen| seen.name == queue);
        let argument = seen.and_then(|seen| seen.argument("x-delivery-limit")?.as_i64());
        let applying = PolicyScope::new(&policies, &queues).applying(queue);
        let limit_of = |policy: &Policy| policy.definition.get("delivery-limit")?.as_i64();
        Self::lowest(argument, applying.into_iter().filter_map(limit_of))
    }

    /// Lowers the limit to the queue's own `redelivery_limit`, if that is known.
    pub(crate) fn at_most(self, limit: Option<u32>) -> Self {
        ReadLimit(limit.map_or(self.0, |limit| self.0.min(limit.into())))
    }

    /// Combines the queue's argument, which is twice its `redelivery_limit`, with its policies. A negative value is no limit.
    fn lowest(argument: Option<i64>, policies: impl IntoIterator<Item = i64>) -> Self {
        let unsigned = |limit| u64::try_from(limit).unwrap_or(u64::MAX);
        let of_workers = argument.map(|limit| unsigned(limit) / 2);
        let limits = policies.into_iter().map(unsigned).chain(of_workers);
        ReadLimit(limits.min().unwrap_or(DEFAULT_LIMIT))
    }

    /// Returns the warning with which a command must stop at this job. `None` if the command may continue.
    pub(crate) fn warning(self, queue: &str, letter: &Letter) -> Option<String> {
        let of_broker = letter.message.properties.get(DELIVERY_COUNT).and_then(Value::as_u64)?;
        let of_workers = letter.envelope.as_ref().map_or(0, |job| job.redeliveries);
        let count = of_broker + u64::from(of_workers) + 1;
        let job = letter.info.id.map_or_else(|| "a message".to_owned(), |id| format!("job {id}"));
        self.is_endangered(count).then(|| {
            format!(
                "stopped at {job} of `{queue}`, which now has {count} redeliveries; workers isolate a job from {} on, and \
                 above {} it becomes a dead letter; don't repeat the command until workers have run these jobs: RabbitMQ \
                 4.0 to 4.2 shows the count only in a delivery, so even a command that stops adds a redelivery to one job",
                self.isolation_threshold(),
                self.0
            )
        })
    }

    /// Returns `true` if one more redelivery after `count` would isolate a job.
    fn is_endangered(self, count: u64) -> bool {
        count + 1 >= self.isolation_threshold()
    }

    /// Returns the count from which a worker isolates a job.
    fn isolation_threshold(self) -> u64 {
        self.0.div_ceil(2).max(2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_stops_one_redelivery_before_half_of_the_lowest_limit() {
        for (argument, policies, first_endangered) in [
            (Some(40), vec![], Some(9)),
            (Some(40), vec![10, -1], Some(4)),
            (Some(40), vec![1_000], Some(9)),
            (None, vec![], Some(9)),
            (None, vec![100], Some(49)),
            (None, vec![-1], None),
            (Some(-1), vec![], None),
        ] {
            let limit = ReadLimit::lowest(argument, policies);
            assert_eq!((1..1_000).find(|count| limit.is_endangered(*count)), first_endangered, "{limit:?}");
        }
    }
}
