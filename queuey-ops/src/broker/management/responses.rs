//! Answers of the management API. Every field may be missing.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use queuey_core::operate::Message;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

/// A queue in the answers of the management API.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct QueueSeen {
    /// Name of the queue.
    pub name: String,
    /// `true` if the queue survives a restart of the broker.
    pub durable: Option<bool>,
    /// Arguments that the queue was declared with.
    pub arguments: Option<Map<String, Value>>,
    /// Number of messages that are ready for delivery.
    pub messages_ready: Option<u64>,
    /// Number of messages that were delivered and not acknowledged yet.
    pub messages_unacknowledged: Option<u64>,
    /// Total number of messages: ready, unacknowledged, delayed in place, and expired but stuck in a delay
    /// queue because the destination queue is missing.
    pub messages: Option<u64>,
    #[serde(flatten)]
    pub(crate) placement: Placement,
}

/// A binding of a queue.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct BindingSeen {
    /// Name of the exchange.
    pub(super) source: String,
    pub(super) routing_key: String,
}

/// The nodes and the policies of a queue. The JSON types vary with the queue type and the broker's version.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct Placement {
    /// Name of the node that hosts a classic queue.
    pub(crate) node: Value,
    /// Names of the nodes that have a replica.
    pub(crate) members: Value,
    /// A word such as `running`, or `minority` if most replicas are down.
    pub(crate) state: Value,
    /// Name of the policy that applies, or null if no policy applies. `None` if the broker omits the field.
    #[serde(deserialize_with = "keep_null")]
    pub(crate) policy: Option<Value>,
    /// Name of the operator policy, in the same form.
    #[serde(deserialize_with = "keep_null")]
    pub(crate) operator_policy: Option<Value>,
}

fn keep_null<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(field).map(Some)
}

impl QueueSeen {
    /// Returns `true` if the broker says that no node serves the queue.
    pub(crate) fn is_out_of_service(&self) -> bool {
        matches!(self.placement.state.as_str(), Some("minority" | "down" | "crashed" | "stopped"))
    }

    /// Returns the number of jobs that wait inside a quorum queue, because of a policy `delayed-retry-type` or the
    /// option `retry_in_place` of 0.1.1. Includes dead letters that the broker has yet to route. `None` if the counts of a
    /// quorum queue are unknown.
    pub fn delayed_in_place(&self) -> Option<u64> {
        if !self.is_quorum() {
            return Some(0);
        }
        // The broker records the three counts together. Its `messages_delayed` needs the full statistics.
        Some(self.messages?.saturating_sub(self.messages_ready? + self.messages_unacknowledged?))
    }

    /// Returns the ordered queue that this queue is a shard of. `None` for any other queue.
    pub fn shard_owner(&self) -> Option<&str> {
        self.argument("x-single-active-consumer").and(queuey_core::backend::shard_owner(&self.name))
    }

    pub(crate) fn is_quorum(&self) -> bool {
        self.argument("x-queue-type").is_some_and(|kind| kind == "quorum")
    }

    pub(crate) fn is_stream(&self) -> bool {
        self.argument("x-queue-type").is_some_and(|kind| kind == "stream")
    }

    /// Returns the value of an argument, or `None` if the queue was declared without it.
    pub(crate) fn argument(&self, name: &str) -> Option<&Value> {
        self.arguments.as_ref()?.get(name)
    }

    /// Number of messages in every state. `None` for a queue whose node is down.
    pub(crate) fn total_messages(&self) -> Option<u64> {
        let ready_and_unacked =
            self.messages_ready.zip(self.messages_unacknowledged).map(|(ready, held)| ready + held);
        self.messages.max(ready_and_unacked)
    }
}

/// Merges two queue lists and sorts the result by name. Prefers the entries of `counted`, which have message
/// counts. Also returns `true` if `counted` contains every queue in `listed`.
pub(super) fn merge_queue_lists(listed: Vec<QueueSeen>, counted: Vec<QueueSeen>) -> (Vec<QueueSeen>, bool) {
    let by_name = |queues: Vec<QueueSeen>| queues.into_iter().map(|queue| (queue.name.clone(), queue));
    let counted: BTreeMap<String, QueueSeen> = by_name(counted).collect();
    let is_complete = listed.iter().all(|queue| counted.contains_key(&queue.name));
    let mut merged: BTreeMap<String, QueueSeen> = by_name(listed).collect();
    for (name, mut queue) in counted {
        // The list with counts omits the policies of classic queues and streams, and the members of streams.
        if let Some(listed) = merged.remove(&name) {
            queue.placement = listed.placement;
        }
        merged.insert(name, queue);
    }
    (merged.into_values().collect(), is_complete)
}

/// A message that was read from a queue and requeued.
#[derive(Deserialize)]
pub(super) struct FetchedMessage {
    payload: String,
    /// An object, or an empty list if the message has no properties.
    #[serde(default)]
    properties: Value,
    /// Number of the ready messages behind this one when it was read.
    #[serde(default)]
    pub(super) message_count: u64,
}

impl FetchedMessage {
    /// Returns the message, or `None` if the payload is not Base64. The request asks for Base64.
    pub(super) fn into_message(self) -> Option<Message> {
        let mut message = Message::new(STANDARD.decode(self.payload).ok()?);
        if let Some(Value::Object(headers)) = self.properties.get("headers") {
            message.headers = headers.clone();
        }
        Some(message)
    }
}

/// A page of the list of queues.
#[derive(Deserialize)]
pub(super) struct Page {
    pub(super) page_count: Option<usize>,
    pub(super) items: Vec<QueueSeen>,
}

/// A policy or an operator policy.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Policy {
    pub(crate) name: String,
    pub(crate) pattern: String,
    #[serde(rename = "apply-to")]
    pub(crate) apply_to: String,
    pub(crate) definition: Map<String, Value>,
    pub(crate) priority: i64,
    /// `true` for an operator policy, which applies in addition to the other policies.
    #[serde(skip)]
    pub(crate) is_operator_policy: bool,
}

impl Policy {
    /// Returns `true` if this policy replaces `other` on a queue that both match.
    pub(crate) fn outranks(&self, other: &Policy) -> bool {
        self.is_operator_policy == other.is_operator_policy && self.priority > other.priority
    }
}

/// Messages per second of a queue. The rates are some seconds old, and `None` if the queue had no messages
/// lately.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
#[non_exhaustive]
pub struct Rates {
    /// Rate of published messages.
    pub incoming: Option<f64>,
    /// Rate of acknowledged messages.
    pub outgoing: Option<f64>,
}

/// The statistics of a queue.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct QueueStats {
    pub(super) message_stats: MessageStats,
    /// Number of messages in the queue.
    messages_details: Samples,
    messages_ready_details: Samples,
    messages_unacknowledged_details: Samples,
    pub(super) consumers: Value,
    pub(super) messages: Value,
    pub(super) message_bytes: Value,
    /// Seconds since the Unix epoch, or another JSON type if the broker has no timestamp.
    pub(super) head_message_timestamp: Value,
}

/// The state of a delay level at one time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LevelSample {
    /// Number of the jobs that are neither ready nor unacknowledged.
    pub(crate) due: u64,
    /// The publishes less the level's length. It rises with each job that leaves, and falls with each that another level forwards.
    pub(crate) departed: i128,
}

/// Number of initial samples whose acks are ignored when arrivals are counted. The broker updates the ack
/// counter and the queue length up to this many samples apart.
const MAX_LAG_SAMPLES: usize = 3;

impl QueueStats {
    /// Returns the numbers of ready messages, oldest first.
    pub(super) fn ready(&self) -> Vec<u64> {
        self.messages_ready_details.values().collect()
    }

    /// Returns the samples of a delay level, oldest first.
    pub(super) fn level_samples(&self) -> Vec<LevelSample> {
        let ready = self.messages_ready_details.values().rev();
        let visible = ready.zip(self.messages_unacknowledged_details.values().rev());
        // A level has no such counter until a client publishes to it.
        let mut published = self.message_stats.publish_details.values().rev();
        let sample = |(all, (ready, held)): (u64, (u64, u64))| LevelSample {
            due: all.saturating_sub(ready + held),
            departed: i128::from(published.next().unwrap_or_default()) - i128::from(all),
        };
        let mut samples = Vec::from_iter(self.messages_details.values().rev().zip(visible).map(sample));
        samples.reverse();
        samples
    }

    /// Returns the number of messages that arrived in the sampled period. The broker doesn't count messages
    /// from a delay queue as published, so they are inferred from the acks and the change in queue length.
    pub(super) fn recent_arrivals(&self) -> u64 {
        let MessageStats { publish_details, ack_details } = &self.message_stats;
        // Allow for the lag, or a backlog that was draining at the start would count as arrivals.
        let late: Samples = ack_details.values().take(MAX_LAG_SAMPLES).collect();
        let initial_length = self.messages_details.values().take(MAX_LAG_SAMPLES).max().unwrap_or_default();
        let final_length = self.messages_details.values().next_back().unwrap_or_default();
        let delayed = (ack_details.growth() + final_length).saturating_sub(late.growth() + initial_length);
        publish_details.growth().max(delayed)
    }
}

/// Counts of published and acknowledged messages. Empty if the queue had no messages lately.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct MessageStats {
    pub(super) publish_details: Samples,
    pub(super) ack_details: Samples,
}

/// Time series of one statistic.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub(crate) struct Samples {
    pub(super) rate: Option<f64>,
    /// Samples, newest first.
    #[serde(default)]
    samples: Vec<Sample>,
}

impl Samples {
    /// Returns the sample values, oldest first.
    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.samples.iter().rev().map(|sample| sample.sample)
    }

    /// Returns by how much a counter has grown.
    fn growth(&self) -> u64 {
        self.values().max().unwrap_or_default() - self.values().min().unwrap_or_default()
    }
}

impl FromIterator<u64> for Samples {
    /// Collects sample values, which must be given oldest first.
    fn from_iter<I: IntoIterator<Item = u64>>(values: I) -> Self {
        let mut samples: Vec<Sample> = values.into_iter().map(|sample| Sample { sample }).collect();
        samples.reverse();
        Samples { rate: None, samples }
    }
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
struct Sample {
    sample: u64,
}

/// Response of `/api/overview`: the broker's version and statistics settings.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Overview {
    pub(crate) rabbitmq_version: Option<String>,
    pub(crate) disable_stats: Option<bool>,
    pub(crate) rates_mode: Option<String>,
}

/// A node of the broker.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) running: bool,
    /// Uptime of the Erlang VM in milliseconds at the last statistics collection. `None` if the node collects
    /// no statistics.
    pub(crate) uptime: Option<u64>,
    /// Bytes in use, and the bytes from which the node blocks publishers. They are no numbers if the node doesn't monitor them.
    pub(crate) mem_used: Value,
    pub(crate) mem_limit: Value,
    /// True if the node blocks publishers because it is short of memory.
    pub(crate) mem_alarm: bool,
    /// True if the node blocks publishers because it is short of disk space.
    pub(crate) disk_free_alarm: bool,
    /// Memory use, one sample per minute. Samples from before statistics collection began are 0. Unlike
    /// `uptime`, this also reveals a restart with `rabbitmqctl stop_app`.
    #[serde(rename = "mem_used_details")]
    pub(crate) memory: Samples,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct VirtualHost {
    pub(crate) default_queue_type: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Permissions {
    pub(crate) configure: String,
    pub(crate) write: String,
    pub(crate) read: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrivals_include_delayed_jobs_and_exclude_a_backlog() {
        for (published, acknowledged, messages, arrivals) in [
            (vec![0, 0, 2, 2, 2], vec![], vec![0, 0, 2, 2, 2], 2),
            (vec![], vec![7, 7, 7, 7, 8, 8, 9], vec![0; 7], 2),
            // A backlog is drained or moved.
            (vec![], vec![0, 0, 0, 0, 300, 500], vec![500, 500, 500, 500, 150, 0], 0),
            (vec![], vec![0, 0, 0, 0, 300, 501], vec![500, 500, 500, 500, 150, 0], 1),
            // Draining began before the first sample, and the two series are seconds apart.
            (vec![], vec![100, 200, 300, 400, 500, 500], vec![300, 200, 100, 0, 0, 0], 0),
            (vec![], vec![], vec![], 0),
        ] {
            let message_stats = MessageStats {
                publish_details: published.into_iter().collect(),
                ack_details: acknowledged.into_iter().collect(),
            };
            let stats = QueueStats {
                message_stats,
                messages_details: messages.into_iter().collect(),
                ..QueueStats::default()
            };
            assert_eq!(stats.recent_arrivals(), arrivals, "{:?}", stats.message_stats);
        }
    }

    #[test]
    fn an_uncounted_queue_is_listed_without_counts() {
        let queue =
            |name: &str, messages| QueueSeen { name: name.to_owned(), messages, ..QueueSeen::default() };
        let listed = || vec![queue("a", None), queue("b", None)];
        let all = || vec![queue("b", Some(2)), queue("a", Some(1)), queue("a", Some(1))];
        assert_eq!(
            merge_queue_lists(listed(), all()),
            (vec![queue("a", Some(1)), queue("b", Some(2))], true)
        );
        let cut_short = vec![queue("b", Some(2)), queue("new", Some(0))];
        let merged = merge_queue_lists(listed(), cut_short);
        assert_eq!(merged, (vec![queue("a", None), queue("b", Some(2)), queue("new", Some(0))], false));
    }
}
