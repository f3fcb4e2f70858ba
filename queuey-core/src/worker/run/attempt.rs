//! One attempt: the payload is read, the job is run, and whatever happens is an outcome.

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

/// A run that comes back this much after its limit did not get there by waiting.
const TIMEOUT_OVERRUN_TOLERANCE: Duration = Duration::from_millis(100);

/// Time between two awaits after which a run counts as blocking.
const MAX_POLL_TIME: Duration = Duration::from_secs(1);

/// An outcome, and the policy it is judged by.
pub(crate) struct Attempt<'a> {
    pub(crate) outcome: Outcome,
    pub(crate) policy: AttemptPolicy<'a>,
}

/// The policy that an attempt is judged by.
pub(crate) enum AttemptPolicy<'a> {
    /// That of all jobs of its type.
    JobType(&'a RetryPolicy),
    /// One that the handler has for this very job. It is rare, and so it takes no room elsewhere.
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

/// A job whose payload was read, and that runs when it is awaited: the handler within the layers.
struct PreparedJob<'a> {
    run: BoxFuture<'static, JobResult>,
    policy: AttemptPolicy<'a>,
}

/// What came of reading a payload.
enum Prepared<'a> {
    /// It can be run.
    Ready(PreparedJob<'a>),
    /// It can't be read, which is an outcome already.
    Failed(Attempt<'a>),
}

/// Runs the job. A shutdown that took the delivery back has handed it back: then what the run came to is void.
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

/// Reads the payload of a job that came from `queue`.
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
    /// Runs the job.
    ///
    /// Panics are caught wherever they come from: the handler, a layer, the text of an error, a destructor.
    async fn run(self) -> Attempt<'a> {
        let PreparedJob { run, policy } = self;
        let run = AssertUnwindSafe(async move { outcome_of(run.await) }).catch_unwind();
        let outcome =
            run.await.unwrap_or_else(|panic| outcome_of(Err(JobError::panicked(panic_message(panic)))));
        Attempt { outcome, policy }
    }
}

/// The handler within its time limit, its panics turned into failures.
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

/// A run within its time limit.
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
    // Only an await lets a run be cut off.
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
        // It was told that its time is up. Handed back with no attempt spent, it would go round for ever.
        Err(error) if error.kind() == JobErrorKind::Requeue && Instant::now() >= cancellation_time => {
            Err(JobError::requeued_at_timeout(limit))
        }
        result => result,
    }
}

/// When `cancelled()` fires before a run is cut off: in its last tenth, at most a second before.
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

/// How long the job could have run before now, where somebody wants to know and that can be told: since it came back from where
/// it was held, or since its first run was due. What came back from a worker has waited there, too.
fn start_latency(context: DeliveryContext<'_>, delivery: &dyn Delivery) -> Option<Duration> {
    if context.observers.is_empty() && context.shared.control.is_none() {
        return None;
    }
    let envelope = delivery.envelope();
    let is_fresh = !delivery.redelivered() && envelope.redeliveries == 0;
    let is_first = envelope.attempt == 1 && envelope.deferrals == 0;
    delivery.overdue().or_else(|| is_first.then(|| envelope.age())).filter(|_| is_fresh)
}

/// A run from its start to its end, however it ends: told to all who observe, and to those who wait for it.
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

/// Runs a job, and logs a warning each time it has blocked the whole runtime. A job that blocks one of several threads
/// causes no warning.
///
/// A blocked runtime stops all other jobs, and the broker closes connections because their heartbeats are missing.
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
