//! Differences between an existing queue and its declaration.

use std::collections::BTreeSet;

use super::Error;

/// An argument of an existing queue that differs from the declaration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// Name of the argument.
    pub argument: String,
    /// Value of the existing queue. `None` if unknown.
    pub found: Option<String>,
    /// Declared value.
    pub wanted: String,
}

/// Builds the [`Error::QueueMismatch`] for a queue that exists with other arguments.
///
/// If `x-queue-type` differs, the error names only that argument, because the other differences follow from
/// the type.
pub fn queue_mismatch_error(queue: &str, differences: &[Difference]) -> Error {
    let kind = differences.iter().position(|difference| difference.argument == "x-queue-type");
    let differences = kind.map_or(differences, |kind| &differences[kind..=kind]);
    let list = |value: fn(&Difference) -> &str| differences.iter().map(value).collect::<Vec<_>>().join(", ");
    let any_found = differences.iter().any(|difference| difference.found.is_some());
    Error::QueueMismatch {
        queue: queue.to_owned(),
        argument: list(|difference| &difference.argument),
        found: any_found.then(|| list(|difference| difference.found.as_deref().unwrap_or("another value"))),
        wanted: list(|difference| &difference.wanted),
    }
}

/// Returns the message of [`Error::KindMismatch`], with one part for each type that was found.
pub(super) fn describe_kinds(queues: &[(String, String)]) -> String {
    let kinds: BTreeSet<&str> = queues.iter().map(|(_, kind)| kind.as_str()).collect();
    let describe = |kind| {
        let of_kind = queues.iter().filter(|(_, found)| found == kind);
        describe_kind(&Vec::from_iter(of_kind.map(|(name, _)| name.as_str())), kind)
    };
    Vec::from_iter(kinds.into_iter().map(describe)).join("\n")
}

fn describe_kind(names: &[&str], kind: &str) -> String {
    let found = match names {
        [name] => format!("queue `{name}` exists as a {kind} queue"),
        _ => format!("queues `{}` exist as {kind} queues", names.join("`, `")),
    };
    let first = names.first().unwrap_or(&"");
    let last_part = first.rsplit('.').next().unwrap_or(first);
    let rename = format!("a new name, as in `#[queue(name = \"{last_part}.v2\", drains = \"{last_part}\")]`");
    let advice = match kind {
        "classic" => format!(
            "to keep such a queue, give it `kind = \"classic\"`; to replace it with a quorum queue, which is the default, give it {rename}; \
             either way, a failed job gets 40 attempts and an attempt has 10 minutes, unless `retry(…)` and `timeout` say otherwise"
        ),
        "quorum" => format!(
            "to keep such a queue, leave out its `kind`; to replace it with a classic queue, give it {rename}"
        ),
        _ => "workers can't run jobs from it, so choose another `name`".to_owned(),
    };
    format!("{found}, and the broker can't change that: {advice}")
}
