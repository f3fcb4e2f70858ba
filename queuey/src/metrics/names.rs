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
        "Messages that were published, or could not be";
    OPERATION_DURATION = "messaging_client_operation_duration_seconds", Histogram, ["operation", "error_type"],
        "From a call to its confirmation";
    CONSUMED = "messaging_client_consumed_messages_total", Counter, [], "Deliveries that workers were given";
    PROCESS_DURATION = "messaging_process_duration_seconds", Histogram, ["job_type", "outcome"], "How long runs took";
    SETTLED = "queuey_jobs_settled_total", Counter, ["job_type", "outcome", "cause"], "What became of deliveries";
    QUEUE_LATENCY = "queuey_job_queue_seconds", Histogram, ["job_type"],
        "How long jobs could have run before they did";
    DELAY_LATENESS = "queuey_job_hold_late_seconds", Histogram, ["kind"],
        "How long after the end of their wait jobs came back";
    TOTAL_DURATION = "queuey_job_total_seconds", Histogram, ["job_type", "outcome"],
        "From when jobs were due to their end, all attempts included";
    ATTEMPTS = "queuey_job_attempts", Histogram, ["job_type", "outcome"], "How many attempts jobs took";
    JOBS = "queuey_worker_jobs", Gauge, ["state"], "Deliveries in the hands of this process";
    SLOTS = "queuey_worker_slots", Gauge, [], "How many jobs this process runs at once; of no queue";
    SETTLE_FAILURES = "queuey_settle_failures_total", Counter, ["reason"],
        "Deliveries that could not be settled as their runs had ended";
    MALFORMED = "queuey_malformed_total", Counter, [], "Messages that were no jobs";
    HOOK_FAILURES = "queuey_dead_letter_hook_failures_total", Counter, [],
        "Dead-letter hooks that panicked or took too long";
    FIRED = "queuey_schedule_fired_total", Counter, ["schedule", "caught_up"], "Ticks of schedules whose jobs were enqueued";
    SCHEDULE_LATENESS = "queuey_schedule_late_seconds", Histogram, ["schedule"], "How long after their time schedules were fired";
    LEADER = "queuey_schedule_leader", Gauge, [], "Whether this process fires the schedules of a queue: 0 or 1";
    PAUSED = "queuey_paused", Gauge, [], "Whether this process has paused a queue: 0 or 1";
    UP = "queuey_connection_up", Gauge, ["role"], "Whether there is a connection: 0 or 1; of no queue";
    BLOCKED = "queuey_connection_blocked", Gauge, ["role"],
        "Whether the broker takes no messages: 0 or 1; of no queue";
    RECONNECTS = "queuey_reconnects_total", Counter, ["role"], "Lost connections that came back; of no queue";
    CONSUMER_RESTARTS = "queuey_consumer_restarts_total", Counter, [], "Subscriptions that ended and came back";
    BLOCKED_SECONDS = "queuey_blocked_seconds_total", Counter, ["role"],
        "How long the broker took no messages; of no queue";
    DOWN_SECONDS = "queuey_down_seconds_total", Counter, ["role"], "How long there was no connection; of no queue";
    LEASES = "queuey_hold_leases_total", Counter, ["result"],
        "What was done so that hold queues outlive what waits in them; of no queue";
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
