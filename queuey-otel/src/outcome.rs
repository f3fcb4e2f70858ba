//! Records the outcome of an attempt on its span.

use std::time::Duration;

use opentelemetry::{
    KeyValue,
    trace::{SpanRef, Status},
};
use queuey_core::observe::{Failure, JobOutcome};

/// Sets the outcome attributes on `span`, plus an event and an error status if the outcome has them.
pub(crate) fn record(
    span: &SpanRef<'_>,
    outcome: JobOutcome,
    failure: Option<Failure>,
    delay: Option<Duration>,
) {
    let mut attributes = vec![KeyValue::new("queuey.outcome", outcome.as_str())];
    if let JobOutcome::Dead(cause) = outcome {
        attributes.push(KeyValue::new("queuey.cause", cause.as_str()));
    }
    span.set_attributes(attributes.clone());
    if let Some(event) = event_name(outcome) {
        attributes.extend(delay.map(|delay| KeyValue::new("queuey.delay_seconds", delay.as_secs_f64())));
        span.add_event(event, attributes);
    }
    if let Some(error) = error_type(outcome, failure) {
        span.set_attribute(KeyValue::new("error.type", error));
        span.set_status(Status::error(error));
    }
}

/// Returns the span event for a retry, deferral or dead letter, and `None` for other outcomes.
fn event_name(outcome: JobOutcome) -> Option<&'static str> {
    match outcome {
        JobOutcome::Retried => Some("retry"),
        JobOutcome::Deferred => Some("defer"),
        JobOutcome::Dead(_) => Some("dead_letter"),
        _ => None,
    }
}

/// Returns the `error.type` of a retried, dead or lost job. Other outcomes count as intended and return
/// `None`.
fn error_type(outcome: JobOutcome, failure: Option<Failure>) -> Option<&'static str> {
    let failure_type = failure.map(Failure::as_str);
    match outcome {
        JobOutcome::Retried => Some(failure_type.unwrap_or("error")),
        JobOutcome::Dead(cause) => Some(failure_type.unwrap_or(cause.as_str())),
        JobOutcome::Lost => Some("lost"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use queuey_core::DeadLetterCause;

    #[test]
    fn only_retried_dead_and_lost_jobs_are_errors() {
        let (error, timeout) = (Some(Failure::Error), Some(Failure::Timeout));
        let table = [
            (JobOutcome::Succeeded, None, None, None),
            (JobOutcome::Retried, timeout, Some("retry"), Some("timeout")),
            (JobOutcome::Deferred, error, Some("defer"), None),
            (JobOutcome::Discarded, error, None, None),
            (JobOutcome::Dead(DeadLetterCause::Exhausted), error, Some("dead_letter"), Some("error")),
            (JobOutcome::Dead(DeadLetterCause::NoHandler), None, Some("dead_letter"), Some("no-handler")),
            (JobOutcome::Requeued, error, None, None),
            (JobOutcome::Redelivered, None, None, None),
            (JobOutcome::Lost, None, None, Some("lost")),
            (JobOutcome::Aborted, None, None, None),
        ];
        for (outcome, failure, told, wrong) in table {
            assert_eq!((event_name(outcome), error_type(outcome, failure)), (told, wrong), "{outcome:?}");
        }
    }
}
