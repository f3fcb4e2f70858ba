//! The observer that records OpenTelemetry metrics.

use std::{collections::HashMap, fmt, sync::Arc};

use opentelemetry::{KeyValue, metrics::Meter};
use queuey_core::{
    metrics::{
        ALL, ATTEMPTS, BATCH_SIZES, Instrument, Labels, Metric, MetricsObserver, NO_QUEUE_LABEL, SECONDS,
    },
    observe::{Observation, Observer, Scope},
};

/// An observer that records OpenTelemetry metrics.
///
/// Pass a clone to each worker with [`observer`](queuey_core::WorkerBuilder::observer), to each producer with
/// [`with_observer`](queuey_core::Producer::with_observer), and to the options of the backend.
///
/// The label `job_type` is `_OTHER` for a job type without a handler, which bounds the number of series.
///
/// Instrument names use dots, and omit `_total` and `_seconds`. Metrics under `messaging.` also have the
/// attributes `messaging.system`, `messaging.operation.name` and `messaging.destination.name`.
///
/// ```
/// use opentelemetry::global;
/// use queuey_otel::Metrics;
///
/// let metrics = Metrics::new(&global::meter("my-service"));
/// # drop(metrics);
/// ```
#[derive(Clone)]
pub struct Metrics {
    meter: Meter,
    observer: Arc<MetricsObserver>,
}

/// Function that writes a value with its attributes to an instrument.
type Writer = Arc<dyn Fn(f64, &[KeyValue]) + Send + Sync>;

impl Metrics {
    /// Creates the instruments on `meter`. If you use the global meter, set its provider first.
    pub fn new(meter: &Meter) -> Self {
        Self::for_system(meter.clone(), "rabbitmq")
    }

    /// Sets the attribute `messaging.system` for another backend. Default: `rabbitmq`.
    #[must_use]
    pub fn system(self, system: &'static str) -> Self {
        Self::for_system(self.meter, system)
    }

    fn for_system(meter: Meter, system: &'static str) -> Self {
        let writers: HashMap<_, _> = ALL.iter().map(|metric| (metric.name, writer(&meter, metric))).collect();
        let observer = MetricsObserver::new(move |metric, labels| {
            let (write, attributes) = (writers[metric.name].clone(), attributes(system, metric, labels));
            Box::new(move |value| write(value, &attributes))
        });
        Metrics { meter, observer: Arc::new(observer) }
    }
}

impl Observer for Metrics {
    fn observe(&self, observation: &Observation<'_>) {
        self.observer.observe(observation);
    }

    fn within(&self, scope: Scope<'_>) -> Option<Arc<dyn Observer>> {
        self.observer.within(scope)
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.observer.fmt(f)
    }
}

/// Creates the instrument of `metric`. A Prometheus exporter converts its name back to the metric's name.
fn writer(meter: &Meter, metric: &Metric) -> Writer {
    let name = metric.name.trim_end_matches("_total").trim_end_matches("_seconds").replace('_', ".");
    // The builders and the instruments of OpenTelemetry share no trait.
    macro_rules! build {
        ($builder:expr, $write:ident) => {{
            let instrument = $builder.with_description(metric.help.trim_end_matches(NO_QUEUE_LABEL)).build();
            Arc::new(move |value: f64, attributes: &[KeyValue]| instrument.$write(value as _, attributes))
        }};
    }
    match metric.instrument {
        Instrument::Count(unit) => build!(meter.u64_counter(name).with_unit(unit), add),
        Instrument::Seconds => build!(meter.f64_counter(name).with_unit("s"), add),
        Instrument::Time => build!(meter.f64_gauge(name).with_unit("s"), record),
        // The other gauges have no unit, because exporters add the suffix `_ratio` for the unit `1`.
        Instrument::Level => build!(meter.i64_up_down_counter(name), add),
        Instrument::Flag => build!(meter.u64_gauge(name), record),
        Instrument::Durations => {
            build!(meter.f64_histogram(name).with_unit("s").with_boundaries(SECONDS.into()), record)
        }
        Instrument::BatchSizes => {
            build!(meter.u64_histogram(name).with_unit("{job}").with_boundaries(BATCH_SIZES.into()), record)
        }
        Instrument::Attempts => {
            build!(meter.u64_histogram(name).with_unit("{attempt}").with_boundaries(ATTEMPTS.into()), record)
        }
    }
}

/// Converts labels, and adds the attributes that OpenTelemetry requires of each metric under `messaging.`.
fn attributes(system: &'static str, metric: &Metric, labels: &Labels) -> Vec<KeyValue> {
    let key = |name| if name == "error_type" { "error.type" } else { name };
    let mut all: Vec<_> =
        labels.iter().map(|(name, value)| KeyValue::new(key(*name), value.clone())).collect();
    if metric.name.starts_with("messaging_") {
        let label = |wanted: &str| labels.iter().find(|label| label.0 == wanted).map(|label| label.1.clone());
        let implied = if metric.name.starts_with("messaging_process") { "process" } else { "consume" };
        all.extend([
            KeyValue::new("messaging.system", system),
            KeyValue::new("messaging.destination.name", label("queue").unwrap_or_default()),
            KeyValue::new("messaging.operation.name", label("operation").unwrap_or_else(|| implied.into())),
        ]);
    }
    all
}
