//! Metrics per queue.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use queuey_core::observe::{Observation, Observer, Operation};

use super::names;

/// Cached metric handles for one queue.
pub(super) struct QueueMetrics {
    pub(super) queue: Arc<str>,
    consumed: Counter,
    malformed: Counter,
    hook_failures: Counter,
    pub(super) waiting: Gauge,
    pub(super) running: Gauge,
    pub(super) settling: Gauge,
    /// Metrics of successful publishes, indexed by `Operation`.
    published: [OnceLock<PublishMetrics>; Operation::ALL.len()],
    /// Lateness of delayed jobs, indexed by the `Operation` that delayed them.
    late: [OnceLock<Histogram>; Operation::ALL.len()],
}

/// Count and duration of the successful publishes of one operation.
struct PublishMetrics {
    sent: Counter,
    took: Histogram,
}

impl QueueMetrics {
    pub(super) fn new(queue: &str) -> Self {
        let queue: Arc<str> = queue.into();
        let jobs = |state: &'static str| gauge!(names::JOBS, "queue" => queue.clone(), "state" => state);
        QueueMetrics {
            consumed: counter!(names::CONSUMED, "queue" => queue.clone()),
            malformed: counter!(names::MALFORMED, "queue" => queue.clone()),
            hook_failures: counter!(names::HOOK_FAILURES, "queue" => queue.clone()),
            waiting: jobs("waiting"),
            running: jobs("running"),
            settling: jobs("settling"),
            published: Default::default(),
            late: Default::default(),
            queue,
        }
    }

    fn publish_metrics(&self, operation: Operation) -> &PublishMetrics {
        self.published[operation as usize].get_or_init(|| {
            let (queue, operation) = (self.queue.clone(), operation.as_str());
            PublishMetrics {
                sent: counter!(names::SENT, "queue" => queue.clone(), "operation" => operation),
                took: histogram!(names::OPERATION_DURATION, "queue" => queue, "operation" => operation),
            }
        })
    }

    /// Records a scheduled run. These are rare, so the handles aren't cached.
    fn record_fired(&self, schedule: &str, late: Duration, caught_up: bool) {
        let (queue, schedule) = (self.queue.clone(), schedule.to_owned());
        let caught_up = if caught_up { "true" } else { "false" };
        counter!(names::FIRED, "queue" => queue.clone(), "schedule" => schedule.clone(), "caught_up" => caught_up)
            .increment(1);
        histogram!(names::SCHEDULE_LATENESS, "queue" => queue, "schedule" => schedule).record(late);
    }

    /// Returns the histogram of the time from the end of a delay to the delivery. `kind` is the operation
    /// that delayed the job.
    fn lateness_histogram(&self, kind: Operation) -> &Histogram {
        self.late[kind as usize].get_or_init(
            || histogram!(names::DELAY_LATENESS, "queue" => self.queue.clone(), "kind" => kind.as_str()),
        )
    }
}

impl Observer for QueueMetrics {
    fn observe(&self, observation: &Observation<'_>) {
        match *observation {
            Observation::Published { operation, took, error: None, .. } => {
                let published = self.publish_metrics(operation);
                published.sent.increment(1);
                published.took.record(took);
            }
            Observation::Published { operation, took, error: Some(error), .. } => {
                let labels = [
                    ("queue", self.queue.to_string()),
                    ("operation", operation.as_str().to_owned()),
                    ("error_type", error.kind().to_owned()),
                ];
                counter!(names::SENT, &labels).increment(1);
                histogram!(names::OPERATION_DURATION, &labels).record(took);
            }
            Observation::Delivered { late, .. } => {
                self.consumed.increment(1);
                self.waiting.increment(1);
                if let Some((kind, late)) = late {
                    self.lateness_histogram(kind).record(late);
                }
            }
            Observation::Malformed { .. } => {
                self.consumed.increment(1);
                self.malformed.increment(1);
            }
            Observation::HookFailed { .. } => self.hook_failures.increment(1),
            Observation::Fired { schedule, late, caught_up, .. } => {
                self.record_fired(schedule, late, caught_up);
            }
            Observation::Leading { leads, .. } => {
                gauge!(names::LEADER, "queue" => self.queue.clone()).set(u8::from(leads));
            }
            Observation::Paused { is_paused, .. } => {
                gauge!(names::PAUSED, "queue" => self.queue.clone()).set(u8::from(is_paused));
            }
            _ => {}
        }
    }
}
