//! The steps from the start of a delivery to its settlement, and the task that runs them.
//!
//! Each running job has its own task, so it can be aborted individually, and an uncaught panic affects only
//! that job.
//!
//! The slot is released before settling, because a settlement may wait for a confirm, and for a dead-letter
//! hook of up to 30 s. The prefetch permit lives until the end, but makes room for another delivery.

use std::{
    future::poll_fn,
    ops::ControlFlow,
    sync::{Arc, Mutex, PoisonError},
    task::Poll,
    time::Duration,
};

use futures_util::{future::Either, task::AtomicWaker};
use tokio::task::JoinHandle;
use tracing::{Instrument, Span, error};

use crate::{
    backend::{Delivery, Settlement},
    job_error::JobErrorKind,
    worker::{
        backlog::redelivery::{Admission, redelivery_count},
        delivery::{Execution, InFlight, Started},
        handlers::registry::RegisteredHandler,
        run::{
            admission::{count_redelivery, dead_letter_poison_job, defer_unhandled, requeue_at_shutdown},
            attempt::{Attempt, run_attempt},
        },
        settle::{
            context::DeliveryContext,
            judge::{Case, Outcome, Verdict, judge},
            operations::{acknowledge, apply_verdict},
        },
        shared::WorkerShared,
        slot_guard::{Completion, CompletionQueue, Disposition, PipelineResult},
    },
};

/// Maximum time that an isolated job waits for earlier settlements to reach the broker.
const ISOLATION_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Takes one delivery from its start to its settlement.
///
/// The futures of rare branches are boxed, so that the future of a successful job stays small.
async fn execute(shared: &WorkerShared, mut execution: Execution<Started>) -> Disposition {
    // 1. Check for a shutdown, which may have begun before this task was polled.
    if shared.shutdown.is_cancelled() {
        return Box::pin(requeue_at_shutdown(shared, execution)).await;
    }

    // 2. Find the handler.
    let Some(registered) = execution.handler.map(|index| shared.settings.registry.get(index)) else {
        return Box::pin(defer_unhandled(shared, execution)).await;
    };
    let queue = &shared.settings.queues[execution.queue];
    let context = DeliveryContext::new(shared, queue, registered, &*execution.delivery);

    // 3. Count a redelivery before the run, because the job may crash the process.
    match execution.admission {
        Admission::Run => {}
        Admission::Republish => match Box::pin(count_redelivery(context, execution)).await {
            ControlFlow::Continue(uncounted) => execution = uncounted,
            ControlFlow::Break(disposition) => return disposition,
        },
        Admission::GiveUp { count } => {
            return Box::pin(dead_letter_poison_job(context, execution, count)).await;
        }
    }

    // 4. Flush earlier settlements before a suspected poison job runs, because a crash would lose them.
    if execution.stage.slot.is_isolated() {
        let _ = Box::pin(tokio::time::timeout(ISOLATION_FLUSH_TIMEOUT, shared.flush())).await;
    }

    // 5. Decode the payload, and run the layers and the handler.
    let in_flight = &execution.stage.in_flight;
    let Some((attempt, delivery)) = run_attempt(context, registered, in_flight, execution.delivery).await
    else {
        return Disposition::Aborted;
    };
    if let Outcome::Failed { kind: JobErrorKind::RateLimited(delay), reason, .. } = &attempt.outcome {
        shared.pauses.pause_for_rate_limit(execution.queue, *delay, reason);
    }
    let context = context.after_run(in_flight.run_time(), attempt.outcome.failure());

    // 6. Release the slot, so that the next job runs while this job waits for the broker.
    drop(execution.stage.slot);
    execution.permit.begin_settling();

    // 7. Judge the outcome, and settle the delivery.
    judge_and_settle(context, registered, delivery, attempt).await;
    Disposition::Finished
}

/// Chooses the settlement for an attempt, and returns the future that applies it.
fn judge_and_settle<'a>(
    context: DeliveryContext<'a>,
    registered: &RegisteredHandler,
    delivery: Box<dyn Delivery>,
    Attempt { outcome, policy }: Attempt<'_>,
) -> impl Future<Output = ()> + Send + use<'a> {
    let case = || Case {
        envelope: delivery.envelope(),
        redeliveries: redelivery_count(&*delivery),
        policy: &policy,
        max_deferrals: registered.max_deferrals,
        deferral_priority: context.queue.config.deferral_priority(),
        stopping: context.shared.shutdown.is_cancelled(),
        age: delivery.envelope().age(),
        random: fastrand::f64(),
    };
    match judge(outcome, case) {
        Verdict { settlement: Settlement::Ack, .. } => Either::Left(acknowledge(context, delivery)),
        verdict => Either::Right(Box::pin(apply_verdict(context.with_policy(&policy), delivery, verdict))),
    }
}

/// Task that runs the pipeline for one job after the other, because a spawn takes longer than a short job.
/// The task is aborted on drop.
pub(crate) struct Runner {
    mailbox: Arc<Mailbox>,
    task: JoinHandle<()>,
    /// State of the current job. `None` while the runner is idle.
    pub(crate) in_flight: Option<Arc<InFlight>>,
    /// Span that the settlement of an aborted job is recorded in; `Span::none()` without a propagator. It is
    /// kept outside `InFlight`, because a `JobContext` may outlive its job and would keep the span open.
    pub(crate) trace_span: Span,
}

/// Channel with room for one message, which passes a runner its next job.
#[derive(Default)]
struct Mailbox {
    message: Mutex<Option<RunnerMessage>>,
    waker: AtomicWaker,
}

/// Message to a runner. The span and the guard outlive the execution: the executor must learn of a job's end
/// only after everything that the job held was dropped.
type RunnerMessage = (Execution<Started>, Span, RunnerGuard);

/// Guard that sends `RunnerDone` to the executor on drop, also after an abort or a panic.
struct RunnerGuard {
    runner: usize,
    completions: Arc<CompletionQueue>,
    result: Option<PipelineResult>,
}

impl Runner {
    pub(crate) fn new(shared: Arc<WorkerShared>) -> Self {
        let mailbox = Arc::<Mailbox>::default();
        let jobs = mailbox.clone();
        let task = tokio::spawn(async move {
            loop {
                let (execution, span, mut guard) = jobs.next().await;
                let disposition = execute(&shared, execution).instrument(span).await;
                let during_shutdown = shared.shutdown.is_cancelled();
                guard.result = Some(PipelineResult { disposition, during_shutdown });
            }
        });
        Runner { mailbox, task, in_flight: None, trace_span: Span::none() }
    }

    /// Passes a job to this runner, which must be idle. `index` is the runner's key in `Executor::runners`.
    pub(crate) fn run(
        &mut self,
        index: usize,
        execution: Execution<Started>,
        span: Span,
        completions: &Arc<CompletionQueue>,
    ) {
        self.in_flight = Some(execution.stage.in_flight.clone());
        let guard = RunnerGuard { runner: index, completions: completions.clone(), result: None };
        self.mailbox.replace(Some((execution, span, guard)));
        self.mailbox.waker.wake();
    }

    /// Drops the state and the span of the finished job.
    pub(crate) fn mark_idle(&mut self) {
        (self.in_flight, self.trace_span) = (None, Span::none());
    }

    /// Aborts the task at its next await, and drops a job that is still in the mailbox.
    pub(crate) fn abort(&self) {
        self.task.abort();
        drop(self.mailbox.replace(None));
    }

    /// Aborts the task and waits until it has ended.
    pub(crate) async fn abort_and_join(mut self) {
        self.abort();
        // The cancellation error is expected.
        let _ = (&mut self.task).await;
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        self.abort();
    }
}

impl Mailbox {
    /// Stores `message` and returns the previous message.
    fn replace(&self, message: Option<RunnerMessage>) -> Option<RunnerMessage> {
        std::mem::replace(&mut *self.message.lock().unwrap_or_else(PoisonError::into_inner), message)
    }

    async fn next(&self) -> RunnerMessage {
        poll_fn(|cx| {
            self.waker.register(cx.waker());
            self.replace(None).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

impl Drop for RunnerGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            error!("the worker itself panicked; the job is requeued");
        }
        self.completions.push(Completion::RunnerDone(self.runner, self.result));
    }
}
