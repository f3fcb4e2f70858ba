//! Definitions of the metric instruments.

use opentelemetry::metrics::{Counter, Gauge, Histogram, Meter, UpDownCounter};

/// Bounds of the histograms. They equal `queuey::metrics::SECONDS`, so that both kinds of metrics return the
/// same quantiles.
const DURATION_BUCKETS: [f64; 20] = [
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1_200.0,
    1_800.0, 7_200.0, 86_400.0,
];

const ATTEMPT_BUCKETS: [f64; 8] = [1.0, 2.0, 3.0, 4.0, 5.0, 10.0, 20.0, 50.0];

/// All metric instruments. Their names equal the names in `queuey::metrics` once a Prometheus exporter has
/// replaced the dots and added the suffixes.
pub(crate) struct Instruments {
    pub(crate) sent: Counter<u64>,
    pub(crate) operation_duration: Histogram<f64>,
    pub(crate) consumed: Counter<u64>,
    pub(crate) process_duration: Histogram<f64>,
    pub(crate) settled: Counter<u64>,
    pub(crate) queue_latency: Histogram<f64>,
    pub(crate) delay_lateness: Histogram<f64>,
    pub(crate) total_duration: Histogram<f64>,
    pub(crate) attempts: Histogram<u64>,
    pub(crate) jobs: UpDownCounter<i64>,
    pub(crate) slots: UpDownCounter<i64>,
    pub(crate) settle_failures: Counter<u64>,
    pub(crate) malformed: Counter<u64>,
    pub(crate) hook_failures: Counter<u64>,
    pub(crate) fired: Counter<u64>,
    pub(crate) schedule_lateness: Histogram<f64>,
    pub(crate) leader: Gauge<u64>,
    pub(crate) paused: Gauge<u64>,
    pub(crate) up: Gauge<u64>,
    pub(crate) blocked: Gauge<u64>,
    pub(crate) reconnects: Counter<u64>,
    pub(crate) consumer_restarts: Counter<u64>,
    pub(crate) down_seconds: Counter<f64>,
    pub(crate) blocked_seconds: Counter<f64>,
    pub(crate) leases: Counter<u64>,
}

impl Instruments {
    pub(crate) fn new(meter: &Meter) -> Self {
        let counter =
            |name, unit, help| meter.u64_counter(name).with_unit(unit).with_description(help).build();
        let seconds_counter =
            |name, help| meter.f64_counter(name).with_unit("s").with_description(help).build();
        let seconds = |name, help| {
            let histogram = meter.f64_histogram(name).with_unit("s").with_description(help);
            histogram.with_boundaries(DURATION_BUCKETS.to_vec()).build()
        };
        let up_down_counter = |name, help| meter.i64_up_down_counter(name).with_description(help).build();
        // Gauges have no unit, because exporters add the suffix `_ratio` for the unit `1`.
        let gauge = |name, help| meter.u64_gauge(name).with_description(help).build();
        let attempts = meter.u64_histogram("queuey.job.attempts").with_unit("{attempt}");
        Instruments {
            sent: counter(
                "messaging.client.sent.messages",
                "{message}",
                "Messages that were published, or could not be",
            ),
            operation_duration: seconds(
                "messaging.client.operation.duration",
                "From a call to its confirmation",
            ),
            consumed: counter(
                "messaging.client.consumed.messages",
                "{message}",
                "Deliveries that workers were given",
            ),
            process_duration: seconds("messaging.process.duration", "How long runs took"),
            settled: counter("queuey.jobs.settled", "{delivery}", "What became of deliveries"),
            queue_latency: seconds("queuey.job.queue", "How long jobs could have run before they did"),
            delay_lateness: seconds(
                "queuey.job.hold.late",
                "How long after the end of their wait jobs came back",
            ),
            total_duration: seconds(
                "queuey.job.total",
                "From when jobs were due to their end, all attempts included",
            ),
            attempts: attempts
                .with_description("How many attempts jobs took")
                .with_boundaries(ATTEMPT_BUCKETS.to_vec())
                .build(),
            jobs: up_down_counter("queuey.worker.jobs", "Deliveries in the hands of this process"),
            slots: up_down_counter("queuey.worker.slots", "How many jobs this process runs at once"),
            settle_failures: counter(
                "queuey.settle.failures",
                "{delivery}",
                "Deliveries that could not be settled as their runs had ended",
            ),
            malformed: counter("queuey.malformed", "{message}", "Messages that were no jobs"),
            hook_failures: counter(
                "queuey.dead.letter.hook.failures",
                "{call}",
                "Dead-letter hooks that panicked or took too long",
            ),
            fired: counter("queuey.schedule.fired", "{tick}", "Ticks of schedules whose jobs were enqueued"),
            schedule_lateness: seconds(
                "queuey.schedule.late",
                "How long after their time schedules were fired",
            ),
            paused: gauge("queuey.paused", "Whether this process has paused a queue: 0 or 1"),
            leader: gauge(
                "queuey.schedule.leader",
                "Whether this process fires the schedules of a queue: 0 or 1",
            ),
            up: gauge("queuey.connection.up", "Whether there is a connection: 0 or 1"),
            blocked: gauge("queuey.connection.blocked", "Whether the broker takes no messages: 0 or 1"),
            reconnects: counter("queuey.reconnects", "{connection}", "Lost connections that came back"),
            consumer_restarts: counter(
                "queuey.consumer.restarts",
                "{consumer}",
                "Subscriptions that ended and came back",
            ),
            down_seconds: seconds_counter("queuey.down", "How long there was no connection"),
            blocked_seconds: seconds_counter("queuey.blocked", "How long the broker took no messages"),
            leases: counter(
                "queuey.hold.leases",
                "{lease}",
                "What was done so that hold queues outlive what waits in them",
            ),
        }
    }
}
