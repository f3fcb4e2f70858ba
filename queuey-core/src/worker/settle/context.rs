//! Where one delivery is dealt with: which job it is, under which rules, and who hears what becomes of it.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    backend::{Delivery, SettleError},
    observe::{Failure, JobOutcome, Observation, Observers, Operation, Subject},
    retry::RetryPolicy,
    settlement::Settlement,
    worker::{
        handlers::registry::Registered,
        shared::{Plan, QueuePlan},
    },
};

/// Where a delivery is dealt with.
#[derive(Clone, Copy)]
pub(crate) struct Desk<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) queue: &'a QueuePlan,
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
pub(crate) struct Settling<'a> {
    desk: &'a Desk<'a>,
    /// What becomes of the delivery if it succeeds.
    outcome: JobOutcome,
    /// What is published for it.
    operation: Option<Operation>,
    since: Option<Instant>,
    age: Duration,
    /// How much later the job runs again.
    delay: Option<Duration>,
    has_ended: bool,
}

impl<'a> Desk<'a> {
    /// The desk of a job that has a handler.
    pub(crate) fn new(
        plan: &'a Plan,
        queue: &'a QueuePlan,
        registered: &'a Registered,
        delivery: &dyn Delivery,
    ) -> Self {
        Desk {
            plan,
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
    pub(crate) fn of_any(
        plan: &'a Plan,
        queue: &'a QueuePlan,
        job_type: &'a str,
        delivery: &dyn Delivery,
    ) -> Self {
        if let Some(registered) = plan.registry.find(job_type) {
            return Self::new(plan, queue, registered, delivery);
        }
        let job = Subject::new(delivery.envelope(), job_type, queue.name);
        let max_attempts = queue.config.retry.max_attempts;
        Desk { plan, queue, job, max_attempts, observers: &queue.observers, ran: None, failure: None }
    }

    /// The same for a job under this policy.
    pub(crate) fn under(self, policy: &RetryPolicy) -> Self {
        Desk { max_attempts: policy.max_attempts.max(1), ..self }
    }

    /// The same after a run.
    pub(crate) fn after_run(self, ran: Option<Duration>, failure: Option<Failure>) -> Self {
        Desk { ran, failure, ..self }
    }

    /// Tells all who hear: first those who count.
    pub(crate) fn tell(&self, observation: &Observation<'_>) {
        self.queue.counters.observe(observation);
        self.observers.tell(observation);
    }

    /// Begins to settle.
    pub(crate) fn settles(
        &'a self,
        delivery: &dyn Delivery,
        outcome: JobOutcome,
        operation: Option<Operation>,
    ) -> Settling<'a> {
        let (since, age) = (self.observers.now(), self.age(delivery));
        Settling { desk: self, outcome, operation, since, age, delay: None, has_ended: false }
    }

    /// Tells that the delivery is gone without having been settled.
    pub(crate) fn gone(&self, delivery: &dyn Delivery, outcome: JobOutcome) {
        self.ended(outcome, Duration::ZERO, self.age(delivery), None);
    }

    fn age(&self, delivery: &dyn Delivery) -> Duration {
        if self.observers.is_empty() { Duration::ZERO } else { delivery.envelope().age() }
    }

    fn ended(&self, outcome: JobOutcome, took: Duration, age: Duration, delay: Option<Duration>) {
        let Desk { job, ran, failure, .. } = *self;
        self.tell(&Observation::Settled { job, outcome, ran, failure, took, age, delay });
    }
}

impl Settling<'_> {
    /// What came before it, such as a hook, does not count.
    pub(crate) fn begins(&mut self, settlement: &Settlement) {
        if let Settlement::Retry { delay, .. } | Settlement::Defer { delay, .. } = settlement {
            self.delay = Some(*delay);
        }
        self.since = self.desk.observers.now();
    }

    /// Tells what came of it.
    pub(crate) fn ended(mut self, result: &Result<(), SettleError>) {
        self.has_ended = true;
        let (desk, took) = (self.desk, self.took());
        let (outcome, error) = match result {
            Ok(()) => (Some(self.outcome), None),
            Err(SettleError { error, delivery: None }) => (Some(JobOutcome::Lost), Some(error)),
            Err(SettleError { error, .. }) => (None, Some(error)),
        };
        if let Some(operation) = self.operation {
            desk.observers.tell(&Observation::Published { queue: desk.queue.name, operation, took, error });
        }
        if let Some(error) = error {
            desk.tell(&Observation::SettleFailed { job: desk.job, error });
        }
        if let Some(outcome) = outcome {
            let delay = self.delay.filter(|_| outcome == self.outcome);
            desk.ended(outcome, took, self.age, delay);
        }
    }

    fn took(&self) -> Duration {
        self.since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

impl Drop for Settling<'_> {
    fn drop(&mut self) {
        if !self.has_ended {
            self.desk.ended(JobOutcome::Aborted, self.took(), self.age, None);
        }
    }
}
