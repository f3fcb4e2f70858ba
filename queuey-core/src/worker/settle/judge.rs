//! Chooses the settlement for the outcome of an attempt. Pure: time and randomness are arguments.

use std::time::Duration;

use crate::{
    DeadLetterCause, Envelope, JobErrorKind, QueueConfig, RetryDecision, RetryPolicy, Settlement,
    duration::format_short,
    handler::{
        context::RunOutput,
        job_error::{CancelledWith, Held, Postponement},
    },
    job::priority::Priorities,
    observe::{Failure, Subject},
    worker::state::{activity::RunEnd, circuits::Evidence},
};

/// Result of an attempt.
#[derive(Debug, Clone)]
pub(crate) enum Outcome {
    Succeeded,
    /// The job succeeded, and its handler has set an answer or changed the next job.
    Produced(Box<RunOutput>),
    /// The handler or a layer returned an error or panicked, or the handler timed out.
    Failed {
        kind: JobErrorKind,
        reason: String,
        failure: Failure,
        /// Time for which a requeued job first waits in the worker. Such a job keeps its priority.
        pause: Option<Duration>,
    },
    /// A layer has found the job cancelled.
    Cancelled(CancelledWith),
    /// A layer has stored the job for a later run.
    Held,
    /// A layer can't run the job yet, and lets it wait on the broker.
    Postponed(Postponement),
    /// The handler has met a value that only another release can read, for this reason.
    LeftToOtherWorker(String),
    /// The payload can't be decoded as the job. `reason` may quote the payload, so only `location` is logged.
    Undecodable {
        reason: String,
        location: String,
    },
}

impl Outcome {
    /// Returns the meaning for the health of the job's type, or `None` if a store has kept the job from running.
    pub(crate) fn run_end(&self, job: Subject<'_>) -> Option<RunEnd<'_>> {
        use JobErrorKind::{Discard, Fatal, RetryAfter, Retryable};
        match self {
            Outcome::Held
            | Outcome::Postponed(_)
            | Outcome::LeftToOtherWorker(_)
            | Outcome::Failed { pause: Some(_), .. } => None,
            Outcome::Succeeded | Outcome::Produced(_) | Outcome::Failed { kind: Discard, .. } => {
                Some(RunEnd::Success)
            }
            Outcome::Failed { kind: Retryable | RetryAfter(_) | Fatal, reason: error, .. }
            | Outcome::Undecodable { location: error, .. } => {
                Some(RunEnd::Failure { job_id: job.job_id, attempt: job.attempt, error })
            }
            Outcome::Failed { .. } | Outcome::Cancelled(_) => Some(RunEnd::Neutral),
        }
    }

    /// Returns the meaning for a breaker. A fatal error or a discard may come before the call of a service, and so tells nothing.
    pub(crate) fn evidence(&self) -> Evidence<'_> {
        match self {
            Outcome::Succeeded | Outcome::Produced(_) => Evidence::Works,
            Outcome::Failed {
                kind: JobErrorKind::Retryable | JobErrorKind::RetryAfter(_), reason, ..
            } => Evidence::Fails(reason),
            _ => Evidence::Unknown,
        }
    }

    /// Returns the kind of failure, or `None` if the attempt succeeded.
    pub(crate) fn failure(&self) -> Option<Failure> {
        match self {
            Outcome::Succeeded | Outcome::Produced(_) | Outcome::Held | Outcome::Postponed(_) => None,
            Outcome::Failed { failure, .. } => Some(*failure),
            Outcome::Cancelled(_) => Some(Failure::Error),
            Outcome::Undecodable { .. } | Outcome::LeftToOtherWorker(_) => Some(Failure::Decode),
        }
    }
}

/// Inputs of [`judge`] besides the outcome.
pub(crate) struct Case<'a> {
    pub(crate) envelope: &'a Envelope,
    /// Redelivery count from the envelope plus the broker's count.
    pub(crate) redeliveries: u32,
    pub(crate) policy: &'a RetryPolicy,
    pub(crate) max_deferrals: Option<u32>,
    /// Priority with which a deferred job returns to its queue.
    pub(crate) deferral_priority: u8,
    pub(crate) priorities: Priorities,
    /// True during a shutdown. A retryable failure then uses up no attempt, because the shutdown may have
    /// caused it.
    pub(crate) stopping: bool,
    pub(crate) age: Duration,
    pub(crate) now_ms: u64,
    /// Random value for the retry jitter, uniform in `[0, 1)`.
    pub(crate) random: f64,
}

/// Settlement to apply to a delivery, with the reason to log.
#[derive(Debug)]
pub(crate) struct Verdict {
    pub(crate) settlement: Settlement,
    pub(crate) reason: String,
}

impl Verdict {
    pub(crate) fn discard(reason: impl Into<String>) -> Self {
        Verdict { settlement: Settlement::Discard, reason: reason.into() }
    }

    /// Defers a job with unchanged counters and priority.
    pub(crate) fn postpone(job: &Envelope, redeliveries: u32, delay: Duration, reason: &str) -> Self {
        let mut next = job.clone();
        next.redeliveries = redeliveries;
        next.unhandled_since_ms = None;
        next.forget_breaker_wait();
        next.record_deferral(reason);
        Verdict { settlement: Settlement::Defer { next, delay }, reason: reason.to_owned() }
    }

    pub(crate) fn dead(cause: DeadLetterCause, reason: String) -> Self {
        Verdict { settlement: Settlement::DeadLetter { cause, reason: reason.clone() }, reason }
    }
}

/// Chooses the settlement for an outcome. `case` is lazy, because most jobs succeed and don't need it.
pub(crate) fn judge<'a>(outcome: Outcome, case: impl FnOnce() -> Case<'a>) -> Verdict {
    let (kind, reason, pause) = match outcome {
        Outcome::Succeeded | Outcome::Produced(_) => {
            return Verdict { settlement: Settlement::Ack, reason: String::new() };
        }
        Outcome::Undecodable { reason, location } => {
            let settlement = Settlement::DeadLetter { cause: DeadLetterCause::Decode, reason };
            return Verdict { settlement, reason: location };
        }
        Outcome::Cancelled(with) => return Verdict::discard(with.to_string()),
        Outcome::Held => return Verdict::discard(Held.to_string()),
        Outcome::Postponed(Postponement { delay, reason }) => {
            let case = case();
            return Verdict::postpone(case.envelope, case.redeliveries, delay, reason);
        }
        Outcome::LeftToOtherWorker(reason) => return Verdict::dead(DeadLetterCause::NoHandler, reason),
        Outcome::Failed { kind, reason, pause, .. } => (kind, reason, pause),
    };
    let case = &case();
    match kind {
        JobErrorKind::Retryable | JobErrorKind::RetryAfter(_) if case.stopping => republish(case, 0, reason),
        JobErrorKind::Retryable => retry_or_give_up(case, None, reason),
        JobErrorKind::RetryAfter(delay) => retry_or_give_up(case, Some(delay), reason),
        JobErrorKind::Fatal => Verdict::dead(DeadLetterCause::Fatal, reason),
        JobErrorKind::Deferred(delay)
        | JobErrorKind::RateLimited(delay)
        | JobErrorKind::KeyLimited(delay) => defer_or_give_up(case, delay, reason),
        JobErrorKind::Discard => Verdict { settlement: Settlement::Discard, reason },
        JobErrorKind::Requeue if pause.is_some() => republish(case, case.envelope.priority, reason),
        JobErrorKind::Requeue => {
            republish(case, case.envelope.priority.min(case.priorities.of_queue), reason)
        }
    }
}

/// Gives a retry the priority with which `job` was enqueued, and records that priority in any other successor, as far
/// as the queue needs it. A deferred job that `may_be_held` needs it to wait for its place.
pub(crate) fn keep_priority(
    job: &Envelope,
    queue: &QueueConfig,
    may_be_held: bool,
    settlement: &mut Settlement,
) {
    match settlement {
        Settlement::Retry { next, .. } if queue.retry_keeps_priority => next.priority = job.own_priority(),
        Settlement::Retry { next, .. } | Settlement::Defer { next, .. } | Settlement::Rejoin { next }
            if queue.records_own_priority() =>
        {
            next.remember_priority(job.own_priority_on(queue));
        }
        Settlement::Defer { next, .. } if may_be_held && next.priority != job.own_priority() => {
            next.remember_priority(job.own_priority());
        }
        _ => {}
    }
}

/// Retries the job, or dead-letters it if the policy gives up. `own_delay` overrides the policy's delay.
fn retry_or_give_up(case: &Case<'_>, own_delay: Option<Duration>, reason: String) -> Verdict {
    let attempt = case.envelope.attempt;
    match case.policy.decide_with(attempt, case.age, case.random) {
        RetryDecision::Retry { delay } => {
            let mut next = case.envelope.next_attempt();
            next.priority = case.priorities.of_job;
            next.record_error(attempt, case.now_ms, &reason);
            Verdict { settlement: Settlement::Retry { next, delay: own_delay.unwrap_or(delay) }, reason }
        }
        RetryDecision::GiveUp if attempt >= case.policy.max_attempts => Verdict::dead(
            DeadLetterCause::Exhausted,
            format!(
                "max attempts ({}) exhausted after attempt {attempt}: {reason}",
                case.policy.max_attempts.max(1)
            ),
        ),
        RetryDecision::GiveUp => Verdict::dead(
            DeadLetterCause::Expired,
            format!(
                "too old to be tried again ({}) after attempt {attempt}: {reason}",
                format_short(case.age)
            ),
        ),
    }
}

/// Defers the job, or dead-letters it if that would exceed `max_deferrals`.
fn defer_or_give_up(case: &Case<'_>, delay: Duration, reason: String) -> Verdict {
    let mut next = case.envelope.deferred(case.deferral_priority);
    next.record_deferral(&reason);
    match case.max_deferrals {
        Some(max) if next.deferrals > max => {
            let colon = if reason.is_empty() { "" } else { ": " };
            Verdict::dead(
                DeadLetterCause::Deferred,
                format!("max deferrals ({max}) exhausted{colon}{reason}"),
            )
        }
        _ => Verdict { settlement: Settlement::Defer { next, delay }, reason },
    }
}

/// Requeues the job as a copy with unchanged counters, because the broker may count a plain requeue as a
/// redelivery.
///
/// In a shutdown the copy goes to the front of the queue. Otherwise it goes to the back of `priority`: from
/// the front it would return to this worker at once and block the other jobs.
fn republish(case: &Case<'_>, priority: u8, reason: String) -> Verdict {
    let mut next = case.envelope.clone();
    next.redeliveries = case.redeliveries;
    if case.stopping {
        return Verdict { settlement: Settlement::Redeliver { next }, reason };
    }
    next.priority = priority;
    Verdict { settlement: Settlement::Rejoin { next }, reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn envelope(attempt: u32, deferrals: u32) -> Envelope {
        let mut envelope = Envelope::raw("job", "q", Default::default());
        (envelope.attempt, envelope.deferrals, envelope.priority, envelope.redeliveries) =
            (attempt, deferrals, 7, 2);
        envelope
    }

    /// Describes a settlement in a few words.
    fn summary(settlement: &Settlement) -> String {
        match settlement {
            Settlement::Retry { next, delay } => {
                format!("retry {} in {delay:?} at priority {}", next.attempt, next.priority)
            }
            Settlement::Defer { next, delay } => {
                format!("defer {} in {delay:?} at priority {}", next.deferrals, next.priority)
            }
            Settlement::DeadLetter { cause, reason } => format!("{cause}: {reason}"),
            Settlement::Redeliver { next } => {
                format!("keep its place {} {} {}", next.attempt, next.priority, next.redeliveries)
            }
            Settlement::Rejoin { next } => {
                format!("rejoin {} {} {}", next.attempt, next.priority, next.redeliveries)
            }
            other => format!("{other:?}"),
        }
    }

    fn failure(kind: JobErrorKind) -> Outcome {
        Outcome::Failed { kind, reason: "why".into(), failure: Failure::Error, pause: None }
    }

    #[test]
    fn every_outcome_has_its_settlement() {
        const SECOND: Duration = Duration::from_secs(1);
        use JobErrorKind::{Deferred, Discard, Fatal, RateLimited, Requeue, RetryAfter, Retryable};
        let table = [
            (1, 0, false, Outcome::Succeeded, "Ack"),
            (9, 0, true, Outcome::Succeeded, "Ack"),
            (
                1,
                0,
                false,
                Outcome::Undecodable { reason: "why".into(), location: "1:2".into() },
                "decode: why",
            ),
            (1, 0, false, failure(Retryable), "retry 2 in 5s at priority 0"),
            (2, 0, false, failure(RetryAfter(SECOND)), "retry 3 in 1s at priority 0"),
            (3, 0, false, failure(Retryable), "exhausted: max attempts (3) exhausted after attempt 3: why"),
            (
                3,
                0,
                false,
                failure(RetryAfter(SECOND)),
                "exhausted: max attempts (3) exhausted after attempt 3: why",
            ),
            (4, 0, false, failure(Retryable), "exhausted: max attempts (3) exhausted after attempt 4: why"),
            (1, 0, false, failure(Fatal), "fatal: why"),
            (3, 1, false, failure(Deferred(SECOND)), "defer 2 in 1s at priority 10"),
            (3, 1, false, failure(RateLimited(SECOND)), "defer 2 in 1s at priority 10"),
            (1, 2, false, failure(Deferred(SECOND)), "deferred: max deferrals (2) exhausted: why"),
            (1, 0, false, failure(Discard), "Discard"),
            (2, 1, false, failure(Requeue), "rejoin 2 0 3"),
            (2, 1, true, failure(Requeue), "keep its place 2 7 3"),
            (3, 0, true, failure(Retryable), "keep its place 3 7 3"),
            (1, 0, true, failure(RetryAfter(SECOND)), "keep its place 1 7 3"),
            (1, 0, true, failure(Fatal), "fatal: why"),
            (1, 0, true, failure(Deferred(SECOND)), "defer 1 in 1s at priority 10"),
            (1, 0, true, failure(Discard), "Discard"),
        ];
        let policy = RetryPolicy::fixed(3, Duration::from_secs(5));
        for (attempt, deferrals, stopping, outcome, expected) in table {
            let case = Case {
                envelope: &envelope(attempt, deferrals),
                // One more than the envelope says: the broker has counted it.
                redeliveries: 3,
                policy: &policy,
                max_deferrals: Some(2),
                deferral_priority: 10,
                priorities: Priorities::default(),
                stopping,
                age: Duration::ZERO,
                now_ms: 0,
                random: 0.5,
            };
            let said = format!("{attempt} {deferrals} {stopping} {outcome:?}");
            assert_eq!(summary(&judge(outcome, || case).settlement), expected, "{said}");
        }
    }

    #[test]
    fn an_old_job_is_given_up_on_before_its_last_attempt() {
        let policy = RetryPolicy::fixed(9, Duration::from_secs(5)).give_up_after(Duration::from_secs(60));
        let case = Case {
            envelope: &envelope(2, 0),
            redeliveries: 2,
            policy: &policy,
            max_deferrals: None,
            deferral_priority: 0,
            priorities: Priorities::default(),
            stopping: false,
            age: Duration::from_secs(90),
            now_ms: 0,
            random: 0.0,
        };
        let verdict = judge(failure(JobErrorKind::Retryable), || case);
        assert_eq!(
            summary(&verdict.settlement),
            "expired: too old to be tried again (1m 30s) after attempt 2: why"
        );
    }
}
