//! Overhead of metrics and tracing, compared with a worker without observers.

use std::sync::{
    Arc, Once,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use anyhow::Result;
use metrics_exporter_prometheus::PrometheusBuilder;
use opentelemetry::trace::TracerProvider;
use opentelemetry_sdk::trace::{InMemorySpanExporter, Sampler, SdkTracerProvider};
use queuey::{metrics::Metrics, prelude::*};
use queuey_otel::Traces;
use tracing::{Level, Metadata, Subscriber, callsite::rebuild_interest_cache, subscriber::Interest};
use tracing_subscriber::{Layer, layer::Context, prelude::*};

use crate::{
    broker::Broker,
    measure::{Effort, Measured, Stopwatch, Tally, each, in_turn},
    ours,
    table::{Bar, Row, Unit},
    work::Noop,
};

const JOBS: u64 = 60_000;

/// Fraction of traces that is sampled.
const SAMPLED: f64 = 0.01;

/// Instrumentation under test.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Observer {
    Nobody,
    Metrics,
    /// The OpenTelemetry layer without queuey's propagator. It receives a plain span per job.
    Layer,
    Traces,
}

pub(crate) fn consume(effort: Effort, broker: &Broker) -> Result<Vec<Row>> {
    let jobs = effort.jobs(JOBS);
    let compare = |what: &str, observer, bar: Option<f64>| -> Result<Row> {
        let run = |observer| queuey(broker.url().to_owned(), observer, jobs);
        let (observed, alone) = in_turn(effort.rounds, || run(observer), || run(Observer::Nobody))?;
        let rates = |rounds: &[Measured]| each(rounds, |round| round.jobs_per_second);
        let row = Row::new(format!("consume, {what}"), Unit::JobsPerSecond, rates(&observed));
        let row = row.beside("nobody who observes", rates(&alone));
        Ok(match bar {
            Some(bar) => row.bar(Bar::RatioAtLeast(bar)),
            None => row,
        })
    };
    // Metric handles bind to the installed recorder, so the case without a recorder must run first.
    let without = compare("metrics that nobody records", Observer::Metrics, Some(0.99))?;
    let _recorder = PrometheusBuilder::new().install_recorder();
    let metrics = compare("metrics for Prometheus", Observer::Metrics, Some(0.97))?;
    let layer = compare("the worker's own spans, 1 % of them sampled", Observer::Layer, None)?;
    let traces = compare("traces, 1 % of them sampled", Observer::Traces, Some(0.93))?;
    Ok(vec![without, metrics, layer, traces])
}

async fn queuey(url: String, observer: Observer, jobs: u64) -> Result<Measured> {
    let is_traced = observer == Observer::Traces;
    trace(is_traced || observer == Observer::Layer);
    let traced = |producer: ours::BenchProducer| producer.with_propagator(Traces::new());
    ours::fill_by::<Noop>(&url, jobs, |producer| if is_traced { traced(producer) } else { producer }).await?;
    let backend = ours::connect(&url).await?;
    let tally = Arc::new(Tally::of(jobs));
    let handled = tally.clone();
    let builder = ours::builder(&backend, move |job: Noop, _ctx| {
        std::hint::black_box(&job);
        handled.one();
        std::future::ready(Ok(()))
    });
    let builder = match observer {
        Observer::Nobody | Observer::Layer => builder,
        Observer::Metrics => builder.observer(Metrics::new()),
        Observer::Traces => builder.propagator(Traces::new()),
    };
    let worker = builder.build().await?;
    let stopwatch = Stopwatch::start();
    worker.run_until(ours::all_of(tally)).await?;
    let measured = stopwatch.stop(jobs);
    backend.close().await?;
    ours::leave_with(&url, Noop::QUEUE, 0).await?;
    Ok(measured)
}

/// True while spans are enabled. A flag is needed because the global subscriber can be set only once.
static IS_TRACED: AtomicBool = AtomicBool::new(false);

fn trace(on: bool) {
    static SUBSCRIBER: Once = Once::new();
    SUBSCRIBER.call_once(|| {
        let sampler = Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(SAMPLED)));
        let exporter = InMemorySpanExporter::default();
        let provider =
            SdkTracerProvider::builder().with_sampler(sampler).with_batch_exporter(exporter).build();
        let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("bench"));
        tracing_subscriber::registry().with(layer).with(Switch).init();
    });
    IS_TRACED.store(on, Relaxed);
    rebuild_interest_cache();
}

/// Filter that follows `IS_TRACED`. The decision is cached per call site, so it costs nothing per span. Log
/// events are always disabled, because converting them to span events would add unrelated cost.
struct Switch;

impl Switch {
    fn lets_be(place: &Metadata<'_>) -> bool {
        IS_TRACED.load(Relaxed) && place.is_span() && *place.level() <= Level::INFO
    }
}

impl<S: Subscriber> Layer<S> for Switch {
    fn register_callsite(&self, place: &'static Metadata<'static>) -> Interest {
        if Switch::lets_be(place) { Interest::always() } else { Interest::never() }
    }

    fn enabled(&self, place: &Metadata<'_>, _: Context<'_, S>) -> bool {
        Switch::lets_be(place)
    }
}
