//! Reports the outcome of a delivery to the counters and the observers.
//!
//! An outcome is reported only here, once the result of the settlement is known, so stats and metrics agree.
//! Jobs without a handler go to the observers of their queue, so unknown job names can't create metric
//! series. Times and ages are measured only if there is an observer.
//!
//! Events of a running job are reported inside its span, even if a shutdown has taken the delivery. A
//! propagator therefore needs no map from jobs to spans.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    Delivery, SettleError, Settlement, clock,
    control::{JobReport, JobStage},
    handler::tracking::Tracking,
    observe::{Failure, JobOutcome, Observation, Observers, Operation, Subject},
    worker::{
        backlog::redelivery::redelivery_count, handlers::registry::RegisteredHandler,
        settings::ConsumedQueue, shared::WorkerShared, state::queue::QueueState,
    },
};

/// Job, queue, retry limit and observers of one delivery, for reporting its outcome.
pub(crate) struct DeliveryContext<'a> {
    pub(crate) shared: &'a WorkerShared,
    pub(crate) queue: &'a ConsumedQueue,
    pub(crate) state: &'a QueueState,
    /// Identity of the job in logs and observations.
    pub(crate) job: Subject<'a>,
    /// Name of the job type of the handler. Empty if the job has no handler.
    handled_type: &'static str,
    /// Attempt limit of the job's retry policy, for the dead-letter hook.
    pub(crate) max_attempts: u32,
    pub(crate) observers: &'a Observers,
    redeliveries: u32,
    /// True once this delivery's attempt has begun.
    pub(crate) has_run: bool,
    /// True if the copy of a [`Settlement::Rejoin`] goes ahead of the ready jobs of its priority.
    pub(crate) keeps_place: bool,
    /// Duration of the attempt. `None` if the job has not run or was untimed.
    pub(crate) ran: Option<Duration>,
    /// Kind of failure, if the attempt failed.
    pub(crate) failure: Option<Failure>,
    /// Outcome of a discard: `Cancelled`, `Expired` or, for a held job, `Requeued`, unless the job has discarded itself.
    pub(crate) discard_outcome: JobOutcome,
    /// Outcome of a deferral: `Requeued` if a layer has postponed the job, and otherwise `Deferred`.
    pub(crate) deferral_outcome: JobOutcome,
    /// True for a question that is skipped for lack of time. Its asker gets no reply, and times out.
    pub(crate) is_too_late: bool,
    /// `None` unless the job is tracked.
    pub(crate) tracking: Option<Arc<Tracking>>,
}

/// Guard that reports the result of a settlement. If it is dropped before `finish`, it reports the job as
/// aborted.
pub(crate) struct SettlementObserver<'a> {
    context: &'a DeliveryContext<'a>,
    /// Outcome to report if the settlement succeeds.
    outcome: JobOutcome,
    /// Kind of publish that the settlement makes. `None` for a plain ack or requeue.
    operation: Option<Operation>,
    started_at: Option<Instant>,
    age: Duration,
    /// Delay of a retry or a deferral.
    delay: Option<Duration>,
    /// The job for the record of recent settlements. `None` without that record, and for a plain success.
    report: Option<Box<JobReport>>,
    is_finished: bool,
}

impl<'a> DeliveryContext<'a> {
    /// Creates the context of a job from the queue with index `queue`. `registered` is `None` if the job has
    /// no handler. `job_type` is separate so that it can outlive the delivery.
    pub(crate) fn new(
        shared: &'a WorkerShared,
        queue: usize,
        registered: Option<&'a RegisteredHandler>,
        job_type: &'a str,
        delivery: &dyn Delivery,
    ) -> Self {
        let state = &shared.states[queue];
        let queue = &shared.settings.queues[queue];
        // A job that arrives on another queue than its own is reported like an unknown job of that queue.
        let own = registered.filter(|registered| registered.queue == queue.name);
        // The job may have been enqueued before its type became tracked.
        let is_tracked = delivery.envelope().is_tracked() || registered.is_some_and(|job| job.is_tracked);
        DeliveryContext {
            shared,
            queue,
            state,
            job: Subject::new(delivery.envelope(), job_type, queue.name),
            handled_type: registered.map_or("", |registered| registered.job),
            max_attempts: registered
                .map_or(queue.config.retry.max_attempts, |job| job.policy.max_attempts.max(1)),
            observers: own.map_or(&queue.observers, |registered| &registered.observers),
            redeliveries: redelivery_count(delivery),
            has_run: false,
            keeps_place: false,
            ran: None,
            failure: None,
            discard_outcome: JobOutcome::Discarded,
            deferral_outcome: JobOutcome::Deferred,
            is_too_late: false,
            tracking: is_tracked.then(|| {
                Tracking::new(
                    &shared.settings.tracker_health,
                    registered.map(RegisteredHandler::handled_type),
                    queue.config.rate.is_some() || registered.is_some_and(|it| it.rate.is_some()),
                    delivery.redelivered() || delivery.envelope().redeliveries > 0,
                )
            }),
        }
    }

    /// Creates the context like [`new`](Self::new), and finds the handler by `job_type`.
    pub(crate) fn for_job_type(
        shared: &'a WorkerShared,
        queue: usize,
        job_type: &'a str,
        delivery: &dyn Delivery,
    ) -> Self {
        let registry = &shared.settings.registry;
        let handler = registry.index_of(job_type, shared.settings.queues[queue].name);
        Self::new(shared, queue, handler.map(|handler| registry.get(handler)), job_type, delivery)
    }

    /// Reports an event to the queue's counters, then to the observers.
    #[inline]
    pub(crate) fn notify(&self, observation: &Observation<'_>) {
        self.state.counters.observe(observation);
        if !self.observers.is_empty() {
            self.observers.tell(observation);
        }
    }

    /// Starts timing a settlement, and returns the guard that reports its result.
    pub(crate) fn begin_settling(
        &'a self,
        delivery: &dyn Delivery,
        outcome: JobOutcome,
        operation: Option<Operation>,
    ) -> SettlementObserver<'a> {
        let started_at = self.observers.now();
        let age = self.age(delivery);
        SettlementObserver {
            context: self,
            outcome,
            operation,
            started_at,
            age,
            delay: None,
            report: self.describe(delivery, outcome),
            is_finished: false,
        }
    }

    /// Reports the outcome of a delivery that is dropped without a settlement.
    pub(crate) fn notify_dropped(&self, delivery: &dyn Delivery, outcome: JobOutcome) {
        self.remember(outcome, self.describe(delivery, outcome));
        self.notify_settled(outcome, Duration::ZERO, self.age(delivery), None);
    }

    /// Describes a job for the record of recent settlements, unless the id says all about it.
    #[inline]
    fn describe(&self, delivery: &dyn Delivery, outcome: JobOutcome) -> Option<Box<JobReport>> {
        self.state.recent.get()?;
        let job = delivery.envelope();
        let is_plain = outcome == JobOutcome::Succeeded && job.attempt == 1 && job.replays == 0;
        (!is_plain).then(|| Box::new(JobReport::of(job, self.queue.name, JobStage::Settled)))
    }

    /// Adds a settlement to the record, if the worker keeps one.
    #[inline]
    fn remember(&self, outcome: JobOutcome, report: Option<Box<JobReport>>) {
        let Some(recent) = self.state.recent.get() else { return };
        let Subject { job_id: id, attempt, .. } = self.job;
        let now_ms = clock::now_ms();
        let report = match report {
            Some(report) => *report,
            None if outcome == JobOutcome::Succeeded => {
                return recent.lock().record_success(id, self.handled_type, now_ms);
            }
            None => {
                let job_type = self.handled_type.to_owned();
                let queue = self.queue.name.to_owned();
                JobReport { id, job_type, queue, attempt, stage: JobStage::Settled, ..JobReport::default() }
            }
        };
        recent.lock().record(report, outcome, now_ms);
    }

    /// Returns the age of the job, or zero if there are no observers.
    fn age(&self, delivery: &dyn Delivery) -> Duration {
        if self.observers.is_empty() { Duration::ZERO } else { delivery.envelope().age() }
    }

    fn notify_settled(&self, outcome: JobOutcome, took: Duration, age: Duration, delay: Option<Duration>) {
        let DeliveryContext { job, ran, failure, .. } = *self;
        self.notify(&Observation::Settled { job, outcome, ran, failure, took, age, delay });
        // A job that a store returns without a run may still be the culprit.
        if let Some(notes) = self.shared.run_notes(self.redeliveries)
            && (self.has_run || outcome.is_final() || self.shared.shutdown.is_cancelled())
        {
            notes.note_end(job, self.redeliveries, outcome);
        }
    }
}

impl Drop for DeliveryContext<'_> {
    fn drop(&mut self) {
        if let Some(tracking) = &self.tracking {
            tracking.end();
        }
    }
}

impl SettlementObserver<'_> {
    /// Records the settlement's delay and error, and restarts the timing to exclude earlier work such as the
    /// dead-letter hook.
    pub(crate) fn on_backend_call(&mut self, settlement: &Settlement) {
        if let Settlement::Retry { delay, .. } | Settlement::Defer { delay, .. } = settlement {
            self.delay = Some(*delay);
        }
        match (&mut self.report, settlement) {
            (Some(report), Settlement::Retry { next, .. }) => report.errors = next.attempt_errors(),
            (Some(report), Settlement::DeadLetter { reason, .. }) => {
                report.detail = JobReport::shorten(reason);
            }
            _ => {}
        }
        self.started_at = self.context.observers.now();
    }

    /// Reports the result of the settlement. After an error that returns the delivery, the job's outcome is
    /// left to the next settlement.
    pub(crate) fn finish(mut self, result: &Result<(), SettleError>) {
        self.is_finished = true;
        let context = self.context;
        let took = self.elapsed();
        let (outcome, error) = match result {
            Ok(()) => (Some(self.outcome), None),
            Err(SettleError { error, delivery: None }) => (Some(JobOutcome::Lost), Some(error)),
            Err(SettleError { error, .. }) => (None, Some(error)),
        };
        if let Some(operation) = self.operation {
            context.observers.tell(&Observation::Published {
                queue: context.queue.name,
                operation,
                took,
                error,
            });
        }
        if let Some(error) = error {
            context.notify(&Observation::SettleFailed { job: context.job, error });
        }
        if let Some(outcome) = outcome {
            let delay = if outcome == self.outcome { self.delay } else { None };
            if let Some(report) = &mut self.report {
                report.due_ms = delay.map(|delay| clock::now_ms().saturating_add(clock::millis(delay)));
            }
            context.remember(outcome, self.report.take());
            context.notify_settled(outcome, took, self.age, delay);
        }
    }

    /// Ends the guard without a report, because another guard takes over.
    pub(crate) fn dismiss(mut self) {
        self.is_finished = true;
    }

    fn elapsed(&self) -> Duration {
        self.started_at.map_or(Duration::ZERO, |started_at| started_at.elapsed())
    }
}

impl Drop for SettlementObserver<'_> {
    fn drop(&mut self) {
        if !self.is_finished {
            self.context.remember(JobOutcome::Aborted, self.report.take());
            self.context.notify_settled(JobOutcome::Aborted, self.elapsed(), self.age, None);
        }
    }
}
