//! One attempt of a job: decodes the payload, runs the layers and the handler, and turns the result into an
//! outcome.

use std::{future::poll_fn, ops::Deref, panic::AssertUnwindSafe, pin::pin, sync::Arc, time::Duration};

use futures_util::FutureExt;
use tokio::time::Instant;
use tracing::info;

use crate::{
    BoxFuture,
    backend::Delivery,
    clock,
    context::{CancelSignals, JobContext},
    job_error::{JobError, JobErrorKind, JobResult},
    layer::{Layers, Next},
    observe::{Failure, Observation},
    retry::RetryPolicy,
    worker::{
        backlog::redelivery::redelivery_count,
        delivery::InFlight,
        handlers::registry::{DecodedJob, RegisteredHandler},
        log::log,
        panic::{catch_panic, panic_message},
        settle::{context::DeliveryContext, judge::Outcome},
    },
};

/// Time by which an attempt may exceed its timeout before the worker warns that the handler blocked its
/// thread.
const TIMEOUT_OVERRUN_TOLERANCE: Duration = Duration::from_millis(100);

/// Duration of a single poll from which a job counts as blocking.
const MAX_POLL_TIME: Duration = Duration::from_secs(1);

/// Outcome of an attempt, with the retry policy that applies to it.
pub(crate) struct Attempt<'a> {
    pub(crate) outcome: Outcome,
    pub(crate) policy: AttemptPolicy<'a>,
}

/// Retry policy that applies to an attempt.
pub(crate) enum AttemptPolicy<'a> {
    /// Policy of the job type.
    JobType(&'a RetryPolicy),
    /// Policy that the handler chose for this job. It is rare, and boxed to keep the enum small.
    PerJob(Box<RetryPolicy>),
}

impl Deref for AttemptPolicy<'_> {
    type Target = RetryPolicy;

    fn deref(&self) -> &RetryPolicy {
        match self {
            AttemptPolicy::JobType(policy) => policy,
            AttemptPolicy::PerJob(policy) => policy,
        }
    }
}

/// A decoded job: the future of its layers and handler, and its retry policy.
struct PreparedJob<'a> {
    run: BoxFuture<'static, JobResult>,
    policy: AttemptPolicy<'a>,
}

/// Result of decoding a payload.
enum Prepared<'a> {
    /// The job is ready to run.
    Ready(PreparedJob<'a>),
    /// Decoding failed or panicked, or the handler's `retry_policy` panicked.
    Failed(Attempt<'a>),
}

/// Decodes and runs a job, and returns the attempt with the delivery to settle. Returns `None` if a shutdown
/// took the delivery in the meantime.
pub(super) async fn run_attempt<'a>(
    context: DeliveryContext<'a>,
    registered: &'a RegisteredHandler,
    in_flight: &Arc<InFlight>,
    delivery: Box<dyn Delivery>,
) -> Option<(Attempt<'a>, Box<dyn Delivery>)> {
    let signals = CancelSignals::new(in_flight.clone());
    match prepare(registered, context.queue.name, &*delivery, signals, &context.shared.settings.layers) {
        Prepared::Failed(attempt) => Some((attempt, delivery)),
        Prepared::Ready(ready) => {
            let _observer = AttemptObserver::begin(context, in_flight, start_latency(context, &*delivery));
            in_flight.hold(delivery);
            let attempt = warn_of_blocking(context, ready.run()).await;
            Some((attempt, in_flight.take()?))
        }
    }
}

/// Decodes the payload, and builds the job's context and future. `queue` is the queue that delivered the job.
fn prepare<'a>(
    registered: &'a RegisteredHandler,
    queue: &'static str,
    delivery: &dyn Delivery,
    signals: CancelSignals,
    layers: &Layers,
) -> Prepared<'a> {
    let envelope = delivery.envelope();
    let policy = AttemptPolicy::JobType(&registered.policy);
    let read = catch_panic(|| {
        let job = registered.handler.decode(&envelope.payload).map_err(|error| undecodable(&error))?;
        let own_policy = job.retry_policy();
        Ok((job, own_policy))
    });
    let (job, own_policy) = match read {
        Ok(Ok(read)) => read,
        Ok(Err(outcome)) => return Prepared::Failed(Attempt { outcome, policy }),
        Err(panic) => {
            return Prepared::Failed(Attempt { outcome: outcome_of(Err(JobError::panicked(panic))), policy });
        }
    };
    let policy = own_policy.map_or(policy, |policy| AttemptPolicy::PerJob(Box::new(policy)));
    let mut ctx =
        JobContext::from_envelope(envelope, registered.job, queue, policy.max_attempts.max(1), signals);
    ctx.redeliveries = redelivery_count(delivery);
    let run = match registered.timeout {
        None if layers.is_empty() => job.run(ctx),
        timeout => Next::new(layers.clone(), Box::new(move |ctx| run_handler(job, ctx, timeout))).run(ctx),
    };
    Prepared::Ready(PreparedJob { run, policy })
}

impl<'a> PreparedJob<'a> {
    /// Runs the job. A panic in the handler, a layer, an error's `Display` or a destructor becomes a failed
    /// attempt.
    async fn run(self) -> Attempt<'a> {
        let PreparedJob { run, policy } = self;
        let run = AssertUnwindSafe(async move { outcome_of(run.await) }).catch_unwind();
        let outcome =
            run.await.unwrap_or_else(|panic| outcome_of(Err(JobError::panicked(panic_message(panic)))));
        Attempt { outcome, policy }
    }
}

/// Runs the handler with its timeout, and turns a panic into an error that the layers can see.
fn run_handler(
    job: Box<dyn DecodedJob>,
    ctx: JobContext,
    timeout: Option<Duration>,
) -> BoxFuture<'static, JobResult> {
    Box::pin(async move {
        // The handler's future is made, polled and dropped in here, so that a panic in any of it is caught.
        let run = AssertUnwindSafe(async move {
            match timeout {
                None => job.run(ctx).await,
                Some(limit) => run_with_timeout(limit, ctx, |ctx| job.run(ctx)).await,
            }
        });
        run.catch_unwind().await.unwrap_or_else(|panic| Err(JobError::panicked(panic_message(panic))))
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
    let (start, cancellation_time, end) =
        (Instant::now(), cancellation_time(limit), clock::deadline_after(limit));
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
            "the handler blocked its thread past its limit: use `tokio::task::spawn_blocking`"
        );
    }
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
fn cancellation_time(timeout: Duration) -> Instant {
    clock::deadline_after(timeout - (timeout / 10).min(Duration::from_secs(1)))
}

fn undecodable(error: &serde_json::Error) -> Outcome {
    let location = format!("the payload does not fit at line {} column {}", error.line(), error.column());
    Outcome::Undecodable { reason: error.to_string(), location }
}

fn outcome_of(result: JobResult) -> Outcome {
    match result {
        Ok(()) => Outcome::Succeeded,
        Err(error) => {
            let failure = match &error {
                error if error.is_panic() => Failure::Panic,
                error if error.is_timeout() => Failure::Timeout,
                _ => Failure::Error,
            };
            Outcome::Failed { kind: error.kind(), reason: error.reason(), failure }
        }
    }
}

/// Returns the time that a job has waited since its delay ended, or since its first attempt was due.
///
/// Returns `None` if that time is unknown, or if the worker has neither observers nor control messages. Also
/// returns `None` for a redelivery, whose wait includes time in another worker.
fn start_latency(context: DeliveryContext<'_>, delivery: &dyn Delivery) -> Option<Duration> {
    if context.observers.is_empty() && context.shared.control.is_none() {
        return None;
    }
    let envelope = delivery.envelope();
    let is_fresh = !delivery.redelivered() && envelope.redeliveries == 0;
    let is_first = envelope.attempt == 1 && envelope.deferrals == 0;
    delivery.overdue().or_else(|| is_first.then(|| envelope.age())).filter(|_| is_fresh)
}

/// Guard that reports the start of an attempt, and its end on drop, to the observers and to [`InFlight`].
struct AttemptObserver<'a>(DeliveryContext<'a>, &'a InFlight);

impl<'a> AttemptObserver<'a> {
    fn begin(context: DeliveryContext<'a>, in_flight: &'a InFlight, waited: Option<Duration>) -> Self {
        info!("job started");
        let since =
            context.observers.now().or_else(|| context.shared.control.as_ref().map(|_| Instant::now()));
        in_flight.mark_started(since);
        context.notify(&Observation::Started { job: context.job, waited });
        AttemptObserver(context, in_flight)
    }
}

impl Drop for AttemptObserver<'_> {
    fn drop(&mut self) {
        let AttemptObserver(context, in_flight) = self;
        context.notify(&Observation::Finished {
            job: context.job,
            took: in_flight.run_time().unwrap_or_default(),
        });
        in_flight.mark_ended();
    }
}

/// Runs a job, and logs a warning each time it has blocked the whole runtime. A job that blocks one of
/// several threads causes no warning.
///
/// A blocked runtime stops all other jobs, and the broker closes connections because their heartbeats are
/// missing.
async fn warn_of_blocking<T>(context: DeliveryContext<'_>, run: impl Future<Output = T>) -> T {
    let mut run = pin!(run);
    poll_fn(|cx| {
        let began = std::time::Instant::now();
        let polled = run.as_mut().poll(cx);
        let took = began.elapsed();
        if took >= MAX_POLL_TIME && !context.shared.health.liveness.runtime_ran_since(began) {
            log!(
                warn,
                context.job,
                ?took,
                "the handler blocked the runtime, so no other job could run: use `tokio::task::spawn_blocking`"
            );
        }
        polled
    })
    .await
}
