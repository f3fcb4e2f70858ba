//! Carries a verdict out: the hook hears of it, the delivery is settled, it is logged and counted.

use std::{panic::AssertUnwindSafe, time::Duration};

use futures_util::FutureExt;
use tracing::{error, info};

use crate::{
    BoxFuture,
    backend::{Delivery, SettleError},
    dead_letter::{DeadLetter, DeadLetterCause, Malformed},
    error::{Error, shortened, with_sources},
    observe::{JobOutcome, Observation, Operation, Subject},
    settlement::Settlement,
    worker::{
        backlog::redelivery::{Admission, Standing, redeliveries},
        log::log,
        panic::message,
        settle::{context::Desk, judge::Verdict},
        shared::{Plan, QueuePlan},
    },
};

/// How long a dead-letter hook is waited for.
const HOOK_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a job is kept that nothing can become of, so that it does not go round without a pause.
const HAND_BACK_PAUSE: Duration = Duration::from_secs(5);

/// A deferral whose number is a multiple of this is worth a warning.
const MANY_DEFERRALS: u32 = 100;

/// Acknowledges the delivery of a job that is done. Most come to this, and so it is apart, and small.
pub(crate) async fn acknowledge(desk: Desk<'_>, delivery: Box<dyn Delivery>) {
    if !is_there(desk, &*delivery) {
        return;
    }
    info!("job succeeded");
    let settling = desk.settles(&*delivery, JobOutcome::Succeeded, None);
    let acknowledged = delivery.settle(Settlement::Ack).await;
    settling.ended(&acknowledged);
    if let Some((error, delivery)) = left_over(desk, acknowledged) {
        Box::pin(give_up(desk, delivery, error)).await;
    }
}

/// Carries a verdict out. One that can never succeed becomes a dead letter; a hand-back has another way.
pub(crate) async fn carry_out(desk: Desk<'_>, delivery: Box<dyn Delivery>, verdict: Verdict) {
    let is_hand_back = matches!(verdict.settlement, Settlement::Redeliver { .. } | Settlement::Rejoin { .. });
    let Some((error, delivery)) = settle(desk, delivery, verdict).await else { return };
    if !is_hand_back {
        return give_up(desk, delivery, error).await;
    }
    log!(
        warn,
        desk.job,
        error,
        "the job can't be published anew: the broker hands it out again, and counts that"
    );
    hand_back(desk, delivery, JobOutcome::Requeued).await;
}

/// Makes a dead letter of what nothing else can become of.
async fn give_up(desk: Desk<'_>, delivery: Box<dyn Delivery>, error: String) {
    let reason = format!("what was to follow can never be published: {error}");
    let undeliverable = Verdict::dead(DeadLetterCause::Undeliverable, reason);
    let Some((error, delivery)) = settle(desk, delivery, undeliverable).await else { return };
    log!(
        error,
        desk.job,
        error,
        "the dead letter can't be published either: the job is handed back in a while"
    );
    tokio::select! {
        () = tokio::time::sleep(HAND_BACK_PAUSE) => {}
        () = desk.plan.shutdown.cancelled() => {}
    }
    hand_back(desk, delivery, JobOutcome::Requeued).await;
}

/// Hands a delivery back that did not start.
pub(crate) async fn hand_back_unstarted(plan: &Plan, queue: &QueuePlan, delivery: Box<dyn Delivery>) {
    let job_type = delivery.envelope().job_type.clone();
    hand_back(Desk::of_any(plan, queue, &job_type, &*delivery), delivery, JobOutcome::Requeued).await;
}

/// Gives a delivery back that did not start and is not wanted for a while. A copy takes its place, for the broker may count a
/// hand-back as a redelivery; what it has counted before is written into the copy.
pub(crate) async fn return_unstarted(
    plan: &Plan,
    queue: &QueuePlan,
    delivery: Box<dyn Delivery>,
    admission: Admission,
) {
    let next = match admission {
        Admission::Run => {
            let mut next = delivery.envelope().clone();
            next.redeliveries = redeliveries(&*delivery);
            next
        }
        Admission::Copy => delivery.envelope().redelivered(),
        _ => return hand_back_unstarted(plan, queue, delivery).await,
    };
    let job_type = next.job_type.clone();
    let verdict =
        Verdict { settlement: Settlement::Redeliver { next }, reason: "its queue is paused".to_owned() };
    carry_out(Desk::of_any(plan, queue, &job_type, &*delivery), delivery, verdict).await;
}

/// Gives back what a consumer had for a queue that is paused.
pub(crate) async fn return_received(
    plan: &Plan,
    queue: &QueuePlan,
    received: Result<Box<dyn Delivery>, Error>,
) {
    match received {
        Ok(delivery) => {
            queue.tell_of_delivery(&*delivery);
            let admission = Standing::of(&*delivery, queue.config.redelivery_limit, false).admission;
            return_unstarted(plan, queue, delivery, admission).await;
        }
        Err(Error::Malformed { queue: name, reason, body }) => {
            report_malformed(plan, queue, Malformed::new(name, reason, body.0)).await;
        }
        // It has ended anyway.
        Err(_) => {}
    }
}

/// Hands a delivery back as it is.
pub(crate) async fn hand_back(desk: Desk<'_>, delivery: Box<dyn Delivery>, outcome: JobOutcome) {
    let settling = desk.settles(&*delivery, outcome, None);
    let handed_back = delivery.settle(Settlement::Requeue).await;
    settling.ended(&handed_back);
    // Dropping a delivery that came back hands it back as well.
    if let Some((error, delivery)) = left_over(desk, handed_back) {
        warn_of_lost(desk, &error);
        desk.gone(&*delivery, JobOutcome::Lost);
    }
}

/// What is left of a settlement that did not succeed, and why.
type Unsettled = Option<(String, Box<dyn Delivery>)>;

/// Settles once. Gives the delivery back where another settlement may still succeed.
async fn settle(desk: Desk<'_>, delivery: Box<dyn Delivery>, verdict: Verdict) -> Unsettled {
    if !is_there(desk, &*delivery) {
        return None;
    }
    announce(desk.job, &verdict);
    let (outcome, operation) = told(&verdict.settlement);
    let mut settling = desk.settles(&*delivery, outcome, operation);
    if let Settlement::DeadLetter { cause, reason } = &verdict.settlement {
        let dead = DeadLetter {
            envelope: delivery.envelope().clone(),
            cause: *cause,
            reason: reason.clone(),
            max_attempts: desk.max_attempts,
        };
        tell_of_dead_letter(desk, dead).await;
    }
    settling.begins(&verdict.settlement);
    let settled = delivery.settle(verdict.settlement).await;
    settling.ended(&settled);
    left_over(desk, settled)
}

fn is_there(desk: Desk<'_>, delivery: &dyn Delivery) -> bool {
    let is_lost = delivery.is_lost();
    if is_lost {
        warn_of_lost(desk, "its channel is gone");
        desk.gone(delivery, JobOutcome::Lost);
    }
    !is_lost
}

fn left_over(desk: Desk<'_>, settled: Result<(), SettleError>) -> Unsettled {
    let SettleError { error, delivery } = settled.err()?;
    let error = with_sources(&error);
    if delivery.is_none() {
        warn_of_lost(desk, &error);
    }
    delivery.map(|delivery| (error, delivery))
}

/// One warning a job. That a connection was lost, with all that was under way on it, is the backend's to say.
fn warn_of_lost(desk: Desk<'_>, error: &str) {
    log!(
        warn,
        desk.job,
        error,
        "delivery lost before it was settled: the broker will hand the job out again"
    );
}

/// What becomes of a delivery by its settlement, and what is published for it.
fn told(settlement: &Settlement) -> (JobOutcome, Option<Operation>) {
    match settlement {
        Settlement::Ack => (JobOutcome::Succeeded, None),
        Settlement::Discard => (JobOutcome::Discarded, None),
        Settlement::Retry { .. } => (JobOutcome::Retried, Some(Operation::Retry)),
        Settlement::Defer { .. } => (JobOutcome::Deferred, Some(Operation::Defer)),
        Settlement::DeadLetter { cause, .. } => (JobOutcome::Dead(*cause), Some(Operation::DeadLetter)),
        Settlement::Redeliver { .. } | Settlement::Rejoin { .. } => {
            (JobOutcome::Requeued, Some(Operation::Requeue))
        }
        Settlement::Requeue => (JobOutcome::Requeued, None),
    }
}

/// Says in the log what becomes of the job.
fn announce(about: Subject<'_>, Verdict { settlement, reason }: &Verdict) {
    let reason = &*shortened(reason);
    match settlement {
        Settlement::Ack => info!("job succeeded"),
        Settlement::Discard => info!(reason, "job discarded"),
        Settlement::Retry { delay, .. } => {
            log!(warn, about, reason, ?delay, "attempt failed, job will be retried");
        }
        Settlement::Defer { next, delay } if next.deferrals > 0 && next.deferrals % MANY_DEFERRALS == 0 => {
            log!(warn, about, reason, ?delay, deferrals = next.deferrals, "job deferred many times");
        }
        Settlement::Defer { next, delay } => {
            info!(reason, ?delay, deferrals = next.deferrals, "job deferred");
        }
        Settlement::DeadLetter { cause, .. } => {
            log!(error, about, %cause, reason, "job given up on: dead letter");
        }
        Settlement::Redeliver { .. } | Settlement::Rejoin { .. } | Settlement::Requeue => {
            info!(reason, "job handed back");
        }
    }
}

async fn tell_of_dead_letter(desk: Desk<'_>, dead: DeadLetter) {
    if let Some(hook) = &desk.plan.hook
        && let Some(trouble) = guarded(|| hook.dead_letter(dead)).await
    {
        desk.observers.tell(&Observation::HookFailed { queue: desk.queue.name });
        log!(error, desk.job, "dead-letter hook {trouble}: gone on without it");
    }
}

/// Reports a message that is no job.
pub(crate) async fn report_malformed(plan: &Plan, queue: &QueuePlan, malformed: Malformed) {
    queue.tell(&Observation::Malformed { queue: queue.name });
    // The reason quotes the message, so it is left to the hook and the dead letter.
    let bytes = malformed.body.len();
    error!(queue = queue.name, bytes, "message is no job: put aside as a dead letter, with the reason");
    if let Some(hook) = &plan.hook
        && let Some(trouble) = guarded(|| hook.malformed(malformed)).await
    {
        queue.observers.tell(&Observation::HookFailed { queue: queue.name });
        error!(queue = queue.name, "dead-letter hook {trouble}: gone on without it");
    }
}

/// Awaits a hook. A panic or a timeout in it is told, not obeyed.
async fn guarded<'a>(start: impl FnOnce() -> BoxFuture<'a, ()>) -> Option<String> {
    let run = AssertUnwindSafe(async move { tokio::time::timeout(HOOK_TIMEOUT, start()).await });
    match run.catch_unwind().await {
        Ok(Ok(())) => None,
        Ok(Err(_)) => Some("took longer than 30 s".to_owned()),
        Err(panic) => Some(format!("panicked ({})", shortened(&message(panic)))),
    }
}
