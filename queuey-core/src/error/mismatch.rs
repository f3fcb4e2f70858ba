//! Differences between an existing queue and its declaration.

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
