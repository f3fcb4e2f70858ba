//! Where one delivery is dealt with: which job it is, under which rules, and who hears what becomes of it.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    backend::{Delivery, SettleError, Settlement},
    observe::{Failure, JobOutcome, Observation, Observers, Operation, Subject},
    retry::RetryPolicy,
    worker::{handlers::registry::RegisteredHandler, settings::ConsumedQueue, shared::WorkerShared},
};

/// Where a delivery is dealt with.
#[derive(Clone, Copy)]
pub(crate) struct DeliveryContext<'a> {
    pub(crate) shared: &'a WorkerShared,
    pub(crate) queue: &'a ConsumedQueue,
    /// Which job it is.
    pub(crate) job: Subject<'a>,
    /// What the job's policy allows, for the dead letter.
    pub(crate) max_attempts: u32,
    pub(crate) observers: &'a Observers,
    /// How long it ran, where it did and somebody wants to know.
    ran: Option<Duration>,
    /// What its run failed with.
    failure: Option<Failure>,
}

/// A settlement that is under way. Where its task is aborted, that is told as well.
pub(crate) struct SettlementObserver<'a> {
    context: &'a DeliveryContext<'a>,
    /// What becomes of the delivery if it succeeds.
    outcome: JobOutcome,
    /// What is published for it.
    operation: Option<Operation>,
    started_at: Option<Instant>,
    age: Duration,
    /// How much later the job runs again.
    delay: Option<Duration>,
    is_finished: bool,
}

impl<'a> DeliveryContext<'a> {
    /// The desk of a job that has a handler.
    pub(crate) fn new(
        shared: &'a WorkerShared,
        queue: &'a ConsumedQueue,
        registered: &'a RegisteredHandler,
        delivery: &dyn Delivery,
    ) -> Self {
        DeliveryContext {
            shared,
            queue,
            job: Subject::new(delivery.envelope(), registered.job, queue.name),
            max_attempts: registered.policy.max_attempts.max(1),
            // On another queue than its own it counts among those that nobody knows there, as its delivery did.
            observers: if registered.queue == queue.name { &registered.observers } else { &queue.observers },
            ran: None,
            failure: None,
        }
    }

    /// The desk of any job; `job_type` is its name, which outlives the delivery.
    pub(crate) fn for_job_type(
        shared: &'a WorkerShared,
        queue: &'a ConsumedQueue,
        job_type: &'a str,
        delivery: &dyn Delivery,
    ) -> Self {
        if let Some(registered) = shared.settings.registry.find(job_type) {
            return Self::new(shared, queue, registered, delivery);
        }
        let job = Subject::new(delivery.envelope(), job_type, queue.name);
        let max_attempts = queue.config.retry.max_attempts;
        DeliveryContext {
            shared,
            queue,
            job,
            max_attempts,
            observers: &queue.observers,
            ran: None,
            failure: None,
        }
    }

    /// The same for a job under this policy.
    pub(crate) fn with_policy(self, policy: &RetryPolicy) -> Self {
        DeliveryContext { max_attempts: policy.max_attempts.max(1), ..self }
    }

    /// The same after a run.
    pub(crate) fn after_run(self, ran: Option<Duration>, failure: Option<Failure>) -> Self {
        DeliveryContext { ran, failure, ..self }
    }

    /// Tells all who hear: first those who count.
    pub(crate) fn notify(&self, observation: &Observation<'_>) {
        self.queue.counters.observe(observation);
        self.observers.tell(observation);
    }

    /// Begins to settle.
    pub(crate) fn begin_settling(
        &'a self,
        delivery: &dyn Delivery,
        outcome: JobOutcome,
        operation: Option<Operation>,
    ) -> SettlementObserver<'a> {
        let (started_at, age) = (self.observers.now(), self.age(delivery));
        SettlementObserver {
            context: self,
            outcome,
            operation,
            started_at,
            age,
            delay: None,
            is_finished: false,
        }
    }

    /// Tells that the delivery is gone without having been settled.
    pub(crate) fn notify_dropped(&self, delivery: &dyn Delivery, outcome: JobOutcome) {
        self.notify_settled(outcome, Duration::ZERO, self.age(delivery), None);
    }

    fn age(&self, delivery: &dyn Delivery) -> Duration {
        if self.observers.is_empty() { Duration::ZERO } else { delivery.envelope().age() }
    }

    fn notify_settled(&self, outcome: JobOutcome, took: Duration, age: Duration, delay: Option<Duration>) {
        let DeliveryContext { job, ran, failure, .. } = *self;
        self.notify(&Observation::Settled { job, outcome, ran, failure, took, age, delay });
    }
}

impl SettlementObserver<'_> {
    /// What came before it, such as a hook, does not count.
    pub(crate) fn on_backend_call(&mut self, settlement: &Settlement) {
        if let Settlement::Retry { delay, .. } | Settlement::Defer { delay, .. } = settlement {
            self.delay = Some(*delay);
        }
        self.started_at = self.context.observers.now();
    }

    /// Tells what came of it.
    pub(crate) fn finish(mut self, result: &Result<(), SettleError>) {
        self.is_finished = true;
        let (context, took) = (self.context, self.elapsed());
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
            let delay = self.delay.filter(|_| outcome == self.outcome);
            context.notify_settled(outcome, took, self.age, delay);
        }
    }

    fn elapsed(&self) -> Duration {
        self.started_at.map_or(Duration::ZERO, |started_at| started_at.elapsed())
    }
}

impl Drop for SettlementObserver<'_> {
    fn drop(&mut self) {
        if !self.is_finished {
            self.context.notify_settled(JobOutcome::Aborted, self.elapsed(), self.age, None);
        }
    }
}
