//! One delivery from start to end.

use std::{sync::Arc, time::Duration};

use futures_util::future::Either;
use tokio::time::Instant;
use tracing::info;

use crate::{
    backend::{Delivery, SettleError},
    clock,
    context::Signals,
    dead_letter::DeadLetterCause,
    duration::human,
    error::with_sources,
    job_error::JobErrorKind,
    observe::{JobOutcome, Observation, Operation},
    settlement::Settlement,
    worker::{
        backlog::redelivery::{Admission, redeliveries},
        delivery::InFlight,
        handlers::registry::RegisteredHandler,
        log::log,
        receive::PrefetchPermit,
        run::{
            attempt::{Attempt, Prepared, prepare},
            blocking::warn_of_blocking,
        },
        settings::ConsumedQueue,
        settle::{
            context::DeliveryContext,
            judge::{Case, Outcome, Verdict, judge},
            operations::{acknowledge, apply_verdict, requeue_unstarted},
        },
        shared::WorkerShared,
        slot_guard::{Disposition, PipelineResult, SlotGuard},
    },
};

/// How long a suspect waits for what was settled before it to reach the broker.
const ISOLATION_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// First and longest delay before a job without a handler is delivered again.
const UNHANDLED_DELAY_RANGE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(320));

/// A delivery that is to start, and what it holds while it is under way.
pub(crate) struct Work {
    pub(crate) delivery: Box<dyn Delivery>,
    /// The place of its handler in the registry, if it has one.
    pub(crate) handler: Option<usize>,
    pub(crate) in_flight: Arc<InFlight>,
    /// Where it runs; given back before the delivery is settled.
    pub(crate) slot: SlotGuard,
    /// Its part of the prefetch; given back when all is done.
    pub(crate) permit: PrefetchPermit,
    pub(crate) admission: Admission,
}

/// Admits the delivery, runs the job, judges and settles.
pub(crate) async fn dispatch(shared: &WorkerShared, work: Work) -> PipelineResult {
    let disposition = from_start_to_end(shared, work).await;
    PipelineResult { disposition, during_shutdown: shared.shutdown.is_cancelled() }
}

/// Whatever happens seldom is in a box of its own, so that a runner is small.
async fn from_start_to_end(shared: &WorkerShared, work: Work) -> Disposition {
    let Work { delivery, handler, in_flight, slot, mut permit, admission } = work;
    let queue = &shared.settings.queues[in_flight.queue];
    // The stop may have come before the runner had its turn.
    if shared.shutdown.is_cancelled() {
        return Box::pin(returned(shared, queue, delivery, slot)).await;
    }
    let Some(registered) = handler.map(|handler| shared.settings.registry.at(handler)) else {
        drop(slot);
        permit.begin_settling();
        return Box::pin(unhandled(shared, queue, delivery)).await;
    };
    let context = DeliveryContext::new(shared, queue, registered, &*delivery);
    let (delivery, slot) = match admission {
        Admission::Run => (delivery, slot),
        Admission::Republish => match Box::pin(copied(context, delivery, slot)).await {
            Admitted::Runs(delivery, slot) => (delivery, slot),
            Admitted::Ends(disposition) => return disposition,
        },
        Admission::GiveUp { count } => {
            drop(slot);
            permit.begin_settling();
            return Box::pin(given_up(context, delivery, count)).await;
        }
    };
    if slot.is_isolated() {
        // If it takes this process down, what the others did must not go with it.
        let _ = Box::pin(tokio::time::timeout(ISOLATION_FLUSH_TIMEOUT, shared.flush())).await;
    }
    let Some((attempt, delivery)) = run_attempt(context, registered, &in_flight, delivery).await else {
        return Disposition::Aborted;
    };
    if let Outcome::Failed { kind: JobErrorKind::RateLimited(delay), reason, .. } = &attempt.outcome {
        shared.pauses.pause_for_rate_limit(in_flight.queue, *delay, reason);
    }
    let context = context.after_run(in_flight.run_time(), attempt.outcome.failure());
    drop(slot);
    permit.begin_settling();
    judge_and_settle(context, registered, delivery, attempt).await;
    Disposition::Finished
}

/// Nothing starts after the stop.
async fn returned(
    shared: &WorkerShared,
    queue: &ConsumedQueue,
    delivery: Box<dyn Delivery>,
    slot: SlotGuard,
) -> Disposition {
    drop(slot);
    requeue_unstarted(shared, queue, delivery).await;
    Disposition::Returned
}

/// Defers a job without a handler, because a deploy may be running. After the time limit the job becomes a dead letter.
async fn unhandled(shared: &WorkerShared, queue: &ConsumedQueue, delivery: Box<dyn Delivery>) -> Disposition {
    let envelope = delivery.envelope();
    let job_type = envelope.job_type.clone();
    let context = DeliveryContext::for_job_type(shared, queue, &job_type, &*delivery);
    let reason = format!("no handler for job `{job_type}` in this worker");
    let now = clock::now_ms();
    // The backlog behind which the job came back has other reasons than a missing handler, so its time does not count.
    let in_backlog = clock::millis(delivery.overdue().unwrap_or_default());
    let since = envelope.unhandled_since_ms.map_or(now, |since| since.saturating_add(in_backlog).min(now));
    let waited = Duration::from_millis(now.saturating_sub(since));
    // `build()` prepares delays only for queues with handlers. A job without a name has no handler in any worker.
    let may_wait =
        !job_type.is_empty() && shared.settings.registry.iter().any(|handler| handler.queue == queue.name);
    let pause = unhandled_delay(waited, shared.settings.handler_wait).filter(|_| may_wait);
    let verdict = match pause {
        Some(delay) => {
            if shared.unhandled_warnings.is_new(&job_type) {
                log!(
                    warn,
                    context.job,
                    "this worker has no handler for the job: it waits up to {} for a worker with a handler, and then becomes a dead letter",
                    human(shared.settings.handler_wait)
                );
            }
            let next = envelope.unhandled(since, queue.config.deferral_priority());
            Verdict { settlement: Settlement::Defer { next, delay }, reason }
        }
        None => Verdict::dead(DeadLetterCause::NoHandler, reason),
    };
    apply_verdict(context, delivery, verdict).await;
    Disposition::Finished
}

/// Returns the next delay of a job that has waited for a handler for `waited`. The delay is about as long as the job
/// has waited, in steps that double. Returns `None` if the job has waited for `limit`.
fn unhandled_delay(waited: Duration, limit: Duration) -> Option<Duration> {
    let mut pause = UNHANDLED_DELAY_RANGE.0;
    while pause * 2 <= waited && pause < UNHANDLED_DELAY_RANGE.1 {
        pause *= 2;
    }
    (waited < limit).then_some(pause)
}

/// What became of a redelivery that was to be copied.
enum Admitted {
    Runs(Box<dyn Delivery>, SlotGuard),
    Ends(Disposition),
}

async fn given_up(context: DeliveryContext<'_>, delivery: Box<dyn Delivery>, count: u32) -> Disposition {
    let reason = format!("delivered {count} times without being settled");
    apply_verdict(context, delivery, Verdict::dead(DeadLetterCause::Redelivered, reason)).await;
    Disposition::Finished
}

/// Replaces a redelivery by a copy that counts it. Where that can't be done now, the delivery itself is run.
async fn copied(context: DeliveryContext<'_>, delivery: Box<dyn Delivery>, slot: SlotGuard) -> Admitted {
    let next = delivery.envelope().redelivered();
    let settling = context.begin_settling(&*delivery, JobOutcome::Redelivered, Some(Operation::Redeliver));
    let copied = delivery.settle(Settlement::Redeliver { next }).await;
    settling.ended(&copied);
    let (error, delivery) = match copied {
        Ok(()) => {
            slot.republished();
            return Admitted::Ends(Disposition::Returned);
        }
        Err(SettleError { error, delivery }) => (with_sources(&error), delivery),
    };
    let Some(delivery) = delivery else {
        log!(warn, context.job, error, "redelivery lost before it started");
        return Admitted::Ends(Disposition::Returned);
    };
    if context.shared.shutdown.is_cancelled() {
        return Admitted::Ends(returned(context.shared, context.queue, delivery, slot).await);
    }
    log!(warn, context.job, error, "redelivery can't be counted now: run all the same");
    slot.not_republished();
    Admitted::Runs(delivery, slot)
}

/// Runs the job. A shutdown that took the delivery back has handed it back: then what the run came to is void.
async fn run_attempt<'a>(
    context: DeliveryContext<'a>,
    registered: &'a RegisteredHandler,
    in_flight: &Arc<InFlight>,
    delivery: Box<dyn Delivery>,
) -> Option<(Attempt<'a>, Box<dyn Delivery>)> {
    let signals = Signals::new(in_flight.clone());
    match prepare(registered, context.queue.name, &*delivery, signals, &context.shared.settings.layers) {
        Prepared::Over(attempt) => Some((attempt, delivery)),
        Prepared::Ready(ready) => {
            let _observer = AttemptObserver::begin(context, in_flight, start_latency(context, &*delivery));
            in_flight.hold(delivery);
            let attempt = warn_of_blocking(context, ready.run()).await;
            Some((attempt, in_flight.take()?))
        }
    }
}

/// Judges an attempt and carries the verdict out.
fn judge_and_settle<'a>(
    context: DeliveryContext<'a>,
    registered: &RegisteredHandler,
    delivery: Box<dyn Delivery>,
    Attempt { outcome, policy }: Attempt<'_>,
) -> impl Future<Output = ()> + Send + use<'a> {
    let case = || Case {
        envelope: delivery.envelope(),
        redeliveries: redeliveries(&*delivery),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_without_a_handler_waits_in_growing_pauses_for_about_the_limit() {
        let (mut waited, mut pauses) = (Duration::ZERO, Vec::new());
        while let Some(pause) = unhandled_delay(waited, Duration::from_secs(900)) {
            pauses.push(pause.as_secs());
            waited += pause;
        }
        assert_eq!(pauses, [5, 5, 10, 20, 40, 80, 160, 320, 320]);
        assert_eq!(unhandled_delay(Duration::ZERO, Duration::ZERO), None);
    }
}
