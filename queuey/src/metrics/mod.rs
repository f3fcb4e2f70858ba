//! Metrics for the `metrics` facade, which most exporters of Rust programs read.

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

/// Bounds for the histograms of seconds, from 5 ms to a day, for the exporter: it knows none of its own that suit jobs.
///
/// From one minute to half an hour each bound is at most two and a half times the one before, because a quantile can't be more exact than its bucket.
pub const SECONDS: [f64; 20] = [
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1_200.0,
    1_800.0, 7_200.0, 86_400.0,
];

/// Bounds for [`queuey_job_attempts`](ALL).
pub const ATTEMPTS: [f64; 8] = [1.0, 2.0, 3.0, 4.0, 5.0, 10.0, 20.0, 50.0];

/// Writes all that happens to the recorder of the `metrics` crate. Give one to each worker, producer and backend.
///
/// The recorder must be there before: handles are made once, here and when a worker or a producer is built. [`ALL`] lists what is
/// written. The labels are bounded: queues that were declared, jobs that have a handler, and `_OTHER` for the rest.
///
/// ```
/// use queuey::{metrics::Metrics, prelude::*};
///
/// # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
/// # enum Shop { Orders }
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = Shop::Orders)]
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
#[derive(Default)]
pub struct Metrics {
    // Made when they are first needed: a worker hears of no connection, and must not say that there is none.
    slots: OnceLock<Gauge>,
    publish: OnceLock<ConnectionMetrics>,
    consume: OnceLock<ConnectionMetrics>,
}

impl Metrics {
    /// Writes to the recorder that is installed now.
    pub fn new() -> Self {
        names::describe();
        Metrics::default()
    }

    fn slots(&self) -> &Gauge {
        self.slots.get_or_init(|| gauge!(names::SLOTS))
    }

    fn connection(&self, role: Role) -> &ConnectionMetrics {
        let connection = if role == Role::Publish { &self.publish } else { &self.consume };
        connection.get_or_init(|| ConnectionMetrics::new(role))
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
            // A job without a handler is told of to those who hear of its queue.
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
