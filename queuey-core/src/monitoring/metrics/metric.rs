//! The description of a metric.

/// Bucket bounds for duration histograms, in seconds, from 5 ms to a day.
///
/// Configure them in your exporter, because its defaults don't suit jobs. From one minute to half an hour,
/// each bound is at most 2.5 times the previous bound, because bucket width limits the accuracy of quantiles.
pub const SECONDS: [f64; 20] = [
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1_200.0,
    1_800.0, 7_200.0, 86_400.0,
];

/// Bucket bounds for the histogram `queuey_job_attempts`.
pub const ATTEMPTS: [f64; 8] = [1.0, 2.0, 3.0, 4.0, 5.0, 10.0, 20.0, 50.0];

/// Bucket bounds for the histogram `queuey_batch_size`.
pub const BATCH_SIZES: [f64; 11] = [1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1_000.0, 5_000.0];

/// End of the help text of each metric that describes the whole process.
pub const NO_QUEUE_LABEL: &str = "; no queue label";

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// A distribution of values.
    Histogram,
}

/// A metric that queuey writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metric {
    /// The exported name, such as `queuey_jobs_settled_total`.
    pub name: &'static str,
    /// The metric type.
    pub kind: Kind,
    /// The label names other than `queue`, which all per-queue metrics also have.
    pub labels: &'static [&'static str],
    /// The description that exporters show.
    pub help: &'static str,
    #[doc(hidden)]
    pub instrument: Instrument,
}

/// The meaning of a metric's values, from which a recorder chooses the type and the unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Instrument {
    /// A counter with its OpenTelemetry unit. Each value is added.
    Count(&'static str),
    /// A counter of seconds. Each value is added.
    Seconds,
    /// A gauge. Each value is added, and may be negative.
    Level,
    /// A gauge that is set to 0 or 1.
    Flag,
    /// A histogram of seconds.
    Durations,
    /// A histogram of attempt numbers.
    Attempts,
    /// A histogram of jobs per batch.
    BatchSizes,
    /// A gauge that is set to a number of seconds.
    Time,
}

impl Instrument {
    pub(super) const fn kind(self) -> Kind {
        match self {
            Self::Count(_) | Self::Seconds => Kind::Counter,
            Self::Level | Self::Flag | Self::Time => Kind::Gauge,
            Self::Durations | Self::Attempts | Self::BatchSizes => Kind::Histogram,
        }
    }
}
