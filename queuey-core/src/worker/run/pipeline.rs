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
        delivery::InHand,
        handlers::registry::Registered,
        log::log,
        receive::Ticket,
        run::{
            attempt::{Attempt, Prepared, prepare},
            blocking::warn_of_blocking,
        },
        settle::{
            context::Desk,
            judge::{Case, Outcome, Verdict, judge},
            operations::{acknowledge, carry_out, hand_back_unstarted},
        },
        shared::{Plan, QueuePlan},
        slot_guard::{End, Ended, Place},
    },
};

/// How long a suspect waits for what was settled before it to reach the broker.
const LONGEST_FLUSH: Duration = Duration::from_secs(1);

/// First and longest delay before a job without a handler is delivered again.
const PAUSES_WITHOUT_HANDLER: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(320));

/// A delivery that is to start, and what it holds while it is under way.
pub(crate) struct Work {
    pub(crate) delivery: Box<dyn Delivery>,
    /// The place of its handler in the registry, if it has one.
    pub(crate) handler: Option<usize>,
    pub(crate) in_hand: Arc<InHand>,
    /// Where it runs; given back before the delivery is settled.
    pub(crate) place: Place,
    /// Its part of the prefetch; given back when all is done.
    pub(crate) ticket: Ticket,
    pub(crate) admission: Admission,
}

/// Admits the delivery, runs the job, judges and settles.
pub(crate) async fn dispatch(plan: &Plan, work: Work) -> Ended {
    let end = from_start_to_end(plan, work).await;
    Ended { end, after_stop: plan.shutdown.is_cancelled() }
}

/// Whatever happens seldom is in a box of its own, so that a runner is small.
async fn from_start_to_end(plan: &Plan, work: Work) -> End {
    let Work { delivery, handler, in_hand, place, mut ticket, admission } = work;
    let queue = &plan.queues[in_hand.queue];
    // The stop may have come before the runner had its turn.
    if plan.shutdown.is_cancelled() {
        return Box::pin(returned(plan, queue, delivery, place)).await;
    }
    let Some(registered) = handler.map(|handler| plan.registry.at(handler)) else {
        drop(place);
        ticket.settles();
        return Box::pin(unhandled(plan, queue, delivery)).await;
    };
    let desk = Desk::new(plan, queue, registered, &*delivery);
    let (delivery, place) = match admission {
        Admission::Run => (delivery, place),
        Admission::Copy => match Box::pin(copied(desk, delivery, place)).await {
            Admitted::Runs(delivery, place) => (delivery, place),
            Admitted::Ends(end) => return end,
        },
        Admission::GiveUp { count } => {
            drop(place);
            ticket.settles();
            return Box::pin(given_up(desk, delivery, count)).await;
        }
    };
    if place.is_alone() {
        // If it takes this process down, what the others did must not go with it.
        let _ = Box::pin(tokio::time::timeout(LONGEST_FLUSH, plan.flush())).await;
    }
    let Some((attempt, delivery)) = attempted(desk, registered, &in_hand, delivery).await else {
        return End::Void;
    };
    if let Outcome::Failed { kind: JobErrorKind::RateLimited(delay), reason, .. } = &attempt.outcome {
        plan.pauses.limit(in_hand.queue, *delay, reason);
    }
    let desk = desk.after_run(in_hand.ran(), attempt.outcome.failure());
    drop(place);
    ticket.settles();
    settled(desk, registered, delivery, attempt).await;
    End::Finished
}

/// Nothing starts after the stop.
async fn returned(plan: &Plan, queue: &QueuePlan, delivery: Box<dyn Delivery>, place: Place) -> End {
    drop(place);
    hand_back_unstarted(plan, queue, delivery).await;
    End::Returned
}

/// Defers a job without a handler, because a deploy may be running. After the time limit the job becomes a dead letter.
async fn unhandled(plan: &Plan, queue: &QueuePlan, delivery: Box<dyn Delivery>) -> End {
    let envelope = delivery.envelope();
    let job_type = envelope.job_type.clone();
    let desk = Desk::of_any(plan, queue, &job_type, &*delivery);
    let reason = format!("no handler for job `{job_type}` in this worker");
    let now = clock::now_ms();
    // The backlog behind which the job came back has other reasons than a missing handler, so its time does not count.
    let in_backlog = clock::millis(delivery.overdue().unwrap_or_default());
    let since = envelope.unhandled_since_ms.map_or(now, |since| since.saturating_add(in_backlog).min(now));
    let waited = Duration::from_millis(now.saturating_sub(since));
    // `build()` prepares delays only for queues with handlers. A job without a name has no handler in any worker.
    let may_wait = !job_type.is_empty() && plan.registry.iter().any(|handler| handler.queue == queue.name);
    let pause = pause_without_handler(waited, plan.unhandled.limit).filter(|_| may_wait);
    let verdict = match pause {
        Some(delay) => {
            if plan.unhandled.is_new(&job_type) {
                log!(
                    warn,
                    desk.job,
                    "this worker has no handler for the job: it waits up to {} for a worker with a handler, and then becomes a dead letter",
                    human(plan.unhandled.limit)
                );
            }
            let next = envelope.unhandled(since, queue.config.deferral_priority());
            Verdict { settlement: Settlement::Defer { next, delay }, reason }
        }
        None => Verdict::dead(DeadLetterCause::NoHandler, reason),
    };
    carry_out(desk, delivery, verdict).await;
    End::Finished
}

/// Returns the next delay of a job that has waited for a handler for `waited`. The delay is about as long as the job
/// has waited, in steps that double. Returns `None` if the job has waited for `limit`.
fn pause_without_handler(waited: Duration, limit: Duration) -> Option<Duration> {
    let mut pause = PAUSES_WITHOUT_HANDLER.0;
    while pause * 2 <= waited && pause < PAUSES_WITHOUT_HANDLER.1 {
        pause *= 2;
    }
    (waited < limit).then_some(pause)
}

/// What became of a redelivery that was to be copied.
enum Admitted {
    Runs(Box<dyn Delivery>, Place),
    Ends(End),
}

async fn given_up(desk: Desk<'_>, delivery: Box<dyn Delivery>, count: u32) -> End {
    let reason = format!("delivered {count} times without being settled");
    carry_out(desk, delivery, Verdict::dead(DeadLetterCause::Redelivered, reason)).await;
    End::Finished
}

/// Replaces a redelivery by a copy that counts it. Where that can't be done now, the delivery itself is run.
async fn copied(desk: Desk<'_>, delivery: Box<dyn Delivery>, place: Place) -> Admitted {
    let next = delivery.envelope().redelivered();
    let settling = desk.settles(&*delivery, JobOutcome::Redelivered, Some(Operation::Redeliver));
    let copied = delivery.settle(Settlement::Redeliver { next }).await;
    settling.ended(&copied);
    let (error, delivery) = match copied {
        Ok(()) => {
            place.copied();
            return Admitted::Ends(End::Returned);
        }
        Err(SettleError { error, delivery }) => (with_sources(&error), delivery),
    };
    let Some(delivery) = delivery else {
        log!(warn, desk.job, error, "redelivery lost before it started");
        return Admitted::Ends(End::Returned);
    };
    if desk.plan.shutdown.is_cancelled() {
        return Admitted::Ends(returned(desk.plan, desk.queue, delivery, place).await);
    }
    log!(warn, desk.job, error, "redelivery can't be counted now: run all the same");
    place.not_copied();
    Admitted::Runs(delivery, place)
}

/// Runs the job. A shutdown that took the delivery back has handed it back: then what the run came to is void.
async fn attempted<'a>(
    desk: Desk<'a>,
    registered: &'a Registered,
    in_hand: &Arc<InHand>,
    delivery: Box<dyn Delivery>,
) -> Option<(Attempt<'a>, Box<dyn Delivery>)> {
    let signals = Signals::new(in_hand.clone());
    match prepare(registered, desk.queue.name, &*delivery, signals, &desk.plan.layers) {
        Prepared::Over(attempt) => Some((attempt, delivery)),
        Prepared::Ready(ready) => {
            let _running = Running::begin(desk, in_hand, waited(desk, &*delivery));
            in_hand.hold(delivery);
            let attempt = warn_of_blocking(desk, ready.run()).await;
            Some((attempt, in_hand.take()?))
        }
    }
}

/// Judges an attempt and carries the verdict out.
fn settled<'a>(
    desk: Desk<'a>,
    registered: &Registered,
    delivery: Box<dyn Delivery>,
    Attempt { outcome, policy }: Attempt<'_>,
) -> impl Future<Output = ()> + Send + use<'a> {
    let case = || Case {
        envelope: delivery.envelope(),
        redeliveries: redeliveries(&*delivery),
        policy: &policy,
        max_deferrals: registered.max_deferrals,
        deferral_priority: desk.queue.config.deferral_priority(),
        stopping: desk.plan.shutdown.is_cancelled(),
        age: delivery.envelope().age(),
        random: fastrand::f64(),
    };
    match judge(outcome, case) {
        Verdict { settlement: Settlement::Ack, .. } => Either::Left(acknowledge(desk, delivery)),
        verdict => Either::Right(Box::pin(carry_out(desk.under(&policy), delivery, verdict))),
    }
}

/// How long the job could have run before now, where somebody wants to know and that can be told: since it came back from where
/// it was held, or since its first run was due. What came back from a worker has waited there, too.
fn waited(desk: Desk<'_>, delivery: &dyn Delivery) -> Option<Duration> {
    if desk.observers.is_empty() && desk.plan.control.is_none() {
        return None;
    }
    let envelope = delivery.envelope();
    let is_fresh = !delivery.redelivered() && envelope.redeliveries == 0;
    let is_first = envelope.attempt == 1 && envelope.deferrals == 0;
    delivery.overdue().or_else(|| is_first.then(|| envelope.age())).filter(|_| is_fresh)
}

/// A run from its start to its end, however it ends: told to all who observe, and to those who wait for it.
struct Running<'a>(Desk<'a>, &'a InHand);

impl<'a> Running<'a> {
    fn begin(desk: Desk<'a>, in_hand: &'a InHand, waited: Option<Duration>) -> Self {
        info!("job started");
        let since = desk.observers.now().or_else(|| desk.plan.control.as_ref().map(|_| Instant::now()));
        in_hand.run_begins(since);
        desk.tell(&Observation::Started { job: desk.job, waited });
        Running(desk, in_hand)
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let Running(desk, in_hand) = self;
        desk.tell(&Observation::Finished { job: desk.job, took: in_hand.ran().unwrap_or_default() });
        in_hand.run_ended();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_without_a_handler_waits_in_growing_pauses_for_about_the_limit() {
        let (mut waited, mut pauses) = (Duration::ZERO, Vec::new());
        while let Some(pause) = pause_without_handler(waited, Duration::from_secs(900)) {
            pauses.push(pause.as_secs());
            waited += pause;
        }
        assert_eq!(pauses, [5, 5, 10, 20, 40, 80, 160, 320, 320]);
        assert_eq!(pause_without_handler(Duration::ZERO, Duration::ZERO), None);
    }
}
