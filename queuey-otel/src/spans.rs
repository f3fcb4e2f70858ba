//! The spans of `tracing` that are those of OpenTelemetry: how they are opened, and found again.

use opentelemetry::{Context, trace::TraceContextExt};
use queuey_core::observe::Subject;
use tracing::{Span, field::Empty, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt;

// As if the runtime had opened them, so that a filter for `queuey_core` has them with the lines in them.
const RUN_TARGET: &str = "queuey_core::worker";
const ENQUEUE_TARGET: &str = "queuey_core::producer";

/// The span of a run, not started yet.
pub(crate) fn run(Subject { job_id, job_type, queue, attempt, .. }: Subject<'_>) -> Span {
    info_span!(
        target: RUN_TARGET,
        "job",
        %job_id,
        job_type,
        queue,
        attempt,
        trace_id = Empty,
        otel.name = %format_args!("process {queue}"),
        otel.kind = "consumer",
    )
}

/// The span of an enqueue, not started yet.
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

/// The context of the run that goes on here, where somebody records it.
pub(crate) fn current_run() -> Option<Context> {
    current(RUN_TARGET)
}

/// The context of the enqueue that goes on here, where somebody records it.
pub(crate) fn current_enqueue() -> Option<Context> {
    current(ENQUEUE_TARGET)
}

/// What has not started has no span of ours: then the current one, if any, is the application's.
fn current(target: &str) -> Option<Context> {
    // Most traces are not sampled, and this costs next to nothing. A layer that does not activate its contexts has none here.
    if Context::map_current(|context| context.has_active_span() && !context.span().is_recording()) {
        return None;
    }
    let span = Span::current();
    let is_ours = span.metadata().is_some_and(|metadata| metadata.target() == target);
    is_ours.then(|| span.context()).filter(|context| context.span().is_recording())
}
