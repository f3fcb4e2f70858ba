//! Names, types, labels and help texts of all metrics.

use metrics::{Unit, describe_counter, describe_gauge, describe_histogram};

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

/// A metric that [`Metrics`](super::Metrics) writes.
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
}

macro_rules! metrics {
    ($($constant:ident = $name:literal, $kind:ident, [$($label:literal),*], $help:literal;)+) => {
        $(pub(super) const $constant: &str = $name;)+

        /// All metrics that queuey writes.
        pub const ALL: &[Metric] = &[
            $(Metric { name: $name, kind: Kind::$kind, labels: &[$($label),*], help: $help },)+
        ];
    };
}

metrics! {
    SENT = "messaging_client_sent_messages_total", Counter, ["operation", "error_type"],
        "Publishes, both successful and failed";
    OPERATION_DURATION = "messaging_client_operation_duration_seconds", Histogram, ["operation", "error_type"],
        "Duration of publishes and settlements, including the confirm";
    CONSUMED = "messaging_client_consumed_messages_total", Counter, [], "Messages delivered to workers";
    PROCESS_DURATION = "messaging_process_duration_seconds", Histogram, ["job_type", "outcome"], "Run time of handlers";
    SETTLED = "queuey_jobs_settled_total", Counter, ["job_type", "outcome", "cause"], "Settled deliveries, by outcome";
    QUEUE_LATENCY = "queuey_job_queue_seconds", Histogram, ["job_type"],
        "Time that due jobs waited before they started";
    DELAY_LATENESS = "queuey_job_hold_late_seconds", Histogram, ["kind"],
        "Time from the end of a delay to the delivery of the job";
    TOTAL_DURATION = "queuey_job_total_seconds", Histogram, ["job_type", "outcome"],
        "Time from first due to the final outcome, over all attempts";
    ATTEMPTS = "queuey_job_attempts", Histogram, ["job_type", "outcome"], "Attempts per finished job";
    JOBS = "queuey_worker_jobs", Gauge, ["state"], "In-flight deliveries in this process";
    SLOTS = "queuey_worker_slots", Gauge, [], "Concurrency limit of this process; no queue label";
    SETTLE_FAILURES = "queuey_settle_failures_total", Counter, ["reason"],
        "Deliveries that could not be settled with their intended outcome";
    MALFORMED = "queuey_malformed_total", Counter, [], "Messages with an invalid envelope";
    HOOK_FAILURES = "queuey_dead_letter_hook_failures_total", Counter, [],
        "Dead-letter hooks that panicked or took too long";
    FIRED = "queuey_schedule_fired_total", Counter, ["schedule", "caught_up"], "Scheduled runs that were enqueued";
    SCHEDULE_LATENESS = "queuey_schedule_late_seconds", Histogram, ["schedule"], "Lateness of scheduled runs";
    LEADER = "queuey_schedule_leader", Gauge, [], "1 if this process is the queue's schedule leader, otherwise 0";
    PAUSED = "queuey_paused", Gauge, [], "1 if this process has paused the queue, otherwise 0";
    UP = "queuey_connection_up", Gauge, ["role"], "1 if connected to the broker, otherwise 0; no queue label";
    BLOCKED = "queuey_connection_blocked", Gauge, ["role"],
        "1 if the broker blocks publishers, otherwise 0; no queue label";
    RECONNECTS = "queuey_reconnects_total", Counter, ["role"], "Successful reconnects; no queue label";
    CONSUMER_RESTARTS = "queuey_consumer_restarts_total", Counter, [], "Consumers that were resubscribed";
    BLOCKED_SECONDS = "queuey_blocked_seconds_total", Counter, ["role"],
        "Time the broker blocked publishers; no queue label";
    DOWN_SECONDS = "queuey_down_seconds_total", Counter, ["role"], "Time without a connection; no queue label";
    LEASES = "queuey_hold_leases_total", Counter, ["result"],
        "Lease operations that keep hold queues from expiring, by result; no queue label";
}

/// Registers the unit and help text of each metric with the recorder.
pub(super) fn describe() {
    for Metric { name, kind, help, .. } in ALL {
        let unit = if name.ends_with("_seconds") || name.ends_with("_seconds_total") {
            Unit::Seconds
        } else {
            Unit::Count
        };
        match kind {
            Kind::Counter => describe_counter!(*name, unit, *help),
            Kind::Gauge => describe_gauge!(*name, unit, *help),
            Kind::Histogram => describe_histogram!(*name, unit, *help),
        }
    }
}
