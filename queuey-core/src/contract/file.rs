//! The format of a contract file.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::json::{Json, OneLine, Path};
use crate::raw_json::{parse_pointer, pointer};

/// The version of a file, which also selects the generated payloads and the checks.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Format {
    /// Fewer payloads and checks. They never change, so that such a file passes until its program changes.
    First = 1,
    Current = 2,
}

/// The queues and jobs of a release, by their names.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Release {
    format: u32,
    /// The name of the control log. A file may lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) control_log: Option<String>,
    pub(super) queues: BTreeMap<String, QueueEntry>,
    pub(super) jobs: BTreeMap<String, JobEntry>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct QueueEntry {
    /// The arguments that the broker refuses to change.
    pub(super) arguments: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) shards: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) drains: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) priority: Option<u8>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct JobEntry {
    pub(super) queues: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) aliases: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<KeyEntry>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) subscription: Option<Subscription>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) priority: Option<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unique: Option<UniqueEntry>,
    pub(super) payload: Shape,
    /// The payloads of earlier releases that the type reads, but no longer writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) earlier: Vec<Shape>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) signal: Option<SignalEntry>,
}

/// The values of a job's signal, in the form of its payloads.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SignalEntry {
    pub(super) value: Shape,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) earlier: Vec<Shape>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UniqueEntry {
    pub(super) until_started: bool,
    pub(super) key: KeyEntry,
}

/// The intake queue of a job, and its routing keys by exchange.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Subscription {
    pub(super) intake: String,
    pub(super) bindings: BTreeMap<String, BTreeSet<String>>,
}

/// The key of a payload's example, and the fields on which it depends.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct KeyEntry {
    pub(super) fields: Vec<String>,
    pub(super) example: String,
    /// The key after a change of each of the `fields`. Only an example with equal values has them, because its own key
    /// doesn't show the order of these fields. A file may lack them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) variations: Vec<String>,
}

impl KeyEntry {
    /// Returns `true` if `new` has everything that this entry records.
    pub(super) fn is_kept_by(&self, new: &KeyEntry) -> bool {
        self.fields == new.fields
            && self.example == new.example
            && (self.variations.is_empty() || self.variations == new.variations)
    }
}

/// The payloads that a type can write: an example, and other values for its parts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Shape {
    pub(super) example: Json,
    /// Values by JSON pointer. Each makes one payload by replacing that part of the example.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    variations: BTreeMap<String, BTreeSet<OneLine>>,
    /// Payloads by the JSON pointer of a field that the type omits. Each has the value that the omission stands for.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    omitted: BTreeMap<String, BTreeSet<OneLine>>,
}

impl Shape {
    pub(super) fn new(
        example: Json,
        others: impl IntoIterator<Item = Json>,
        omitted: impl IntoIterator<Item = (Path, Json)>,
    ) -> Self {
        let mut variations: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for other in others.into_iter().filter(|other| *other != example) {
            let path = other.difference(&example);
            variations.entry(pointer(&path)).or_default().extend(other.get(&path).cloned().map(OneLine));
        }
        let mut shape = Shape { example, variations, omitted: BTreeMap::new() };
        for (path, payload) in omitted {
            shape.omitted.entry(pointer(&path)).or_default().insert(OneLine(payload));
        }
        shape
    }

    /// Returns the example and all variations.
    pub(super) fn payloads(&self) -> impl Iterator<Item = Json> {
        [self.example.clone()].into_iter().chain(self.variations().map(|(_, payload)| payload))
    }

    /// Returns the path of each omitted field, with a payload that has the field's value.
    pub(super) fn omitted(&self) -> impl Iterator<Item = (Path, Json)> {
        self.omitted.iter().flat_map(|(pointer, payloads)| {
            payloads.iter().map(|OneLine(payload)| (parse_pointer(pointer), payload.clone()))
        })
    }

    /// Returns the payloads besides the example, each with the path of its difference.
    pub(super) fn variations(&self) -> impl Iterator<Item = (Path, Json)> {
        self.variations.iter().flat_map(move |(pointer, values)| {
            values.iter().map(move |OneLine(value)| {
                let path = parse_pointer(pointer);
                let payload = self.example.with(&path, value.clone());
                (path, payload)
            })
        })
    }
}

impl Release {
    pub(super) fn new(
        format: Format,
        queues: BTreeMap<String, QueueEntry>,
        jobs: BTreeMap<String, JobEntry>,
    ) -> Self {
        Release { format: format as u32, control_log: None, queues, jobs }
    }

    pub(super) fn format(&self) -> Format {
        if self.format == Format::First as u32 { Format::First } else { Format::Current }
    }

    /// Returns a copy without the payloads of earlier releases.
    pub(super) fn without_earlier(&self) -> Self {
        let mut copy = self.clone();
        copy.jobs.values_mut().for_each(|job| job.earlier.clear());
        copy
    }

    /// Reads a file, which may have a byte order mark and any line endings. The error describes the cause.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Header {
            format: u32,
        }
        let text = str::from_utf8(bytes).map_err(|_| "it is not UTF-8; save it in that encoding")?;
        let text = text.trim_start_matches('\u{feff}');
        let is_mark = |line: &str| {
            ["<<<<<<<", "|||||||", "=======", ">>>>>>>"].iter().any(|mark| line.starts_with(mark))
        };
        let marks: Vec<_> =
            text.lines().zip(1..).filter(|(line, _)| is_mark(line)).map(|(_, at)| format!("{at}")).collect();
        if !marks.is_empty() {
            return Err(format!(
                "it has merge conflict marks in the lines {}; keep the side that is deployed, and run the test again",
                marks.join(", ")
            ));
        }
        let invalid = |error| format!("it is no contract ({error}); restore it from version control");
        match serde_json::from_str(text).map_err(invalid)? {
            Header { format: 1 | 2 } => serde_json::from_str(text).map_err(invalid),
            Header { format } => {
                Err(format!("it has format {format}, and this version of queuey reads only 1 and 2"))
            }
        }
    }

    pub(super) fn to_text(&self) -> String {
        let text = serde_json::to_string_pretty(self);
        text.unwrap_or_else(|error| unreachable!("a contract is always JSON: {error}")) + "\n"
    }
}
