//! Creates the `tracing` spans of jobs and finds their OpenTelemetry contexts.
//!
//! A job of an unsampled trace gets a span, too, although the span is most of the cost of tracing. Log lines
//! take their fields from the span, and the handler's spans inherit its sampling decision.

use opentelemetry::{Context, trace::TraceContextExt};
use queuey_core::observe::Subject;
use tracing::{Span, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt;

// The runtime's targets, so that a filter for `queuey_core` enables the spans along with their log lines.
const RUN_TARGET: &str = "queuey_core::worker";
const ENQUEUE_TARGET: &str = "queuey_core::producer";

/// Creates the `tracing` span of an attempt. Its OpenTelemetry span starts later, on first use.
/// `trace_id` is `None` if the attempt starts a new trace.
pub(crate) fn run(job: Subject<'_>, trace_id: Option<&str>) -> Span {
    let Subject { job_id, job_type, queue, attempt, .. } = job;
    info_span!(
        target: RUN_TARGET,
        "job",
        %job_id,
        job_type,
        queue,
        attempt,
        trace_id = trace_id.map(display),
        otel.name = %format_args!("process {queue}"),
        otel.kind = "consumer",
    )
}

/// Creates the `tracing` span of an enqueue. Its OpenTelemetry span starts later, on first use.
pub(crate) fn enqueue(job_type: &str, queue: &str) -> Span {
    info_span!(
        target: ENQUEUE_TARGET,
        "enqueue",
        job_type,
        queue,
        otel.name = %format_args!("enqueue {queue}"),
        otel.kind = "producer",
    )
}

/// Returns the context of the current span if it is a recording attempt span, otherwise `None`.
pub(crate) fn current_run() -> Option<Context> {
    current(RUN_TARGET)
}

/// Returns the context of the current span if it is a recording enqueue span, otherwise `None`.
pub(crate) fn current_enqueue() -> Option<Context> {
    current(ENQUEUE_TARGET)
}

/// Returns the context of the current span if it is recording and has `target`, otherwise `None`.
///
/// A job that never started has no span, so the current span may belong to the application.
fn current(target: &str) -> Option<Context> {
    // Fast path for unsampled traces, the common case. It applies only if the layer activates its contexts.
    if Context::map_current(|context| context.has_active_span() && !context.span().is_recording()) {
        return None;
    }
    let span = Span::current();
    let is_ours = span.metadata().is_some_and(|metadata| metadata.target() == target);
    is_ours.then(|| span.context()).filter(|context| context.span().is_recording())
}
