//! Jobs in the traces that they were enqueued in.

use std::fmt;

use opentelemetry::{
    Context, KeyValue,
    trace::{Status, TraceContextExt, Tracer},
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

/// Ties jobs to traces. Give a clone to each producer, with [`with_propagator`](queuey_core::Producer::with_propagator), and to
/// each worker, with [`propagator`](queuey_core::WorkerBuilder::propagator).
///
/// The spans are those of `tracing`, so they go wherever the layer of `tracing-opentelemetry` sends them. Without that layer
/// there are none, and jobs carry the context that is current in OpenTelemetry itself, if any.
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
    /// With [`Relation::Auto`], on RabbitMQ, without spans of settlements.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets how runs are tied to the enqueue that their job comes from. Default: [`Relation::Auto`].
    #[must_use]
    pub fn relation(self, relation: Relation) -> Self {
        Traces { relation, ..self }
    }

    /// Sets `messaging.system`, for another backend. Default: `rabbitmq`.
    #[must_use]
    pub fn system(self, system: &'static str) -> Self {
        Traces { system, ..self }
    }

    /// Gives whatever is published after a run (a retry, a deferral, a dead letter, a copy) a span of its own within that of the run,
    /// from this tracer: the one that the layer has. Default: none; that of the run has an event for it in any case.
    #[must_use]
    pub fn settlement_spans<T: Tracer + Send + Sync + 'static>(self, tracer: T) -> Self {
        Traces { settlements: Some(settlements::recorder(tracer)), ..self }
    }

    /// Ties the span of a run to the enqueue that its job comes from. Whatever span the worker itself runs in is no parent: it
    /// would be that of every job.
    fn set_parent_or_link(&self, span: &Span, envelope: &Envelope) {
        let mut parent = Context::new();
        match envelope.trace.as_ref().and_then(context::to_span_context) {
            Some(enqueue) if self.relation.is_child(envelope) => {
                parent = parent.with_remote_span_context(enqueue);
            }
            Some(enqueue) => span.add_link(enqueue),
            None => {}
        }
        // It fails where no layer records the span.
        let _ = span.set_parent(parent);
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
        // Where a filter keeps the span from being, the caller's is the next best.
        let carried = context::to_trace_context(context.span().span_context())
            .or_else(|| context::to_trace_context(Context::current().span().span_context()));
        (span, carried)
    }

    fn process(&self, starting: &Starting<'_>) -> Span {
        let span = spans::run(starting.job);
        self.set_parent_or_link(&span, starting.envelope);
        let context = span.context();
        let run = context.span();
        if run.span_context().is_valid() {
            span.record("trace_id", display(run.span_context().trace_id()));
        }
        if run.is_recording() {
            run.set_attributes(attributes::for_run(self.system, starting));
        }
        span
    }
}

/// What is told of an enqueue or a run is told within its span.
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
