//! Asks the breaker of a job's handler whether the job may start, and postpones the jobs that it refuses.

use std::time::Duration;

use crate::{
    Delivery, Envelope, RetryDecision, RetryPolicy, Settlement, clock,
    worker::{
        backlog::redelivery::redelivery_count,
        delivery::{Execution, start_latency},
        handlers::registry::RegisteredHandler,
        panic::catch_panic,
        settle::judge::Verdict,
        shared::WorkerShared,
        state::{
            breakers::{Applicant, Breakers, Pass},
            circuits::{Attempt, Cause, Refusal},
        },
    },
};

/// Time for which a worker takes no job from a queue in which each job would be refused.
const REFUSAL_GAP: Duration = Duration::from_millis(40);

/// Returns `None` if the job may start, or has no breaker.
#[inline]
pub(super) fn find_refusal(job: &Execution, shared: &WorkerShared) -> Option<Refusal> {
    let handler = guarded_handler(job, shared)?;
    let breakers = &shared.states[job.queue].breakers;
    // The key costs a decoding of the payload.
    if !breakers.may_refuse(handler.job) {
        return None;
    }
    breakers.refuse(&describe(&*job.delivery, handler, breakers))
}

/// Begins the run of a job, unless its breaker refuses it. Returns `None` for a job without a breaker.
#[inline]
pub(crate) fn take_pass<'a>(
    job: &Execution,
    shared: &'a WorkerShared,
) -> Result<Option<Box<Pass<'a>>>, Refusal> {
    let Some(handler) = guarded_handler(job, shared) else { return Ok(None) };
    let breakers = &shared.states[job.queue].breakers;
    let pass = breakers.begin(describe(&*job.delivery, handler, breakers))?;
    Ok(Some(Box::new(pass)))
}

/// Returns the time for which a queue should rest after a refusal. `None` if one of its other jobs may be able to start.
pub(super) fn rest_after(refusal: Refusal, queue: usize, shared: &WorkerShared) -> Option<Duration> {
    let name = shared.settings.queues[queue].name;
    let types = || shared.settings.registry.iter().filter(|handler| handler.queue == name).count();
    (refusal.stops_type && types() == 1).then_some(REFUSAL_GAP)
}

/// Returns the settlement of a refused job, which records its wait.
pub(super) fn turn_away(delivery: &dyn Delivery, refusal: Refusal) -> Verdict {
    let reason = match refusal.cause {
        Cause::Open => "its breaker is open",
        Cause::Wary => "its breaker spares its attempts",
        Cause::HangingKeys => "its key hangs, and such keys have taken their share of the slots",
    };
    postpone_with_wait(delivery, refusal.delay, reason, refusal.is_of_key)
}

/// Postpones a job, whose wait continues meanwhile unless only its own key is the cause.
pub(super) fn postpone_with_wait(
    delivery: &dyn Delivery,
    delay: Duration,
    reason: &str,
    is_of_key: bool,
) -> Verdict {
    let mut verdict = Verdict::postpone(delivery.envelope(), redelivery_count(delivery), delay, reason);
    if let Settlement::Defer { next, .. } = &mut verdict.settlement {
        next.record_breaker_wait(waiting_since_ms(delivery), is_of_key);
    }
    verdict
}

#[inline]
fn guarded_handler<'a>(job: &Execution, shared: &'a WorkerShared) -> Option<&'a RegisteredHandler> {
    let handler = shared.settings.registry.get(job.handler?);
    handler.breaker.is_some().then_some(handler)
}

fn describe(delivery: &dyn Delivery, handler: &RegisteredHandler, breakers: &Breakers) -> Applicant {
    let job = delivery.envelope();
    let attempt = if job.attempt > 1 {
        Attempt::Retry
    } else if breakers.is_wary(handler.job) && is_last_attempt(job, handler) {
        Attempt::Only
    } else {
        Attempt::First
    };
    Applicant {
        job_type: handler.job,
        job_id: job.job_id,
        attempt,
        key: handler.breaker_key(job),
        since_ms: waiting_since_ms(delivery),
    }
}

/// Returns `true` if a failure would make the job a dead letter.
fn is_last_attempt(job: &Envelope, handler: &RegisteredHandler) -> bool {
    let own = own_policy(job, handler);
    own.as_ref().unwrap_or(&handler.policy).decide(job.attempt, job.retry_age()) == RetryDecision::GiveUp
}

/// Returns the policy that the handler has for this job. `None` if it has none, or if that can't be read.
fn own_policy(job: &Envelope, handler: &RegisteredHandler) -> Option<RetryPolicy> {
    catch_panic(|| handler.handler.decode(job).ok()?.retry_policy()).ok()?
}

/// Returns the time since which the attempt has waited, in the queue and for its breaker.
pub(super) fn waiting_since_ms(delivery: &dyn Delivery) -> u64 {
    match delivery.envelope().breaker_wait() {
        Some(wait) => wait.since_ms,
        None => clock::now_ms().saturating_sub(clock::millis(start_latency(delivery).unwrap_or_default())),
    }
}
