//! One attempt of a job: decodes the payload, runs the layers and the handler, and turns the result into an
//! outcome.

use std::{
    future::{pending, poll_fn},
    panic::AssertUnwindSafe,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::FutureExt;
use tokio::time::Instant;

use crate::{
    BoxFuture, Delivery, JobContext, JobError, JobErrorKind, JobResult, Next, RetryPolicy,
    backend::Lock,
    clock,
    handler::layer::HandlerCall,
    observe::{Failure, Observation, StallReason, Subject},
    permits::guard::CallGuard,
    worker::{
        backlog::redelivery::redelivery_count,
        delivery::{InFlight, RunningAttempt},
        handlers::registry::{DecodedJob, RegisteredHandler, Unreadable},
        log::log,
        panic::{catch_panic, panic_message},
        run::{endable::EndableJob, start_report::AttemptObserver},
        settle::{context::DeliveryContext, judge::Outcome, started::may_have_started},
        shared::WorkerShared,
        start::run_lock::LockedJob,
    },
};

/// Time by which an attempt may exceed its timeout before the worker warns that the handler blocked its
/// thread.
const TIMEOUT_OVERRUN_TOLERANCE: Duration = Duration::from_millis(100);

/// Duration of a single poll from which a job counts as blocking.
const MAX_POLL_TIME: Duration = Duration::from_secs(1);

/// An attempt that has ended, with the delivery to settle.
pub(super) struct Attempt {
    pub(super) delivery: Box<dyn Delivery>,
    pub(super) outcome: Outcome,
    /// Retry policy that the handler chose for this job. `None` if the policy of the job type applies.
    pub(super) own_policy: Option<Box<RetryPolicy>>,
}

/// The permit of a shared rate and the lock of a schedule, for a job that needs them.
pub(super) struct Guards<'a> {
    pub(super) call: Option<Arc<CallGuard>>,
    pub(super) lock: Option<&'a mut Lock>,
}

/// Runs a job, and records its attempt limit and run time in `context`. Returns `None` if a
/// shutdown took the delivery in the meantime.
pub(super) async fn run_attempt(
    context: &mut DeliveryContext<'_>,
    registered: &RegisteredHandler,
    in_flight: &Arc<InFlight>,
    (delivery, decoded): (Box<dyn Delivery>, Decoded),
    Guards { call: call_guard, lock }: Guards<'_>,
) -> Option<Attempt> {
    let (mut job, own_policy) = match decoded {
        Ok(decoded) => decoded,
        Err(outcome) => return Some(Attempt { delivery, outcome, own_policy: None }),
    };
    if let Some(policy) = &own_policy {
        context.max_attempts = policy.max_attempts.max(1);
    }
    // The call of a batch handler belongs to several jobs.
    if let Some(lock) = lock
        && registered.batch.is_none()
    {
        let lost = std::mem::replace(&mut lock.lost, Box::pin(pending()));
        job = Box::new(LockedJob { job, lost });
    }
    if registered.takes_signals {
        job = Box::new(EndableJob(job));
    }
    let ctx = job_context(context, registered, in_flight, &*delivery);
    let observer = AttemptObserver::begin(context, in_flight, delivery, ctx.subject(), call_guard.clone());
    let run = prepare(&observer, registered, job, ctx, call_guard);
    // A panic in the handler, a layer, an error's `Display` or a destructor becomes a failed attempt.
    let run = pin!(AssertUnwindSafe(async move { outcome_of(run.await) }).catch_unwind());
    let outcome = warn_of_blocking(observer.context, run).await;
    let outcome = outcome.unwrap_or_else(|panic| outcome_of(Err(JobError::panicked(panic_message(panic)))));
    // A layer may have dropped the handler, or the handler has run without `run_handler`.
    if let Some(threads) = in_flight.take_threads() {
        threads.await;
    }
    observer.on_outcome(&outcome);
    if !observer.context.shared.settings.layers.is_empty()
        && matches!(
            outcome,
            Outcome::Succeeded
                | Outcome::Cancelled(_)
                | Outcome::Held
                | Outcome::Failed { kind: JobErrorKind::Discard, .. }
        )
    {
        observer.context.state.waits.record_progress();
    }
    let RunningAttempt { delivery, output, .. } = in_flight.attempt().take()?;
    let outcome = match output {
        Some(output) if matches!(outcome, Outcome::Succeeded) => Outcome::Produced(output),
        _ => outcome,
    };
    Some(Attempt { delivery, outcome, own_policy })
}

/// A job, and the retry policy that its handler chose for it, if any. The error is the outcome of the attempt.
type Decoded = Result<(Box<dyn DecodedJob>, Option<Box<RetryPolicy>>), Outcome>;

/// Decodes the payload. Returns `None` if the job must wait for a worker that knows all its fields.
pub(super) fn decode(registered: &RegisteredHandler, delivery: &dyn Delivery) -> Option<Decoded> {
    let decoded = catch_panic(|| match registered.handler.decode(delivery.envelope()) {
        Ok(job) => {
            let own_policy = job.retry_policy().map(Box::new);
            Some(Ok((job, own_policy)))
        }
        Err(Unreadable::Invalid(error)) => Some(Err(undecodable(&error))),
        Err(Unreadable::UnknownField(_)) => None,
    });
    decoded.unwrap_or_else(|panic| Some(Err(outcome_of(Err(JobError::panicked(panic))))))
}

/// Builds the context that the layers and the handler get.
fn job_context(
    context: &DeliveryContext<'_>,
    registered: &RegisteredHandler,
    in_flight: &Arc<InFlight>,
    delivery: &dyn Delivery,
) -> JobContext {
    let envelope = delivery.envelope();
    let queue = context.queue.name;
    let signals = in_flight.signals();
    let mut ctx = JobContext::from_envelope(envelope, registered.job, queue, context.max_attempts, signals);
    ctx.aliases = registered.aliases;
    ctx.redeliveries = redelivery_count(delivery);
    ctx.is_repeat = may_have_started(delivery);
    ctx.tracking.clone_from(&context.tracking);
    let settings = &context.shared.settings;
    if !settings.layers.is_empty() {
        ctx.payload = Some(envelope.payload.get().into());
        ctx.application = Some(settings.application.clone());
    }
    ctx
}

/// Builds the future of a job's layers and handler.
fn prepare(
    observer: &AttemptObserver<'_, '_>,
    registered: &RegisteredHandler,
    job: Box<dyn DecodedJob>,
    ctx: JobContext,
    call_guard: Option<Arc<CallGuard>>,
) -> BoxFuture<'static, JobResult> {
    let context = &*observer.context;
    let layers = &context.shared.settings.layers;
    let permit = if registered.batch.is_some() { observer.in_flight.batch_permit().take() } else { None };
    if registered.batch.is_some() && permit.is_none() {
        context.notify(&Observation::BatchStarted { job: context.job, size: 1 });
    }
    let timeout = registered.timeout;
    if layers.is_empty() && timeout.is_none() && permit.is_none() && call_guard.is_none() {
        return job.run(ctx);
    }
    let wait = (!layers.is_empty()).then(|| context.state.waits.begin(StallReason::Layer));
    let call: HandlerCall = Box::new(move |ctx| {
        if let Some(wait) = wait {
            wait.pass();
        }
        match (permit, call_guard) {
            // A batch handler has no shared rate.
            (Some(permit), _) => Box::pin(permit.join(job, ctx)),
            (None, Some(guard)) => guard.keep_for_call(run_handler(job, ctx, timeout)),
            (None, None) => run_handler(job, ctx, timeout),
        }
    });
    let mut next = Next::new(layers.clone(), call);
    next.on_passed = observer.on_passed();
    next.run(ctx)
}

/// Runs the handler with its timeout, and turns a panic into an error that the layers can see. Waits for the handler's
/// threads, so that the layers keep their claims meanwhile.
fn run_handler(
    job: Box<dyn DecodedJob>,
    ctx: JobContext,
    timeout: Option<Duration>,
) -> BoxFuture<'static, JobResult> {
    Box::pin(async move {
        let signals = ctx.signals.clone();
        // The handler's future is made, polled and dropped in here, so that a panic in any of it is caught.
        let run = AssertUnwindSafe(async move {
            match timeout {
                None => job.run(ctx).await,
                Some(limit) => run_with_timeout(limit, ctx, |ctx| job.run(ctx)).await,
            }
        });
        let result = run.catch_unwind().await;
        signals.join_threads().await;
        result.unwrap_or_else(|panic| Err(JobError::panicked(panic_message(panic))))
    })
}

/// Runs a handler with a time limit. The context's `cancelled()` resolves shortly before the limit.
///
/// # Errors
///
/// The handler's error, or a timeout error if the handler exceeds `limit`. A requeue also counts as a timeout
/// once the approaching limit has triggered `cancelled()`.
pub async fn run_with_timeout<F>(
    limit: Duration,
    ctx: JobContext,
    run: impl FnOnce(JobContext) -> F,
) -> JobResult
where
    F: Future<Output = JobResult>,
{
    let start = Instant::now();
    let cancellation_time = cancellation_time(limit);
    let end = clock::deadline_after(limit);
    let subject = ctx.subject();
    let run = run(ctx.with_soft_deadline(Some(cancellation_time)));
    let result = tokio::time::timeout_at(end, run).await.unwrap_or_else(|_| Err(JobError::timed_out(limit)));
    let took = start.elapsed();
    // A timeout takes effect only at an await, so an overrun means that the thread was blocked.
    if took > limit.saturating_add(TIMEOUT_OVERRUN_TOLERANCE) {
        log!(
            warn,
            subject,
            ?took,
            ?limit,
            "the handler blocked its thread past its limit: use `ctx.blocking`"
        );
    }
    count_late_requeue(result, limit, cancellation_time)
}

/// Turns a requeue from `cancellation_time` on into a timeout.
pub(super) fn count_late_requeue(
    result: JobResult,
    limit: Duration,
    cancellation_time: Instant,
) -> JobResult {
    match result {
        // A requeue uses up no attempt, so a job that is always too slow would repeat forever.
        Err(error) if error.kind() == JobErrorKind::Requeue && Instant::now() >= cancellation_time => {
            Err(JobError::requeued_at_timeout(limit))
        }
        result => result,
    }
}

/// Returns the time at which `cancelled()` fires: a tenth of the timeout before its end, but at most a
/// second.
pub(super) fn cancellation_time(timeout: Duration) -> Instant {
    clock::deadline_after(timeout - (timeout / 10).min(Duration::from_secs(1)))
}

fn undecodable(error: &serde_json::Error) -> Outcome {
    let location = format!("the payload does not fit at line {} column {}", error.line(), error.column());
    Outcome::Undecodable { reason: error.to_string(), location }
}

fn outcome_of(result: JobResult) -> Outcome {
    match result {
        Ok(()) => Outcome::Succeeded,
        Err(error) if error.is_held() => Outcome::Held,
        Err(error) => {
            if let Some(with) = error.cancellation() {
                return Outcome::Cancelled(with);
            }
            if let Some(postponement) = error.postponement() {
                return Outcome::Postponed(postponement);
            }
            if error.is_left_to_other_worker() {
                return Outcome::LeftToOtherWorker(error.reason());
            }
            let failure = match &error {
                error if error.is_panic() => Failure::Panic,
                error if error.is_timeout() => Failure::Timeout,
                _ => Failure::Error,
            };
            Outcome::Failed {
                kind: error.kind(),
                reason: error.reason(),
                failure,
                pause: error.requeue_pause(),
            }
        }
    }
}

/// Runs a job, and logs a warning each time it has blocked the whole runtime. A job that blocks one of
/// several threads causes no warning.
///
/// A blocked runtime stops all other jobs, and the broker closes connections because their heartbeats are
/// missing.
async fn warn_of_blocking<T>(context: &DeliveryContext<'_>, mut run: Pin<&mut impl Future<Output = T>>) -> T {
    poll_fn(|cx| poll_and_warn(context.shared, &context.job, run.as_mut(), cx)).await
}

/// Polls a job once, and logs a warning if the poll has blocked the whole runtime.
pub(super) fn poll_and_warn<T>(
    shared: &WorkerShared,
    job: &Subject<'_>,
    run: Pin<&mut impl Future<Output = T>>,
    cx: &mut Context<'_>,
) -> Poll<T> {
    let began = std::time::Instant::now();
    let polled = run.poll(cx);
    let took = began.elapsed();
    if took >= MAX_POLL_TIME && !shared.health.liveness.runtime_ran_since(began) {
        log!(
            warn,
            *job,
            ?took,
            "the handler blocked the runtime, so no other job could run: use `ctx.blocking`"
        );
    }
    polled
}
