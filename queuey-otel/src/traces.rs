//! Trace propagation from producers to workers.

use std::fmt;

use opentelemetry::{
    Context, KeyValue,
    trace::{Status, TraceContextExt, TraceId, Tracer},
};
use queuey_core::{
    Envelope, TraceContext,
    observe::{Observation, Observer},
    propagator::{Propagator, Starting},
};
use tracing::{Span, field::display};
use tracing_opentelemetry::OpenTelemetrySpanExt;

use crate::{
    attributes, context, outcome,
    relation::Relation,
    settlements::{self, SettlementPublish, SettlementRecorder},
    spans,
};

/// A propagator that connects each job to the trace that enqueued it.
///
/// Pass a clone to each producer with [`with_propagator`](queuey_core::Producer::with_propagator), and to
/// each worker with [`propagator`](queuey_core::WorkerBuilder::propagator). The [crate docs](crate) have an
/// example.
///
/// The spans are `tracing` spans, which the `tracing-opentelemetry` layer exports. Without that layer, jobs
/// only carry the current OpenTelemetry context, if any.
///
/// `enqueue_many` has one span with a job count. The worker's log lines for an attempt become events of its
/// span. They carry the job's fields themselves, because your log may omit this span.
///
/// # Spans
///
/// | Span | Covers |
/// |---|---|
/// | `enqueue {queue}` | one call, until the broker confirms it |
/// | `process {queue}` | one attempt, until the job is settled |
/// | `retry {queue}`, `dead_letter {queue}` and others | a publish after an attempt, if you turn on `Traces::settlement_spans` |
///
/// The `process` span has the attributes `queuey.outcome`, `queuey.cause`, `queuey.queue_seconds` and `error.type`. Its
/// status is an error if the outcome is `retried`, `dead` or `lost`. In the log, this span is called `job` and has the
/// field `trace_id`. Spans contain no payloads, and jobs carry no baggage.
///
/// The first attempt of an undelayed job is a child of the `enqueue` span if it starts within 60 s. Every other attempt
/// starts a new trace with a link, because tail sampling would lose a late child span. `Traces::relation` changes this
/// rule.
#[derive(Clone)]
pub struct Traces {
    relation: Relation,
    system: &'static str,
    settlements: Option<SettlementRecorder>,
}

impl Default for Traces {
    fn default() -> Self {
        Traces { relation: Relation::Auto, system: "rabbitmq", settlements: None }
    }
}

impl Traces {
    /// Creates a propagator with [`Relation::Auto`], the system `rabbitmq` and no settlement spans.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the relation between attempt spans and the enqueue span. Default: [`Relation::Auto`].
    #[must_use]
    pub fn relation(self, relation: Relation) -> Self {
        Traces { relation, ..self }
    }

    /// Sets `messaging.system`, for another backend. Default: `rabbitmq`.
    #[must_use]
    pub fn system(self, system: &'static str) -> Self {
        Traces { system, ..self }
    }

    /// Records a child span for each publish after an attempt: a retry, deferral, dead letter or republished
    /// copy. Default: off.
    ///
    /// Pass the tracer that the layer uses. Retries, deferrals and dead letters always add an event to the
    /// attempt's span.
    #[must_use]
    pub fn settlement_spans<T: Tracer + Send + Sync + 'static>(self, tracer: T) -> Self {
        Traces { settlements: Some(settlements::recorder(tracer)), ..self }
    }

    /// Creates the span of an attempt, with the job's enqueue span, if any, as its parent or as a link.
    ///
    /// The span around the worker is never the parent, because all jobs would then share one trace.
    fn run_span(&self, &Starting { job, envelope, .. }: &Starting<'_>) -> Span {
        // `set_parent` fails, harmlessly, if no layer records the span.
        match envelope.trace.as_ref().and_then(context::to_span_context) {
            Some(enqueue) if self.relation.is_child(envelope) => {
                let span = spans::run(job, envelope.trace.as_ref().map(TraceContext::trace_id));
                let _ = span.set_parent(Context::new().with_remote_span_context(enqueue));
                span
            }
            enqueue => {
                let span = spans::run(job, None);
                enqueue.into_iter().for_each(|enqueue| span.add_link(enqueue));
                let _ = span.set_parent(Context::new());
                let trace_id = span.context().span().span_context().trace_id();
                if trace_id != TraceId::INVALID {
                    span.record("trace_id", display(trace_id));
                }
                span
            }
        }
    }
}

impl Propagator for Traces {
    fn enqueue(&self, jobs: &[Envelope]) -> (Span, Option<TraceContext>) {
        let Some(first) = jobs.first() else { return (Span::none(), None) };
        let span = spans::enqueue(&first.job_type, &first.queue);
        let context = span.context();
        if context.span().is_recording() {
            context.span().set_attributes(attributes::for_enqueue(self.system, first, jobs.len()));
        }
        // If a filter disabled the span, propagate the caller's context.
        let carried = context::to_trace_context(context.span().span_context())
            .or_else(|| context::to_trace_context(Context::current().span().span_context()));
        (span, carried)
    }

    fn process(&self, starting: &Starting<'_>) -> Span {
        let span = self.run_span(starting);
        let context = span.context();
        let run = context.span();
        if run.is_recording() {
            run.set_attributes(attributes::for_run(self.system, starting));
        }
        span
    }
}

/// Annotates the current span. The runtime reports the events of an enqueue or attempt inside its span.
impl Observer for Traces {
    fn observe(&self, observation: &Observation<'_>) {
        match *observation {
            Observation::Started { waited: Some(waited), .. } => {
                if let Some(run) = spans::current_run() {
                    run.span().set_attribute(KeyValue::new("queuey.queue_seconds", waited.as_secs_f64()));
                }
            }
            Observation::Settled { outcome, failure, delay, .. } => {
                if let Some(run) = spans::current_run() {
                    outcome::record(&run.span(), outcome, failure, delay);
                }
            }
            Observation::Published { queue, operation, took, error, .. } => {
                if let Some(error) = error
                    && let Some(enqueue) = spans::current_enqueue()
                {
                    enqueue.span().set_attribute(KeyValue::new("error.type", error.kind()));
                    enqueue.span().set_status(Status::error(error.kind()));
                }
                if let Some(record) = &self.settlements
                    && let Some(run) = spans::current_run()
                {
                    record(&run, &SettlementPublish { system: self.system, queue, operation, took, error });
                }
            }
            _ => {}
        }
    }
}

impl fmt::Debug for Traces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Traces")
            .field("relation", &self.relation)
            .field("system", &self.system)
            .field("settlement_spans", &self.settlements.is_some())
            .finish()
    }
}
