//! Metrics for the `metrics` facade and its exporters.

mod names;
mod queue;
mod job;
mod connection;

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use metrics::{Gauge, counter, gauge};
use queuey_core::observe::{Observation, Observer, Role, Scope};

pub use names::{ALL, Kind, Metric};

use connection::ConnectionMetrics;
use job::JobMetrics;

/// Bucket bounds for duration histograms, in seconds, from 5 ms to a day.
///
/// Configure them in your exporter, because its defaults don't suit jobs. From one minute to half an hour,
/// each bound is at most 2.5 times the previous bound, because bucket width limits the accuracy of quantiles.
pub const SECONDS: [f64; 20] = [
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1_200.0,
    1_800.0, 7_200.0, 86_400.0,
];

/// Bucket bounds for the histogram [`queuey_job_attempts`](ALL).
pub const ATTEMPTS: [f64; 8] = [1.0, 2.0, 3.0, 4.0, 5.0, 10.0, 20.0, 50.0];

/// An observer that writes to the recorder of the `metrics` crate. Pass one to each worker, producer and
/// backend.
///
/// Install the recorder first, because metric handles are created once and cached. [`ALL`] lists the metrics.
/// Label values are bounded to declared queues and job types with a handler. Other jobs count as `_OTHER`.
///
/// ```
/// use queuey::{metrics::Metrics, prelude::*};
///
/// # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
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
pub struct Metrics {
    // Created lazily: a worker's observer gets no connection events, and would report the connection as down.
    slots: OnceLock<Gauge>,
    publish: OnceLock<ConnectionMetrics>,
    consume: OnceLock<ConnectionMetrics>,
}

impl Metrics {
    /// Creates the observer and registers the metric descriptions with the installed recorder.
    pub fn new() -> Self {
        names::describe();
        Metrics { slots: OnceLock::new(), publish: OnceLock::new(), consume: OnceLock::new() }
    }

    /// Returns the gauge of the total concurrency limit of the running workers.
    fn slots(&self) -> &Gauge {
        self.slots.get_or_init(|| gauge!(names::SLOTS))
    }

    /// Returns the metric handles for the connections of `role`, creating them on first use.
    fn connection(&self, role: Role) -> &ConnectionMetrics {
        let connection = if role == Role::Publish { &self.publish } else { &self.consume };
        connection.get_or_init(|| ConnectionMetrics::new(role))
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Metrics::new()
    }
}

impl Observer for Metrics {
    fn observe(&self, observation: &Observation<'_>) {
        match *observation {
            Observation::Running { slots } => self.slots().increment(slots as f64),
            Observation::Stopped { slots } => self.slots().decrement(slots as f64),
            Observation::Connection { role, state } => self.connection(role).observe(state),
            Observation::HoldLease(lease) => {
                counter!(names::LEASES, "result" => lease.as_str()).increment(1);
            }
            Observation::ConsumerRestarted { queue } => {
                counter!(names::CONSUMER_RESTARTS, "queue" => queue.to_owned()).increment(1);
            }
            _ => {}
        }
    }

    fn within(&self, scope: Scope<'_>) -> Option<Arc<dyn Observer>> {
        match scope {
            // The queue's observer also receives the events of jobs without a handler.
            Scope::Queue(queue) => Some(Arc::new(JobMetrics::for_unhandled(queue))),
            Scope::Job { queue, job_type } => Some(Arc::new(JobMetrics::new(queue, job_type))),
            _ => None,
        }
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics")
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use metrics::{Counter, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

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
