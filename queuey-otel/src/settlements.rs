//! Spans for the publishes that settle a job, such as retries and dead letters.

use std::{sync::Arc, time::Duration};

use opentelemetry::{
    Context, KeyValue,
    trace::{Span, SpanKind, Status, Tracer},
};
use queuey_core::{Error, observe::Operation};

use crate::attributes::messaging;

/// Callback that records a publish as a child of the attempt's span.
pub(crate) type SettlementRecorder = Arc<dyn Fn(&Context, &SettlementPublish<'_>) + Send + Sync>;

/// A finished publish, successful or failed, that was part of settling a job.
pub(crate) struct SettlementPublish<'a> {
    pub(crate) system: &'static str,
    pub(crate) queue: &'a str,
    pub(crate) operation: Operation,
    pub(crate) took: Duration,
    pub(crate) error: Option<&'a Error>,
}

/// Creates a recorder that uses `tracer`. Spans are backdated, because publishes are observed after they
/// finish.
pub(crate) fn recorder<T: Tracer + Send + Sync + 'static>(tracer: T) -> SettlementRecorder {
    Arc::new(move |run, &SettlementPublish { system, queue, operation, took, error }| {
        let now = opentelemetry::time::now();
        let builder = tracer
            .span_builder(format!("{} {queue}", operation.as_str()))
            .with_kind(SpanKind::Client)
            .with_start_time(now.checked_sub(took).unwrap_or(now))
            .with_attributes(messaging(system, queue, operation.as_str(), "send"));
        let mut span = builder.start_with_context(&tracer, run);
        if let Some(error) = error {
            span.set_attribute(KeyValue::new("error.type", error.kind()));
            span.set_status(Status::error(error.kind()));
        }
        span.end_with_timestamp(now);
    })
}
