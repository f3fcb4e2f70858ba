//! Conversion between OpenTelemetry's `SpanContext` and the `TraceContext` of an envelope.

use opentelemetry::trace::{SpanContext, SpanId, TraceFlags, TraceId, TraceState};
use queuey_core::TraceContext;

/// Converts a span context for an envelope. Returns `None` if it is invalid, as it is without a tracer.
pub(crate) fn to_trace_context(span: &SpanContext) -> Option<TraceContext> {
    if !span.is_valid() {
        return None;
    }
    let flags = span.trace_flags() & TraceFlags::SAMPLED;
    let parent = format!("00-{}-{}-{:02x}", span.trace_id(), span.span_id(), flags.to_u8());
    TraceContext::new(&parent, Some(&span.trace_state().header()))
}

/// Returns the remote context of the job's enqueue span, or `None` if an ID is malformed.
pub(crate) fn to_span_context(job: &TraceContext) -> Option<SpanContext> {
    let trace = TraceId::from_hex(job.trace_id()).ok()?;
    let span = SpanId::from_hex(job.parent_id()).ok()?;
    let flags = TraceFlags::new(job.flags()) & TraceFlags::SAMPLED;
    // Drop a malformed `tracestate`, because the trace works without it.
    let state = job.tracestate().and_then(|state| state.parse::<TraceState>().ok()).unwrap_or_default();
    Some(SpanContext::new(trace, span, flags, true, state))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_context_round_trips() {
        for (flags, state) in [("00", None), ("01", Some("a=1,b=2"))] {
            let text = format!("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-{flags}");
            let job = TraceContext::new(&text, state);
            let span = job.as_ref().and_then(to_span_context).expect("it is well-formed");
            assert!(span.is_remote() && span.is_valid());
            assert_eq!(to_trace_context(&span), job);
        }
        assert_eq!(to_trace_context(&SpanContext::NONE), None);
    }
}
