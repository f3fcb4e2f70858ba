//! The errors of a job's earlier attempts.
//!
//! The field is stored with the unknown fields, so that a job that never fails pays nothing for it.

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use super::Envelope;

const FIELD: &str = "attempt_errors";

/// Maximum number of errors in a job.
const MAX_ERRORS: usize = 8;

const MAX_MESSAGE_BYTES: usize = 200;

/// Size from which a job records no errors, because they could make its retry too large for the broker.
pub(super) const MAX_JOB_BYTES: usize = 15 * 1024 * 1024;

/// The error of an attempt that was retried.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AttemptError {
    /// Number of the attempt. It starts at 1 again after a replay.
    pub attempt: u32,
    /// End of the attempt, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The error on one line. Beyond 200 bytes, its middle is left out.
    pub message: String,
}

impl Envelope {
    /// Returns the errors of the first retried attempt and of the latest seven, the oldest first. The error that has
    /// made a job a dead letter is the dead letter's reason instead.
    ///
    /// A job of 15 MiB or more records no errors.
    pub fn attempt_errors(&self) -> Vec<AttemptError> {
        let errors = raw_attempt_errors(self).and_then(|errors| serde_json::from_str(errors.get()).ok());
        errors.map(bounded).unwrap_or_default()
    }

    /// Adds the error of an attempt.
    pub(crate) fn record_error(&mut self, attempt: u32, at_ms: u64, reason: &str) {
        if self.estimated_size() < MAX_JOB_BYTES {
            let mut errors = self.attempt_errors();
            push_error(&mut errors, attempt, at_ms, reason);
            self.set_attempt_errors(&errors);
        }
    }

    /// Replaces the errors, unless `errors` is empty.
    pub(crate) fn set_attempt_errors(&mut self, errors: &[AttemptError]) {
        if !errors.is_empty()
            && let Ok(errors) = to_raw_value(errors)
        {
            set_raw_attempt_errors(self, errors);
        }
    }
}

/// Appends an error, within the limits of size and number.
pub fn push_error(errors: &mut Vec<AttemptError>, attempt: u32, at_ms: u64, reason: &str) {
    errors.push(AttemptError { attempt, at_ms, message: shorten(reason) });
    *errors = bounded(std::mem::take(errors));
}

/// Returns the errors as JSON, or `None` if the job has none.
fn raw_attempt_errors(job: &Envelope) -> Option<&RawValue> {
    job.unknown.iter().find(|(name, _)| name == FIELD).map(|(_, errors)| &**errors)
}

/// Replaces the errors. The field keeps its position.
pub fn set_raw_attempt_errors(job: &mut Envelope, errors: Box<RawValue>) {
    match job.unknown.iter_mut().find(|(name, _)| name == FIELD) {
        Some((_, former)) => *former = errors,
        None => job.unknown.push((FIELD.to_owned(), errors)),
    }
}

/// Applies the limits, which another client may have ignored.
fn bounded(mut errors: Vec<AttemptError>) -> Vec<AttemptError> {
    if errors.len() > MAX_ERRORS {
        errors.drain(1..=errors.len() - MAX_ERRORS);
    }
    errors.into_iter().map(|error| AttemptError { message: shorten(&error.message), ..error }).collect()
}

/// Cuts the middle of a long text, because an error ends with its cause.
pub(crate) fn shorten(text: &str) -> String {
    const MARK: &str = "…";
    if text.len() <= MAX_MESSAGE_BYTES {
        return text.replace(char::is_control, " ");
    }
    let head = text.floor_char_boundary(MAX_MESSAGE_BYTES / 2);
    let tail = text.ceil_char_boundary(text.len() - (MAX_MESSAGE_BYTES - MARK.len() - head));
    [&text[..head], MARK, &text[tail..]].concat().replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job() -> Envelope {
        Envelope::raw("job", "q", Box::default())
    }

    #[test]
    fn a_job_keeps_its_first_and_its_latest_errors_within_the_limits() {
        let mut job = job();
        for attempt in 1..=20 {
            job.record_error(attempt, 0, &format!("a\n{}", "🦀".repeat(100)));
        }
        let errors = Envelope::from_bytes(&job.to_bytes()).unwrap().attempt_errors();
        assert!(errors.iter().map(|error| error.attempt).eq([1, 14, 15, 16, 17, 18, 19, 20]));
        assert_eq!(errors[0].message, format!("a {0}…{0}", "🦀".repeat(24)));
    }

    #[test]
    fn the_field_keeps_its_format_and_replaces_an_invalid_value() {
        let mut job = job();
        set_raw_attempt_errors(&mut job, to_raw_value(&7).unwrap());
        assert!(job.attempt_errors().is_empty());
        job.record_error(2, 3, "busy");
        assert!(
            job.to_bytes()
                .ends_with(br#""payload":null,"attempt_errors":[{"attempt":2,"at_ms":3,"message":"busy"}]}"#)
        );
    }
}
