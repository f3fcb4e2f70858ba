//! Metrics, written to the `metrics` facade.

use std::time::Duration;

use metrics::{Label, counter, describe_counter, describe_gauge, gauge};
use queuey_core::outbox::QueueRows;

const PUBLISHED: &str = "queuey_outbox_published_total";
const ERRORS: &str = "queuey_outbox_errors_total";
const LAG: &str = "queuey_outbox_lag_seconds";
const SET_ASIDE: &str = "queuey_outbox_set_aside";
const ROWS: &str = "queuey_outbox_rows";
const KEY_WAIT: &str = "queuey_outbox_key_wait_seconds";
const ONCE: &str = "queuey_once_events_total";

pub(crate) fn describe() {
    describe_counter!(PUBLISHED, "Outbox rows that the broker confirmed");
    describe_counter!(ERRORS, "Failed publishes and failed batches of the relay");
    describe_gauge!(LAG, "Time for which the oldest due outbox row has waited for a relay");
    describe_gauge!(SET_ASIDE, "Outbox rows that wait for an operator");
    describe_gauge!(ROWS, "Outbox rows by queue and state");
    describe_gauge!(KEY_WAIT, "Longest time for which a key has had held jobs and no start");
    describe_counter!(ONCE, "Decisions and failures of the Once layer");
}

pub(crate) fn count_published(rows: usize) {
    counter!(PUBLISHED).increment(rows as u64);
}

pub(crate) fn count_error(kind: &'static str) {
    counter!(ERRORS, "error" => kind).increment(1);
}

pub(crate) fn set_gauges(scope: &str, lag: Duration, set_aside: u64) {
    gauge!(LAG, scope_label(scope)).set(lag);
    gauge!(SET_ASIDE, scope_label(scope)).set(set_aside as f64);
}

pub(crate) fn set_rows(scope: &str, queue: &str, rows: &QueueRows) {
    let QueueRows { waiting, late, delayed, held, set_aside, .. } = *rows;
    for (state, count) in
        [("waiting", waiting), ("late", late), ("delayed", delayed), ("held", held), ("set_aside", set_aside)]
    {
        let mut labels = scope_label(scope);
        labels.extend([Label::new("queue", queue.to_owned()), Label::new("state", state)]);
        gauge!(ROWS, labels).set(count as f64);
    }
}

pub(crate) fn set_key_wait(scope: &str, group: &str, wait: Duration) {
    let mut labels = scope_label(scope);
    labels.push(Label::new("group", group.to_owned()));
    gauge!(KEY_WAIT, labels).set(wait);
}

fn scope_label(scope: &str) -> Vec<Label> {
    Vec::from_iter((!scope.is_empty()).then(|| Label::new("scope", scope.to_owned())))
}

pub(crate) fn count_once(job_type: &'static str, event: &'static str) {
    counter!(ONCE, "job_type" => job_type, "event" => event).increment(1);
}
