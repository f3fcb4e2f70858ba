//! Spans for what follows a run.

use std::{sync::Arc, time::Duration};

use opentelemetry::{
    Context, KeyValue,
    trace::{Span, SpanKind, Status, Tracer},
};
use queuey_core::{Error, observe::Operation};

use crate::attributes::messaging;

/// Records one span within that of a run.
pub(crate) type SettlementRecorder = Arc<dyn Fn(&Context, &SettlementPublish<'_>) + Send + Sync>;

/// A message that followed a run.
pub(crate) struct SettlementPublish<'a> {
    pub(crate) system: &'static str,
    pub(crate) queue: &'a str,
    pub(crate) operation: Operation,
    pub(crate) took: Duration,
    pub(crate) error: Option<&'a Error>,
}

/// Records them with this tracer. They are told of when they are over, so they begin in the past.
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
