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
                "Publishes, both successful and failed",
            ),
            operation_duration: seconds(
                "messaging.client.operation.duration",
                "Duration of publishes and settlements, including the confirm",
            ),
            consumed: counter(
                "messaging.client.consumed.messages",
                "{message}",
                "Messages delivered to workers",
            ),
            process_duration: seconds("messaging.process.duration", "Run time of handlers"),
            settled: counter("queuey.jobs.settled", "{delivery}", "Settled deliveries, by outcome"),
            queue_latency: seconds("queuey.job.queue", "Time that due jobs waited before they started"),
            delay_lateness: seconds(
                "queuey.job.hold.late",
                "Time from the end of a delay to the delivery of the job",
            ),
            total_duration: seconds(
                "queuey.job.total",
                "Time from first due to the final outcome, over all attempts",
            ),
            attempts: attempts
                .with_description("Attempts per finished job")
                .with_boundaries(ATTEMPT_BUCKETS.to_vec())
                .build(),
            jobs: up_down_counter("queuey.worker.jobs", "In-flight deliveries in this process"),
            slots: up_down_counter("queuey.worker.slots", "Concurrency limit of this process"),
            settle_failures: counter(
                "queuey.settle.failures",
                "{delivery}",
                "Deliveries that could not be settled with their intended outcome",
            ),
            malformed: counter("queuey.malformed", "{message}", "Messages with an invalid envelope"),
            hook_failures: counter(
                "queuey.dead.letter.hook.failures",
                "{call}",
                "Dead-letter hooks that panicked or took too long",
            ),
            fired: counter("queuey.schedule.fired", "{tick}", "Scheduled runs that were enqueued"),
            schedule_lateness: seconds("queuey.schedule.late", "Lateness of scheduled runs"),
            paused: gauge("queuey.paused", "1 if this process has paused the queue, otherwise 0"),
            leader: gauge(
                "queuey.schedule.leader",
                "1 if this process is the queue's schedule leader, otherwise 0",
            ),
            up: gauge("queuey.connection.up", "1 if connected to the broker, otherwise 0"),
            blocked: gauge("queuey.connection.blocked", "1 if the broker blocks publishers, otherwise 0"),
            reconnects: counter("queuey.reconnects", "{connection}", "Successful reconnects"),
            consumer_restarts: counter(
                "queuey.consumer.restarts",
                "{consumer}",
                "Consumers that were resubscribed",
            ),
            down_seconds: seconds_counter("queuey.down", "Time without a connection"),
            blocked_seconds: seconds_counter("queuey.blocked", "Time the broker blocked publishers"),
            leases: counter(
                "queuey.hold.leases",
                "{lease}",
                "Lease operations that keep hold queues from expiring, by result",
            ),
        }
    }
}
