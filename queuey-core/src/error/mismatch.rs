//! Differences between an existing queue and its declaration.

use super::Error;

/// An argument of a queue that is not as declared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// Its name.
    pub argument: String,
    /// What the queue has, as far as that is known.
    pub found: Option<String>,
    /// What was declared.
    pub wanted: String,
}

/// Builds the [`Error::QueueMismatch`] for a queue that exists with other arguments.
///
/// If `x-queue-type` differs, the error names only that argument, because the other differences follow from the type.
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
