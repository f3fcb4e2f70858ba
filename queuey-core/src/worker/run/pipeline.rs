//! The steps from the start of a delivery to its settlement.
//!
//! The slot is released before settling, because a settlement may wait for a confirm, and for a dead-letter
//! hook of up to 30 s. The futures of rare branches are boxed, so that a runner's future stays small.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use crate::{
    JobErrorKind,
    backend::Lock,
    clock,
    handler::job_error::CancelledWith,
    observe::{JobOutcome, Subject},
    worker::{
        backlog::redelivery::{Admission, redelivery_count},
        delivery::{Execution, InFlight, IsolationBarrier},
        handlers::registry::RegisteredHandler,
        run::{
            attempt::{Attempt, Guards, decode, run_attempt},
            mailbox::Mailbox,
            requeue::hand_back,
        },
        settle::{
            cancel::apply_unless_cancelled,
            context::DeliveryContext,
            judge::{Case, Outcome, judge},
            operations::{acknowledge, acknowledge_linked, republish_unstarted},
        },
        shared::WorkerShared,
        start::{
            breaker::take_pass,
            decide::{Facts, Skip, StartDecision, decide},
            rates::pause_key,
            run_lock::take_run_lock,
            skip::{Skipped, settle_skipped},
            unhandled::defer_unreadable,
        },
        state::{breakers::Pass, circuits::Evidence},
    },
};

/// State that a runner's task uses for all its jobs.
pub(super) struct Pipeline {
    pub(super) shared: Arc<WorkerShared>,
    pub(super) in_flight: Arc<InFlight>,
    /// Key of the runner in `Executor::runners`.
    pub(super) runner: usize,
    pub(super) progress: Arc<Mailbox<(usize, Progress)>>,
}

/// Event that a runner reports to the executor. A job causes at most four, and ends with `Done` or `Died`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Progress {
    /// A copy has replaced the redelivery.
    Republished,
    /// Republishing failed, so the redelivery itself runs.
    NotRepublished,
    /// Only the settlement is left, so the slot is free. A store may report this before the pipeline does.
    Settling,
    /// The slot is free, and no other job may wait for the settlement, because a pause precedes it.
    Pausing,
    /// The runner is idle again. The disposition is `None` if the job ended before the shutdown began.
    Done(Option<Disposition>),
    /// The runner's task was aborted or has panicked.
    Died,
}

/// Final state of a delivery that got a slot, for the shutdown report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Disposition {
    /// The delivery was settled, or lost before its settlement completed.
    Finished,
    /// The delivery was requeued, republished or lost before its job ran.
    Returned,
    /// A shutdown took the delivery while the job ran, so the job's result is ignored.
    Aborted,
}

/// Reason why a job in a runner doesn't run.
#[derive(Clone, Copy)]
enum Obstacle {
    Shutdown,
    Skip(Skip),
    /// A lease has ended since the starter's decision.
    Wait,
}

/// A job that may run.
struct Admitted<'a> {
    job: Execution,
    /// The lock of the job's schedule, if it has one.
    lock: Option<Lock>,
    /// `None` for a job without a breaker.
    pass: Option<Box<Pass<'a>>>,
}

impl Pipeline {
    /// Takes one delivery from its start to its settlement. `skip` is the starter's decision. Only
    /// a redelivered job of a batch handler has a `barrier`.
    pub(super) async fn execute(
        &self,
        job: Execution,
        skip: Option<Skip>,
        barrier: Option<IsolationBarrier>,
    ) -> Disposition {
        let shared = &*self.shared;

        // 1. Prepare for a crash by a suspected poison job, which would lose unflushed settlements, and leave no trace.
        if let Some(barrier) = barrier {
            Box::pin(shared.pass_barrier(barrier)).await;
        }
        let redeliveries = redelivery_count(&*job.delivery);
        if let Some(notes) = shared.run_notes(redeliveries)
            && let (None, Some(handler)) = (skip, job.handler)
        {
            let job_type = shared.settings.registry.get(handler).job;
            let subject =
                Subject::new(job.delivery.envelope(), job_type, shared.settings.queues[job.queue].name);
            Box::pin(notes.note_start(subject, redeliveries)).await;
        }

        // 2. Decide again, because a shutdown or a cancellation may have come in between.
        let Admitted { job, mut lock, pass } = match self.admit(job, skip).await {
            Ok(admitted) => admitted,
            Err(disposition) => return disposition,
        };

        // 3. Decode the payload, and run the layers and the handler.
        let handler = job.handler.expect("a job without a handler is skipped");
        let registered = shared.settings.registry.get(handler);
        let Some(decoded) = decode(registered, &*job.delivery) else {
            drop((lock, pass));
            return Box::pin(self.skip(job, Skip::Unhandled)).await.err().unwrap_or(Disposition::Returned);
        };
        let Execution { delivery, queue, call_guard, lacks_permit, .. } = job;
        let context = &mut DeliveryContext::new(shared, queue, Some(registered), registered.job, &*delivery);
        if let Some(tracking) = &context.tracking {
            tracking.lacks_permit.store(lacks_permit, Relaxed);
        }
        let guards = Guards { call: call_guard, lock: lock.as_mut() };
        let Some(mut attempt) =
            run_attempt(context, registered, &self.in_flight, (delivery, decoded), guards).await
        else {
            return Disposition::Aborted;
        };
        drop(lock);
        // A shutdown may have caused the failure.
        if !shared.shutdown.is_cancelled() {
            record_end(context, registered, &attempt.outcome, pass);
        }
        match &mut attempt.outcome {
            Outcome::Failed { kind: JobErrorKind::RateLimited(delay), reason, .. } => {
                shared.pauses.pause_for_rate_limit(queue, *delay, reason);
            }
            Outcome::Failed { kind: JobErrorKind::KeyLimited(delay), reason, .. } => {
                *delay = pause_key(context, handler, attempt.delivery.envelope(), *delay, reason);
            }
            Outcome::Cancelled(with) => {
                context.discard_outcome = JobOutcome::Cancelled;
                if *with == CancelledWith::Group {
                    shared.cancelled_groups.add(attempt.delivery.envelope(), clock::now_ms());
                }
            }
            Outcome::Held => context.discard_outcome = JobOutcome::Requeued,
            Outcome::Postponed(_) => context.deferral_outcome = JobOutcome::Requeued,
            _ => {}
        }

        // 4. Release the slot, so that the next job runs while this job waits for the broker.
        let has_pause = matches!(attempt.outcome, Outcome::Failed { pause: Some(_), .. });
        self.report(if has_pause { Progress::Pausing } else { Progress::Settling });

        // 5. Judge the outcome, and settle the delivery.
        match attempt.outcome {
            Outcome::Succeeded => acknowledge(context, attempt.delivery).await,
            Outcome::Produced(output) => {
                Box::pin(acknowledge_linked(context, attempt.delivery, Some(output))).await;
            }
            _ => Box::pin(settle_failure(context, registered, attempt)).await,
        }
        Disposition::Finished
    }

    pub(super) fn report(&self, progress: Progress) {
        self.progress.send((self.runner, progress));
    }

    /// Returns a job that may run. Its lock and its pass are taken last. Settles any other job, and returns its disposition as
    /// the error.
    async fn admit(&self, mut job: Execution, mut skip: Option<Skip>) -> Result<Admitted<'_>, Disposition> {
        let mut lock = None;
        loop {
            if let Some(obstacle) = self.find_obstacle(&job, skip.take()) {
                job = Box::pin(self.hold_back(job, obstacle)).await?;
            } else if lock.is_none()
                && let Some(name) = job.delivery.envelope().run_lock()
            {
                match take_run_lock(&self.shared, &job, name).await {
                    Ok(taken) => lock = Some(taken),
                    Err(reason) => skip = Some(reason),
                }
            } else {
                match take_pass(&job, &self.shared) {
                    Ok(pass) => return Ok(Admitted { job, lock, pass }),
                    Err(refusal) => skip = Some(Skip::Breaker(refusal)),
                }
            }
        }
    }

    /// Returns the reason why a job must not run now, if there is one.
    #[inline]
    fn find_obstacle(&self, job: &Execution, skip: Option<Skip>) -> Option<Obstacle> {
        if self.shared.shutdown.is_cancelled() {
            return Some(Obstacle::Shutdown);
        }
        if let Some(skip) = skip {
            return Some(Obstacle::Skip(skip));
        }
        match decide(Facts::of(job, &self.shared, Duration::ZERO)) {
            StartDecision::Run | StartDecision::Hold => None,
            StartDecision::Skip(skip) => Some(Obstacle::Skip(skip)),
            StartDecision::Wait(_) => Some(Obstacle::Wait),
        }
    }

    /// Settles a job that must not run, and returns its disposition as the error. Returns the job if it
    /// needs another decision.
    async fn hold_back(&self, job: Execution, obstacle: Obstacle) -> Result<Execution, Disposition> {
        match obstacle {
            Obstacle::Skip(skip) => return self.skip(job, skip).await,
            Obstacle::Wait => return self.wait(job).await.ok_or(Disposition::Returned),
            Obstacle::Shutdown => hand_back(&self.shared, job).await,
        }
        Err(Disposition::Returned)
    }

    /// Waits in the slot for a lease, or for a shutdown. Returns `None` if the delivery was
    /// lost, or republished because its queue was paused meanwhile.
    async fn wait(&self, job: Execution) -> Option<Execution> {
        let shared = &*self.shared;
        let lost = job.delivery.lost();
        let Some(lease) = job.missing_lease(shared.cancellations.as_deref()).cloned() else {
            return Some(job);
        };
        let _wait = shared.states[job.queue].waits.begin(lease.reason);
        tokio::select! {
            biased;
            () = shared.shutdown.cancelled() => return Some(job),
            () = lost => {
                DeliveryContext::for_job_type(shared, job.queue, &job.delivery.envelope().job_type, &*job.delivery)
                    .notify_dropped(&*job.delivery, JobOutcome::Lost);
                return None;
            }
            () = lease.wait() => {}
        }
        if shared.pauses.current()[job.queue].is_none() {
            return Some(job);
        }
        self.report(Progress::Settling);
        republish_unstarted(shared, job.queue, job.delivery, job.admission).await;
        None
    }

    /// Settles a skipped job. Returns the job if it has to run after all.
    async fn skip(&self, job: Execution, skip: Skip) -> Result<Execution, Disposition> {
        let job_type = job.delivery.envelope().job_type.clone();
        let context = &mut DeliveryContext::for_job_type(&self.shared, job.queue, &job_type, &*job.delivery);
        // A redelivery keeps its slot, in case its copy is refused.
        if skip != Skip::CountRedelivery {
            self.report(Progress::Settling);
        }
        match settle_skipped(context, job.delivery, skip).await {
            Skipped::Settled => return Err(Disposition::Finished),
            Skipped::Republished => self.report(Progress::Republished),
            Skipped::Returned => {}
            Skipped::Uncounted(delivery) => {
                self.report(Progress::NotRepublished);
                return Ok(Execution { delivery, admission: Admission::Run, ..job });
            }
        }
        Err(Disposition::Returned)
    }
}

/// Tells the health of the job's type, and its breaker, how a run has ended.
#[inline]
fn record_end(
    context: &DeliveryContext<'_>,
    registered: &RegisteredHandler,
    outcome: &Outcome,
    pass: Option<Box<Pass<'_>>>,
) {
    let mut job = context.job;
    if let Some(pass) = pass {
        let evidence = outcome.evidence();
        // The failures of one key count as one job, so that one customer's outage is no outage of the type.
        if let (Evidence::Fails(_), Some(key_id)) = (evidence, pass.key_id()) {
            job.job_id = key_id;
        }
        pass.end(context.job, evidence);
    }
    if let Some(end) = outcome.run_end(job) {
        let took = context.ran.unwrap_or_default();
        context.state.activity.lock().record_end(registered.job, end, took, clock::now_ms());
    }
}

/// Chooses the settlement for a failed attempt, and applies it.
async fn settle_failure(context: &mut DeliveryContext<'_>, registered: &RegisteredHandler, attempt: Attempt) {
    let Attempt { delivery, outcome, own_policy } = attempt;
    context.failure = outcome.failure();
    if let Outcome::Failed { pause: Some(pause), .. } = outcome {
        let lost = delivery.lost();
        tokio::select! {
            biased;
            () = context.shared.shutdown.cancelled() => {}
            () = lost => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
    if let Outcome::LeftToOtherWorker(reason) = &outcome
        && let Some(verdict) = defer_unreadable(context, &*delivery, reason)
    {
        return apply_unless_cancelled(context, delivery, verdict).await;
    }
    let verdict = judge(outcome, || Case {
        envelope: delivery.envelope(),
        redeliveries: redelivery_count(&*delivery),
        policy: own_policy.as_deref().unwrap_or(&registered.policy),
        max_deferrals: registered.max_deferrals,
        deferral_priority: delivery.envelope().priority_after_deferral(&context.queue.config),
        priorities: (registered.priorities)(context.queue.name),
        stopping: context.shared.shutdown.is_cancelled(),
        age: delivery.envelope().retry_age(),
        now_ms: clock::now_ms(),
        random: fastrand::f64(),
    });
    apply_unless_cancelled(context, delivery, verdict).await;
}
