//! Counts dead letters by reason, type and payload field, in bounded memory. No I/O.

use std::{cmp::Reverse, collections::BTreeMap};

use queuey_core::Envelope;
use queuey_ops::{Letter, reason_pattern};
use serde::Serialize;

use crate::{
    format::{epoch_ms, truncate},
    payload::{self, MAX_FIELDS},
};

/// Maximum number of groups, and of different values of one field.
const MAX_DISTINCT: usize = 200;

/// Limits on the text of one dead letter. An export has the whole text.
const MAX_PAYLOAD_CHARS: usize = 32_768;
const MAX_REASON_CHARS: usize = 4_096;
const MAX_NAME_CHARS: usize = 255;
const MAX_LIST_ITEMS: usize = 50;

/// Numbers of dead letters by value.
pub(crate) type Counts = BTreeMap<String, u64>;

#[derive(Debug, Default)]
pub(crate) struct Summary {
    pub(crate) matched: u64,
    /// Groups by cause and reason pattern.
    groups: BTreeMap<(String, String), Group>,
    pub(crate) types: Counts,
    /// Counts by JSON pointer.
    fields: BTreeMap<String, Counts>,
}

/// Dead letters with the same cause and a similar reason.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Group {
    pub(crate) cause: String,
    /// The words that all reasons share, with `…` for the others.
    pub(crate) reason: String,
    /// Value of the filter `like` that selects the group.
    pub(crate) like: String,
    pub(crate) count: u64,
    pub(crate) last_ms: Option<u64>,
}

/// One dead letter.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Entry {
    pub(crate) id: Option<String>,
    /// `None` if the message is not a job.
    pub(crate) job_type: Option<String>,
    pub(crate) cause: String,
    pub(crate) reason: String,
    pub(crate) attempts: Option<u32>,
    pub(crate) replays: u32,
    pub(crate) enqueued_ms: Option<u64>,
    pub(crate) dead_ms: Option<u64>,
    /// JSON text of the payload, or the body if the message is not a job.
    pub(crate) payload: String,
    pub(crate) is_truncated: bool,
    /// Names and values of the job's metadata and other optional properties.
    pub(crate) properties: Vec<(String, String)>,
    /// Type and queue of the later jobs in the job's chain.
    pub(crate) chain: Vec<(String, String)>,
    pub(crate) earlier_errors: Vec<queuey_core::AttemptError>,
    #[serde(skip)]
    pub(crate) fields: Vec<(String, String)>,
}

impl Summary {
    pub(crate) fn add(&mut self, letter: &Letter) {
        self.matched += 1;
        self.add_to_group(&letter.info.cause, &letter.info.reason, letter.info.dead_at.map(epoch_ms));
        let Some(job) = &letter.envelope else { return };
        increment(&mut self.types, truncate(&job.job_type, MAX_NAME_CHARS));
        for (pointer, value) in payload::fields(&job.payload) {
            if self.fields.len() < MAX_FIELDS || self.fields.contains_key(&pointer) {
                increment(self.fields.entry(pointer).or_default(), value);
            }
        }
    }

    fn add_to_group(&mut self, cause: &str, reason: &str, dead_ms: Option<u64>) {
        let key = (truncate(cause, MAX_NAME_CHARS), reason_pattern(reason));
        if let Some(group) = self.groups.get_mut(&key) {
            (group.count, group.last_ms) = (group.count + 1, group.last_ms.max(dead_ms));
            if group.reason != reason {
                let words = group.reason.split_whitespace().zip(reason.split_whitespace());
                group.reason = words
                    .map(|(one, other)| if one == other { one } else { "…" })
                    .collect::<Vec<_>>()
                    .join(" ");
            }
        } else if self.groups.len() < MAX_DISTINCT {
            let ((cause, like), reason) = (key.clone(), truncate(reason, MAX_NAME_CHARS));
            self.groups.insert(key, Group { cause, reason, like, count: 1, last_ms: dead_ms });
        }
    }

    /// Returns the groups, largest first.
    pub(crate) fn groups(&self) -> Vec<Group> {
        let mut groups: Vec<_> = self.groups.values().cloned().collect();
        groups.sort_by_key(|group| Reverse(group.count));
        groups
    }

    /// Returns the payload fields whose values repeat, such as a customer, unlike an order number.
    pub(crate) fn repeating_fields(&self) -> BTreeMap<String, Counts> {
        let repeats = |counts: &Counts| counts.values().sum::<u64>() >= 2 * counts.len() as u64;
        self.fields
            .iter()
            .filter(|(_, counts)| repeats(counts))
            .map(|(pointer, counts)| (pointer.clone(), counts.clone()))
            .collect()
    }
}

fn increment(counts: &mut Counts, value: String) {
    if counts.len() < MAX_DISTINCT || counts.contains_key(&value) {
        *counts.entry(value).or_default() += 1;
    }
}

impl Entry {
    pub(crate) fn new(letter: &Letter) -> Self {
        let (info, job) = (&letter.info, letter.envelope.as_ref());
        let text =
            job.map_or_else(|| String::from_utf8_lossy(&letter.message.body), |job| job.payload.get().into());
        let (payload, chain) =
            (truncate(&text, MAX_PAYLOAD_CHARS), job.and_then(|job| job.rest_of_chain().ok()));
        Entry {
            id: info.id.map(|id| id.to_string()),
            job_type: job.map(|job| truncate(&job.job_type, MAX_NAME_CHARS)),
            cause: truncate(&info.cause, MAX_NAME_CHARS),
            reason: truncate(&info.reason, MAX_REASON_CHARS),
            attempts: info.attempts,
            replays: info.replays,
            enqueued_ms: info.enqueued_at.map(epoch_ms),
            dead_ms: info.dead_at.map(epoch_ms),
            is_truncated: payload != text,
            payload,
            properties: job.map(properties).unwrap_or_default(),
            earlier_errors: job.map(queuey_core::Envelope::attempt_errors).unwrap_or_default(),
            chain: bounded(chain.iter().flatten().map(|job| (&*job.job_type, &*job.queue))),
            fields: job.map(|job| payload::fields(&job.payload)).unwrap_or_default(),
        }
    }
}

fn properties(job: &Envelope) -> Vec<(String, String)> {
    let (key, shard) = (job.order_key(), job.shard());
    let optional = [
        ("Order key", key.as_deref()),
        ("Shard", shard.as_deref()),
        ("Correlation id", job.correlation_id.as_deref()),
        ("Trace", job.trace.as_ref().map(|trace| trace.traceparent())),
    ];
    let present = optional.into_iter().filter_map(|(name, value)| Some((name, value?)));
    bounded(present.chain(job.metadata.iter().map(|(name, value)| (&**name, &**value))))
}

fn bounded<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<(String, String)> {
    pairs
        .take(MAX_LIST_ITEMS)
        .map(|(name, value)| (truncate(name, MAX_NAME_CHARS), truncate(value, MAX_NAME_CHARS)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_that_differ_in_ids_form_one_group_and_groups_are_bounded() {
        let mut summary = Summary::default();
        for number in 0..500 {
            summary.add_to_group("fatal", &format!("order {number} got status 503"), Some(number));
            summary.add_to_group(&number.to_string(), "", None);
        }
        let groups = summary.groups();
        assert_eq!(
            (&*groups[0].reason, groups[0].count, groups.len()),
            ("order … got status 503", 500, MAX_DISTINCT)
        );
        assert!(
            groups.iter().all(|group| !group.like.is_empty() && reason_pattern(&group.like) == group.like)
        );
    }
}
