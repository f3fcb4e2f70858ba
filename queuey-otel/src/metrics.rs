//! The observer that records OpenTelemetry metrics.

use std::{fmt, sync::Arc, time::Duration};

use opentelemetry::{KeyValue, metrics::Meter};
use queuey_core::observe::{ConnectionState, JobOutcome, Observation, Observer, Role, Scope, Subject};

use crate::instruments::Instruments;

/// The `job_type` label of jobs without a handler. Their real names would make the cardinality unbounded.
const UNHANDLED_JOB_TYPE: &str = "_OTHER";

/// An observer that records OpenTelemetry metrics.
///
/// Pass a clone to each worker with [`observer`](queuey_core::WorkerBuilder::observer), to each producer with
/// [`with_observer`](queuey_core::Producer::with_observer), and to the options of the backend.
///
/// Label values are bounded to declared queues and job types with a handler. Other jobs count as `_OTHER`.
///
/// ```
/// use opentelemetry::global;
/// use queuey_otel::Metrics;
///
/// let metrics = Metrics::new(&global::meter("my-service"));
/// # drop(metrics);
/// ```
#[derive(Clone)]
pub struct Metrics {
    instruments: Arc<Instruments>,
    system: &'static str,
    /// Labels of the observed queue or job type. `None` when observing a whole worker or a backend.
    labels: Option<Labels>,
}

/// Cached metric attributes of one queue and job type.
#[derive(Clone)]
struct Labels {
    system: KeyValue,
    destination: KeyValue,
    queue: KeyValue,
    job_type: KeyValue,
    /// False for `_OTHER`. Total duration and attempts are meaningless for such jobs, and are skipped.
    has_handler: bool,
}

impl Metrics {
    /// Creates the instruments on `meter`. If you use the global meter, set its provider first.
    pub fn new(meter: &Meter) -> Self {
        Metrics { instruments: Arc::new(Instruments::new(meter)), system: "rabbitmq", labels: None }
    }

    /// Sets the attribute `messaging.system` for another backend. Default: `rabbitmq`.
    #[must_use]
    pub fn system(self, system: &'static str) -> Self {
        Metrics { system, ..self }
    }

    /// Returns an observer for one job type on `queue`. `None` stands for jobs without a handler.
    fn scoped(&self, queue: &str, job_type: Option<&str>) -> Self {
        // `Arc<str>` avoids copying strings for each measurement.
        let shared = |text: &str| Arc::<str>::from(text);
        let queue = shared(queue);
        let labels = Labels {
            system: KeyValue::new("messaging.system", self.system),
            destination: KeyValue::new("messaging.destination.name", queue.clone()),
            queue: KeyValue::new("queue", queue),
            job_type: KeyValue::new("job_type", shared(job_type.unwrap_or(UNHANDLED_JOB_TYPE))),
            has_handler: job_type.is_some(),
        };
        Metrics { instruments: self.instruments.clone(), system: self.system, labels: Some(labels) }
    }
}

impl Observer for Metrics {
    fn observe(&self, observation: &Observation<'_>) {
        match &self.labels {
            Some(labels) => labels.observe(&self.instruments, observation),
            None => self.instruments.observe(observation),
        }
    }

    fn within(&self, scope: Scope<'_>) -> Option<Arc<dyn Observer>> {
        match scope {
            // The queue's observer also receives the events of jobs without a handler.
            Scope::Queue(queue) => Some(Arc::new(self.scoped(queue, None))),
            Scope::Job { queue, job_type } => Some(Arc::new(self.scoped(queue, Some(job_type)))),
            _ => None,
        }
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics")
    }
}

impl Instruments {
    /// Records a worker-wide event or a backend event.
    fn observe(&self, observation: &Observation<'_>) {
        let slots = |slots: usize| i64::try_from(slots).unwrap_or(i64::MAX);
        match *observation {
            Observation::Running { slots: count } => self.slots.add(slots(count), &[]),
            Observation::Stopped { slots: count } => self.slots.add(-slots(count), &[]),
            Observation::Connection { role, state } => self.record_connection(role, state),
            Observation::HoldLease(lease) => {
                self.leases.add(1, &[KeyValue::new("result", lease.as_str())]);
            }
            Observation::ConsumerRestarted { queue } => {
                self.consumer_restarts.add(1, &[KeyValue::new("queue", queue.to_owned())]);
            }
            _ => {}
        }
    }

    fn record_connection(&self, role: Role, state: ConnectionState) {
        let role = [KeyValue::new("role", role.as_str())];
        let set_gauges = |up, blocked| {
            self.up.record(up, &role);
            self.blocked.record(blocked, &role);
        };
        match state {
            ConnectionState::Up { again } => {
                set_gauges(1, 0);
                self.reconnects.add(again.into(), &role);
            }
            ConnectionState::Down { more } => {
                set_gauges(0, 0);
                self.down_seconds.add(more.as_secs_f64(), &role);
            }
            ConnectionState::Blocked { more } => {
                set_gauges(1, 1);
                self.blocked_seconds.add(more.as_secs_f64(), &role);
            }
            ConnectionState::Unblocked => set_gauges(1, 0),
            _ => set_gauges(0, 0),
        }
    }
}

impl Labels {
    /// Records an event of a queue or job.
    fn observe(&self, instruments: &Instruments, observation: &Observation<'_>) {
        let queue = std::slice::from_ref(&self.queue);
        match *observation {
            Observation::Published { operation, took, error, .. } => {
                let error = error.map(|error| KeyValue::new("error.type", error.kind()));
                let mut labels = self.messaging(operation.as_str());
                labels.push(KeyValue::new("operation", operation.as_str()));
                labels.extend(error);
                instruments.sent.add(1, &labels);
                instruments.operation_duration.record(took.as_secs_f64(), &labels);
            }
            Observation::Delivered { late, .. } => {
                instruments.consumed.add(1, &self.messaging("consume"));
                self.record_transition(instruments, None, Some("waiting"));
                if let Some((kind, late)) = late {
                    let kind = KeyValue::new("kind", kind.as_str());
                    instruments.delay_lateness.record(late.as_secs_f64(), &[self.queue.clone(), kind]);
                }
            }
            Observation::Started { waited, .. } => {
                self.record_transition(instruments, Some("waiting"), Some("running"));
                if let Some(waited) = waited {
                    instruments
                        .queue_latency
                        .record(waited.as_secs_f64(), &[self.queue.clone(), self.job_type.clone()]);
                }
            }
            Observation::Finished { .. } => {
                self.record_transition(instruments, Some("running"), Some("settling"));
            }
            Observation::Settled { job, outcome, ran, took, age, .. } => {
                self.record_transition(
                    instruments,
                    Some(if ran.is_some() { "settling" } else { "waiting" }),
                    None,
                );
                if outcome != JobOutcome::Lost {
                    let mut labels = self.messaging("settle");
                    labels.push(KeyValue::new("operation", "settle"));
                    instruments.operation_duration.record(took.as_secs_f64(), &labels);
                }
                self.record_settled(instruments, job, outcome, JobDurations { ran, age });
            }
            Observation::SettleFailed { error, .. } => {
                instruments
                    .settle_failures
                    .add(1, &[self.queue.clone(), KeyValue::new("reason", error.kind())]);
            }
            Observation::Malformed { .. } => {
                instruments.consumed.add(1, &self.messaging("consume"));
                instruments.malformed.add(1, queue);
            }
            Observation::HookFailed { .. } => instruments.hook_failures.add(1, queue),
            Observation::Fired { schedule, late, caught_up, .. } => {
                let schedule = KeyValue::new("schedule", schedule.to_owned());
                let caught_up = KeyValue::new("caught_up", caught_up.to_string());
                instruments.fired.add(1, &[self.queue.clone(), schedule.clone(), caught_up]);
                instruments.schedule_lateness.record(late.as_secs_f64(), &[self.queue.clone(), schedule]);
            }
            Observation::Leading { leads, .. } => instruments.leader.record(leads.into(), queue),
            Observation::Paused { is_paused, .. } => instruments.paused.record(is_paused.into(), queue),
            _ => {}
        }
    }

    /// Returns the attributes that OpenTelemetry requires of each metric under `messaging.`, and the queue.
    fn messaging(&self, operation: &'static str) -> Vec<KeyValue> {
        let operation = KeyValue::new("messaging.operation.name", operation);
        vec![self.queue.clone(), self.system.clone(), self.destination.clone(), operation]
    }

    /// Counts the outcome and records the handler's run time, if any. Also records total duration and
    /// attempts if the outcome is final and the job has a handler.
    fn record_settled(
        &self,
        instruments: &Instruments,
        job: Subject<'_>,
        outcome: JobOutcome,
        JobDurations { ran, age }: JobDurations,
    ) {
        let outcome_label = KeyValue::new("outcome", outcome.as_str());
        let mut labels = vec![self.queue.clone(), self.job_type.clone(), outcome_label];
        if let Some(ran) = ran {
            let process = [self.messaging("process"), labels[1..].to_vec()].concat();
            instruments.process_duration.record(ran.as_secs_f64(), &process);
        }
        if outcome.is_final() && self.has_handler {
            instruments.total_duration.record(age.as_secs_f64(), &labels);
            instruments.attempts.record(job.attempt.into(), &labels);
        }
        if let JobOutcome::Dead(cause) = outcome {
            labels.push(KeyValue::new("cause", cause.as_str()));
        }
        instruments.settled.add(1, &labels);
    }

    /// Moves a delivery between states of `queuey.worker.jobs`. `None` means outside the worker.
    fn record_transition(
        &self,
        instruments: &Instruments,
        from: Option<&'static str>,
        into: Option<&'static str>,
    ) {
        for (state, change) in [(from, -1), (into, 1)] {
            if let Some(state) = state {
                instruments.jobs.add(change, &[self.queue.clone(), KeyValue::new("state", state)]);
            }
        }
    }
}

struct JobDurations {
    /// Run time of the handler. `None` if it never started.
    ran: Option<Duration>,
    /// Time since the job was first due.
    age: Duration,
}
