//! Counts dead letters by reason, type and payload field, in bounded memory. No I/O.

use std::collections::BTreeMap;

use queuey_core::{Envelope, events::CAUSE_KEY};
use queuey_ops::{Edit, Letter, reason_group};
use serde::Serialize;

use super::tally::{Counter, Tally};
use crate::{
    format::{abridge, epoch_ms, truncate},
    hidden::{Hidden, Shown},
    payload::{self, MAX_FIELDS, PLACEHOLDER},
};

/// Maximum number of groups in a view, and of values of one field.
const MAX_LISTED: usize = 200;

/// Limits on the counters: of groups or of one field's values, of fields, and of the values of all fields.
const MAX_COUNTERS: usize = 10_000;
const MAX_COUNTED_FIELDS: usize = 256;
const MAX_COUNTED_VALUES: usize = MAX_FIELDS * MAX_COUNTERS;

/// Count from which one value makes its field a suggestion, even if the other values are unique.
const MIN_NOTABLE_COUNT: u64 = 10;

/// Name of the job types in [`Summary::lower_bounds`]. The other names are JSON pointers.
pub(crate) const TYPES: &str = "type";

/// Limits on the text of one dead letter. An export has the whole text.
const MAX_PAYLOAD_CHARS: usize = 32_768;
const MAX_CHAINED_PAYLOAD_CHARS: usize = 2_048;
const MAX_REASON_CHARS: usize = 4_096;
const MAX_NAME_CHARS: usize = 255;
const MAX_LIST_ITEMS: usize = 50;

/// Numbers of dead letters by value.
pub(crate) type Counts = BTreeMap<String, u64>;

#[derive(Debug, Default)]
pub(crate) struct Summary {
    pub(crate) matched: u64,
    /// Shared words and latest time of death, by cause and reason group.
    groups: Tally<(String, String), (String, Option<u64>)>,
    types: Tally<String>,
    /// Values by JSON pointer.
    fields: Tally<String, Tally<String>>,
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
    /// `true` if the group may have more dead letters than `count`.
    pub(crate) is_lower_bound: bool,
    pub(crate) last_ms: Option<u64>,
}

/// One dead letter.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Entry {
    pub(crate) id: Option<String>,
    pub(crate) fingerprint: String,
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
    /// `true` if the payload has a placeholder for a hidden part.
    pub(crate) is_hidden: bool,
    /// The order key, or a placeholder if it is hidden. `None` if the job has no key.
    pub(crate) order_key: Option<String>,
    /// Names and values of the job's metadata and other optional properties.
    pub(crate) properties: Vec<(String, String)>,
    /// Type and queue of the later jobs in the job's chain.
    pub(crate) chain: Vec<(String, String)>,
    /// JSON text of the payloads of `chain`, shortened if necessary.
    pub(crate) chain_payloads: Vec<String>,
    pub(crate) earlier_errors: Vec<queuey_core::AttemptError>,
    /// The states of the job before its edits, without their hidden parts.
    pub(crate) edits: Vec<Edit>,
    #[serde(skip)]
    pub(crate) fields: Vec<(String, String)>,
}

impl Summary {
    pub(crate) fn add(&mut self, letter: &Letter) {
        self.matched += 1;
        self.add_to_group(&letter.info.cause, &letter.info.reason, letter.info.dead_at.map(epoch_ms));
        let Some(job) = &letter.envelope else { return };
        self.types.add(truncate(&job.job_type, MAX_NAME_CHARS), MAX_COUNTERS, || ());
        for (pointer, value) in payload::fields(&job.payload) {
            self.add_value(pointer, value);
        }
    }

    fn add_to_group(&mut self, cause: &str, reason: &str, dead_ms: Option<u64>) {
        let like = reason_group(reason);
        let key = (truncate(cause, MAX_NAME_CHARS), like.clone());
        let words = Vec::from_iter(reason.split_whitespace());
        let first = || (abridge(&words.join(" "), MAX_REASON_CHARS), None);
        let (shared, last_ms) = self.groups.add(key, MAX_COUNTERS, first);
        *last_ms = dead_ms.max(*last_ms);
        if !shared.split(' ').eq(words.iter().copied()) {
            *shared = shared_words(shared, &words, like);
        }
    }

    fn add_value(&mut self, pointer: String, value: String) {
        let capacity = MAX_COUNTED_VALUES / self.fields.len().max(MAX_FIELDS);
        self.fields.add(pointer, MAX_COUNTED_FIELDS, Tally::default).add(value, capacity, || ());
    }

    /// Frees the counters that no view lists. Call it after the last dead letter.
    pub(crate) fn shrink(&mut self) {
        self.groups.shrink(MAX_LISTED);
        self.types.shrink(MAX_LISTED);
        self.fields.values_mut().for_each(|values| values.shrink(MAX_LISTED));
    }

    /// Returns the largest groups, largest first.
    pub(crate) fn groups(&self) -> Vec<Group> {
        let largest = self.groups.largest(MAX_LISTED).into_iter();
        largest
            .map(|((cause, like), counter)| Group {
                cause: cause.clone(),
                reason: counter.value.0.replace('⋯', "…"),
                like: like.clone(),
                count: counter.count,
                is_lower_bound: counter.is_lower_bound(),
                last_ms: counter.value.1,
            })
            .collect()
    }

    pub(crate) fn types(&self) -> Counts {
        counts(&self.types)
    }

    /// Returns the payload fields whose values repeat, such as a customer, unlike an order number.
    pub(crate) fn repeating_fields(&self) -> BTreeMap<String, Counts> {
        self.listed_fields().map(|(pointer, field)| (pointer.clone(), counts(&field.value))).collect()
    }

    /// Returns the listed fields, and [`TYPES`], if their counts may be too low.
    pub(crate) fn lower_bounds(&self) -> Vec<String> {
        let may_be_low = |values: &Tally<String>| {
            values.largest(MAX_LISTED).iter().any(|(_, counter)| counter.is_lower_bound())
        };
        let fields =
            self.listed_fields().filter(|(_, field)| field.is_lower_bound() || may_be_low(&field.value));
        fields
            .map(|(pointer, _)| pointer.clone())
            .chain(may_be_low(&self.types).then(|| TYPES.to_owned()))
            .collect()
    }

    fn listed_fields(&self) -> impl Iterator<Item = (&String, &Counter<Tally<String>>)> {
        let repeating = self.fields.largest(MAX_COUNTED_FIELDS).into_iter().filter(|(_, field)| {
            field.count >= 2 * field.value.created
                || field.value.largest(1).iter().any(|(_, value)| value.count >= MIN_NOTABLE_COUNT)
        });
        repeating.take(MAX_FIELDS)
    }
}

/// Returns the words that two reasons share. Each other word comes from `like`, the pattern of their group. Returns that pattern
/// for a reason that is too long to have a word in it for each of its own.
fn shared_words(one: &str, other: &[&str], like: String) -> String {
    if [one, &like].iter().any(|text| text.split(' ').count() != other.len()) {
        return like;
    }
    let words = one.split(' ').zip(other).zip(like.split(' '));
    Vec::from_iter(words.map(|((one, other), pattern)| if one == *other { one } else { pattern })).join(" ")
}

fn counts(values: &Tally<String>) -> Counts {
    values.largest(MAX_LISTED).into_iter().map(|(value, counter)| (value.clone(), counter.count)).collect()
}

impl Entry {
    pub(crate) fn new(Shown { letter, fingerprint, is_hidden }: &Shown, hidden: &Hidden) -> Self {
        let (info, job) = (&letter.info, letter.envelope.as_ref());
        let text =
            job.map_or_else(|| String::from_utf8_lossy(&letter.message.body), |job| job.payload.get().into());
        let (payload, chain) =
            (truncate(&text, MAX_PAYLOAD_CHARS), job.and_then(|job| job.rest_of_chain().ok()));
        let key = job.and_then(Envelope::order_key);
        let shows_key =
            key.as_ref().is_none_or(|key| hidden.shows_order_key(key, job.map(|job| &*job.payload)));
        let order_key = key.map(|key| truncate(if shows_key { &key } else { PLACEHOLDER }, MAX_NAME_CHARS));
        let chained_payload =
            |job: &Envelope| truncate(&hidden.payload(&job.payload), MAX_CHAINED_PAYLOAD_CHARS);
        Entry {
            id: info.id.map(|id| id.to_string()),
            fingerprint: fingerprint.to_string(),
            job_type: job.map(|job| truncate(&job.job_type, MAX_NAME_CHARS)),
            cause: truncate(&info.cause, MAX_NAME_CHARS),
            reason: truncate(&info.reason, MAX_REASON_CHARS),
            attempts: info.attempts,
            replays: info.replays,
            enqueued_ms: info.enqueued_at.map(epoch_ms),
            dead_ms: info.dead_at.map(epoch_ms),
            is_truncated: payload != text,
            payload,
            is_hidden: *is_hidden,
            properties: job
                .map(|job| properties(job, order_key.as_deref(), shows_key, hidden))
                .unwrap_or_default(),
            order_key,
            earlier_errors: job.map(queuey_core::Envelope::attempt_errors).unwrap_or_default(),
            chain: bounded(chain.iter().flatten().map(|job| (&*job.job_type, &*job.queue))),
            chain_payloads: chain.iter().flatten().take(MAX_LIST_ITEMS).map(chained_payload).collect(),
            edits: Edit::all_of(letter)
                .into_iter()
                .take(MAX_LIST_ITEMS)
                .map(|edit| hidden.edit(edit))
                .collect(),
            fields: job.map(|job| payload::fields(&job.payload)).unwrap_or_default(),
        }
    }
}

fn properties(job: &Envelope, key: Option<&str>, shows_key: bool, hidden: &Hidden) -> Vec<(String, String)> {
    // The shard is a hash of the key.
    let shard = job.shard().filter(|_| shows_key);
    let optional = [
        ("Order key", key),
        ("Shard", shard.as_deref()),
        ("Correlation id", job.correlation_id.as_deref()),
        ("Caused by", job.metadata.get(CAUSE_KEY).map(String::as_str)),
        ("Trace", job.trace.as_ref().map(|trace| trace.traceparent())),
    ];
    let present = optional.into_iter().filter_map(|(name, value)| Some((name, value?)));
    // Tags often come from payloads. The entries of a unique key are hashes, from which a reader could guess a hidden value.
    let is_derived = |name: &str| {
        ["queuey.tag.", "queuey.unique", "queuey.until-started"].iter().any(|it| name.starts_with(it))
    };
    let metadata = job.metadata.iter().filter(|(name, _)| hidden.is_empty() || !is_derived(name));
    let metadata = metadata.filter(|(name, _)| *name != CAUSE_KEY);
    bounded(present.chain(metadata.map(|(name, value)| (&**name, &**value))))
}

fn bounded<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<(String, String)> {
    pairs
        .take(MAX_LIST_ITEMS)
        .map(|(name, value)| (truncate(name, MAX_NAME_CHARS), truncate(value, MAX_NAME_CHARS)))
        .collect()
}

#[cfg(test)]
mod tests {
    use queuey_core::operate::{Death, Message};

    use super::*;

    /// Returns a different word without digits for each number.
    fn word(number: u64) -> String {
        number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'a')).collect()
    }

    #[test]
    fn the_cause_and_the_correlation_id_have_their_own_labels() {
        let mut job = Envelope::raw("t", "q", Box::default());
        job.metadata.insert(CAUSE_KEY.to_owned(), "parent".to_owned());
        job.correlation_id = Some("request".to_owned());
        let expected = [("Correlation id", "request"), ("Caused by", "parent")];
        let shown = properties(&job, None, true, &Hidden::default());
        assert_eq!(shown, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }

    #[test]
    fn hiding_a_field_also_hides_the_unique_key_and_a_payload_of_another_shape() {
        let payload = serde_json::value::to_raw_value(&serde_json::json!({ "pni": 4711 })).unwrap();
        let mut job = Envelope::raw("t", "q", payload);
        job.metadata.insert("queuey.unique".to_owned(), "4711".to_owned());
        job.metadata.insert("queuey.until-started".to_owned(), "4711".to_owned());
        let message = Message::new(job.to_bytes()).with_death(Death::new("q", "decode", ""));
        let mut hidden = Hidden::default();
        hidden.add("pin");
        let entry = Entry::new(&hidden.apply(Letter::from_message(message)), &hidden);
        assert_eq!((&*entry.payload, entry.properties), (r#""[hidden]""#, Vec::new()));
    }

    #[test]
    fn a_group_shows_the_text_that_its_reasons_share() {
        let mut summary = Summary::default();
        for number in 0..500 {
            let code = if number < 300 { "busy" } else { "paid" };
            summary.add_to_group(
                "fatal",
                &format!(r#"after 30 s: {{"code":"{code}","id":{number}}}"#),
                Some(number),
            );
        }
        let groups = summary.groups();
        let found: Vec<_> = groups.iter().map(|group| (&*group.reason, group.count, group.last_ms)).collect();
        let expected = [
            (r#"after 30 s: {"code":"busy","id":…}"#, 300, Some(299)),
            (r#"after 30 s: {"code":"paid","id":…}"#, 200, Some(499)),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn the_ten_largest_of_5_000_errors_and_customers_come_first_wherever_they_stand() {
        // The ten largest have 30 dead letters each, and the others 19 or 20.
        let (large, small) =
            ((0..300).map(|index| 4_990 + index % 10), (0..99_700).map(|index| index % 4_990));
        let last: Vec<u64> = small.chain(large).collect();
        let scattered = (0..100_000).map(|index| last[index * 7_919 % 100_000]).collect();
        for numbers in [scattered, last] {
            let mut summary = Summary::default();
            for (order, number) in numbers.into_iter().enumerate() {
                summary.add_to_group("fatal", &word(number), None);
                summary.add_value("/customer".to_owned(), word(number));
                summary.add_value("/order".to_owned(), order.to_string());
            }
            summary.shrink();
            let (groups, fields) = (summary.groups(), summary.repeating_fields());
            for (group, name) in groups.iter().zip((4_990..5_000).map(word)) {
                assert_eq!((&group.reason, group.count, group.is_lower_bound), (&name, 30, false));
                assert_eq!(fields["/customer"][&name], 30);
            }
            assert_eq!((groups.len(), fields.len(), summary.lower_bounds().len()), (MAX_LISTED, 1, 0));
        }
    }

    #[test]
    fn an_incident_after_too_many_errors_and_fields_is_listed_with_lower_bounds() {
        let mut summary = Summary::default();
        for number in 0..12_000 {
            summary.add_to_group("fatal", &word(number), None);
            summary.add_value(format!("/{number}"), String::new());
        }
        for _ in 0..70 {
            summary.add_to_group("fatal", "the bank is down", None);
            summary.add_value("/customer".to_owned(), "acme".to_owned());
        }
        let first = &summary.groups()[0];
        assert_eq!((&*first.reason, first.count, first.is_lower_bound), ("the bank is down", 70, true));
        assert_eq!(summary.repeating_fields()["/customer"]["acme"], 70);
        assert_eq!(summary.lower_bounds(), ["/customer"]);
    }
}
