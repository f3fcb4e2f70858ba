//! Metrics per job type.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use metrics::{Counter, Histogram, counter, histogram};
use queuey_core::{
    DeadLetterCause, Error,
    observe::{JobOutcome, Observation, Observer},
};

use super::{names, queue::QueueMetrics};

/// Number of outcomes, counting each dead-letter cause separately.
const OUTCOME_COUNT: usize = 8 + DeadLetterCause::ALL.len();

/// The `job_type` label of jobs without a handler. Their real names would make the cardinality unbounded.
const UNHANDLED_JOB_TYPE: &str = "_OTHER";

/// Cached metric handles for one job type on one queue.
pub(super) struct JobMetrics {
    queue: QueueMetrics,
    job_type: Arc<str>,
    latency: Histogram,
    settling: Histogram,
    outcomes: [OnceLock<OutcomeMetrics>; OUTCOME_COUNT],
}

/// Cached metric handles for one outcome of a job type.
struct OutcomeMetrics {
    settled: Counter,
    ran: Histogram,
    /// `None` unless the outcome is final and the job has a handler.
    final_metrics: Option<FinalMetrics>,
}

/// Histograms recorded once per job, at its final outcome: total duration and number of attempts.
struct FinalMetrics {
    total: Histogram,
    attempts: Histogram,
}

impl JobMetrics {
    /// Creates the metrics for the jobs on `queue` that have no handler.
    pub(super) fn for_unhandled(queue: &str) -> Self {
        Self::new(queue, UNHANDLED_JOB_TYPE)
    }

    pub(super) fn new(queue: &str, job_type: &str) -> Self {
        let (queue, job_type) = (QueueMetrics::new(queue), Arc::<str>::from(job_type));
        let name = queue.queue.clone();
        JobMetrics {
            latency: histogram!(names::QUEUE_LATENCY, "queue" => name.clone(), "job_type" => job_type.clone()),
            settling: histogram!(names::OPERATION_DURATION, "queue" => name, "operation" => "settle"),
            outcomes: Default::default(),
            queue,
            job_type,
        }
    }

    /// Returns the metric handles for `outcome`, creating them on first use.
    fn outcome(&self, outcome: JobOutcome) -> &OutcomeMetrics {
        self.outcomes[outcome_index(outcome)].get_or_init(|| {
            let mut labels = vec![
                ("queue", self.queue.queue.to_string()),
                ("job_type", self.job_type.to_string()),
                ("outcome", outcome.as_str().to_owned()),
            ];
            let ran = histogram!(names::PROCESS_DURATION, &labels);
            // Total duration and attempts are meaningless for jobs without a handler.
            let final_metrics =
                (outcome.is_final() && *self.job_type != *UNHANDLED_JOB_TYPE).then(|| FinalMetrics {
                    total: histogram!(names::TOTAL_DURATION, &labels),
                    attempts: histogram!(names::ATTEMPTS, &labels),
                });
            if let JobOutcome::Dead(cause) = outcome {
                labels.push(("cause", cause.as_str().to_owned()));
            }
            OutcomeMetrics { settled: counter!(names::SETTLED, &labels), ran, final_metrics }
        })
    }

    /// Removes the delivery from the in-flight gauge, counts its outcome and updates the histograms.
    fn record_settled(&self, outcome: JobOutcome, attempt: u32, durations: &JobDurations) {
        match durations.ran {
            Some(_) => self.queue.settling.decrement(1),
            None => self.queue.waiting.decrement(1),
        }
        if outcome != JobOutcome::Lost {
            self.settling.record(durations.settling);
        }
        let outcome = self.outcome(outcome);
        outcome.settled.increment(1);
        if let Some(ran) = durations.ran {
            outcome.ran.record(ran);
        }
        if let Some(FinalMetrics { total, attempts }) = &outcome.final_metrics {
            total.record(durations.age);
            attempts.record(attempt);
        }
    }

    fn record_settle_failure(&self, error: &Error) {
        let queue = self.queue.queue.clone();
        counter!(names::SETTLE_FAILURES, "queue" => queue, "reason" => error.kind()).increment(1);
    }
}

struct JobDurations {
    /// Run time of the handler. `None` if it never started.
    ran: Option<Duration>,
    settling: Duration,
    /// Time since the job was first due.
    age: Duration,
}

/// Returns the index of `outcome` in `JobMetrics::outcomes`.
fn outcome_index(outcome: JobOutcome) -> usize {
    match outcome {
        JobOutcome::Succeeded => 0,
        JobOutcome::Retried => 1,
        JobOutcome::Deferred => 2,
        JobOutcome::Discarded => 3,
        JobOutcome::Requeued => 4,
        JobOutcome::Redelivered => 5,
        JobOutcome::Lost => 6,
        JobOutcome::Dead(cause) => 8 + cause as usize,
        _ => 7,
    }
}

impl Observer for JobMetrics {
    fn observe(&self, observation: &Observation<'_>) {
        match *observation {
            Observation::Started { waited, .. } => {
                self.queue.waiting.decrement(1);
                self.queue.running.increment(1);
                if let Some(waited) = waited {
                    self.latency.record(waited);
                }
            }
            Observation::Finished { .. } => {
                self.queue.running.decrement(1);
                self.queue.settling.increment(1);
            }
            Observation::Settled { job, outcome, ran, took, age, .. } => {
                self.record_settled(outcome, job.attempt, &JobDurations { ran, settling: took, age });
            }
            Observation::SettleFailed { error, .. } => self.record_settle_failure(error),
            _ => self.queue.observe(observation),
        }
    }
}
