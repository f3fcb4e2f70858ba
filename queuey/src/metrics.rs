//! Metrics for the `metrics` facade and its exporters.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use metrics::{Label, Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};
use queuey_core::{
    metrics::{ALL, Instrument, Kind, Labels, Metric, MetricsObserver, Series},
    observe::{Observation, Observer, Scope},
};

#[doc(inline)]
pub use queuey_core::metrics::{ATTEMPTS, BATCH_SIZES, SECONDS};

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// An observer that writes to the recorder of the `metrics` crate. Pass one to each worker, producer and
/// backend.
///
/// Install the recorder first, because metric handles are created once and cached. The manual's `docs/operating/observing.md` lists the metrics.
/// The label `job_type` is `_OTHER` for a job type without a handler, which bounds the number of series.
///
/// Names that start with `messaging_` follow OpenTelemetry's semantic conventions 1.42, which are still in
/// development.
///
/// If a process has several backends, the connection gauges show the latest change in any backend.
///
/// ```
/// use queuey::{metrics::Metrics, prelude::*};
///
/// # #[derive(Clone, Copy, Queues)]
/// # enum Shop { Orders }
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = Shop::Orders, name = "orders.charge")]
/// # struct Charge;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> queuey::Result<()> {
/// let backend = Arc::new(MemoryBackend::new());
/// let producer = Producer::<Shop>::new(backend.clone()).await?.with_observer(Metrics::new());
/// let worker = Worker::<Shop>::builder(backend)
///     .handler(FnHandler::<Charge, _>::new(async |_, _| Ok(())))
///     .observer(Metrics::new())
///     .build()
///     .await?;
/// # drop((producer, worker));
/// # Ok(())
/// # }
/// ```
pub struct Metrics(MetricsObserver);

impl Metrics {
    /// Creates the observer and registers the metric descriptions with the installed recorder.
    pub fn new() -> Self {
        ALL.iter().for_each(describe);
        Metrics(MetricsObserver::new(register))
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Metrics::new()
    }
}

impl Observer for Metrics {
    fn observe(&self, observation: &Observation<'_>) {
        self.0.observe(observation);
    }

    fn within(&self, scope: Scope<'_>) -> Option<Arc<dyn Observer>> {
        self.0.within(scope)
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

fn describe(&Metric { name, kind, help, instrument, .. }: &Metric) {
    let is_time = matches!(instrument, Instrument::Seconds | Instrument::Time | Instrument::Durations);
    let unit = if is_time { Unit::Seconds } else { Unit::Count };
    match kind {
        Kind::Counter => describe_counter!(name, unit, help),
        Kind::Gauge => describe_gauge!(name, unit, help),
        Kind::Histogram => describe_histogram!(name, unit, help),
    }
}

fn register(&Metric { name, instrument, .. }: &Metric, labels: &Labels) -> Series {
    let labels: Vec<Label> = labels.iter().map(|(name, value)| Label::new(*name, value.clone())).collect();
    match instrument {
        Instrument::Count(_) => {
            let counter = counter!(name, labels);
            Box::new(move |count| counter.increment(count as u64))
        }
        Instrument::Seconds => {
            // The facade's counters are integers, so fractions carry over to the next value.
            let (counter, total_nanos) = (counter!(name, labels), AtomicU64::new(0));
            Box::new(move |seconds| {
                let nanos = (seconds * NANOS_PER_SECOND as f64).round() as u64;
                let fraction = total_nanos.fetch_add(nanos, Relaxed) % NANOS_PER_SECOND;
                counter.increment(fraction.saturating_add(nanos) / NANOS_PER_SECOND);
            })
        }
        Instrument::Level => {
            let gauge = gauge!(name, labels);
            Box::new(move |by| if by < 0.0 { gauge.decrement(-by) } else { gauge.increment(by) })
        }
        Instrument::Flag | Instrument::Time => {
            let gauge = gauge!(name, labels);
            Box::new(move |value| gauge.set(value))
        }
        Instrument::Durations | Instrument::Attempts | Instrument::BatchSizes => {
            let histogram = histogram!(name, labels);
            Box::new(move |value| histogram.record(value))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

    use super::*;

    /// Recorder that counts descriptions.
    struct Descriptions(Cell<usize>);

    impl Recorder for Descriptions {
        fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {
            self.0.set(self.0.get() + 1);
        }

        fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {
            self.0.set(self.0.get() + 1);
        }

        fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {
            self.0.set(self.0.get() + 1);
        }

        fn register_counter(&self, _: &Key, _: &Metadata<'_>) -> Counter {
            Counter::noop()
        }

        fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
            Gauge::noop()
        }

        fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
            Histogram::noop()
        }
    }

    #[test]
    fn default_and_new_describe_all_metrics() {
        for create in [Metrics::new, Metrics::default] {
            let recorder = Descriptions(Cell::new(0));
            metrics::with_local_recorder(&recorder, create);
            assert_eq!(recorder.0.get(), ALL.len());
        }
    }
}
