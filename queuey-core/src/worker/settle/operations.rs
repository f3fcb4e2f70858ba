//! Applies a verdict: logs it, calls the hooks, settles the delivery, and reports the outcome.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use tracing::error;

use crate::{
    BoxFuture, DeadLetterCause, Delivery, Envelope, Error, Malformed, SettleError, Settlement, Settling,
    clock,
    error::{format_error_chain, truncate_for_log},
    handler::context::RunOutput,
    observe::{JobOutcome, Observation, Operation, Subject},
    worker::{
        backlog::redelivery::{Admission, RedeliveryDecision, count_after_isolation, redelivery_count},
        delivery::Execution,
        log::log,
        settle::{
            chain::continue_chain,
            context::DeliveryContext,
            hooks::{Refusal, call_hooks, report_malformed},
            judge::{Verdict, keep_priority},
            reply::{failure_reply, outlasts_question, reply_to, success_reply},
            started::mark_started,
        },
        shared::WorkerShared,
    },
};

/// Delay before requeuing a job whose dead letter can't be published. It prevents a tight redelivery loop.
const UNDELIVERABLE_REQUEUE_DELAY: Duration = Duration::from_secs(5);

/// Delay of a job whose run has ended after a newer run had started.
const SUPERSEDED_DELAY: Duration = Duration::from_secs(1);

/// Number of deferrals of one job between two warnings.
const DEFERRALS_PER_WARNING: u32 = 100;

/// Acks the delivery of a successful job. This common case is separate from [`apply_verdict`] to keep its
/// future small.
pub(crate) async fn acknowledge(context: &DeliveryContext<'_>, delivery: Box<dyn Delivery>) {
    if delivery.envelope().link.is_some() || !context.shared.settings.layers.is_empty() {
        return Box::pin(acknowledge_linked(context, delivery, None)).await;
    }
    if !check_not_lost(context, &*delivery) {
        return;
    }
    log!(info, context.job, "job succeeded");
    let settling = context.begin_settling(&*delivery, JobOutcome::Succeeded, None);
    let acknowledged = delivery.settle(Settlement::Ack).await;
    settling.finish(&acknowledged);
    if acknowledged.is_err()
        && let Some(Unsettled { error, delivery }) = into_retriable(context, acknowledged)
    {
        Box::pin(dead_letter_undeliverable(context, delivery, error)).await;
    }
}

/// Acks a successful job after publishing its answer or the next job of its chain, if it has either.
pub(crate) async fn acknowledge_linked(
    context: &DeliveryContext<'_>,
    delivery: Box<dyn Delivery>,
    output: Option<Box<RunOutput>>,
) {
    let (changed, answer) = match output.map(|output| *output) {
        Some(RunOutput::NextJob(changed)) => (Some(changed), None),
        Some(RunOutput::Answer(answer)) => (None, Some(answer)),
        None => (None, None),
    };
    let mut reply = delivery.envelope().asker().map(|asker| (asker, success_reply(answer)));
    // The asker of a tracked job may read its status as soon as it has the answer.
    if context.tracking.is_none()
        && let Some((asker, reply)) = reply.take()
    {
        // The guard reports the job as aborted if a shutdown drops this future.
        let settling = context.begin_settling(&*delivery, JobOutcome::Succeeded, None);
        reply_to(context, &asker, &reply).await;
        settling.dismiss();
    }
    let find_queue = context.shared.settings.find_queue;
    let verdict = continue_chain(delivery.envelope(), changed, find_queue, clock::now_ms_floor());
    apply_verdict(context, delivery, verdict).await;
    if let Some((asker, reply)) = reply {
        reply_to(context, &asker, &reply).await;
    }
}

/// Settles a delivery by its verdict. If that fails permanently, a republish falls back to a plain requeue,
/// and any other settlement to a dead letter.
pub(crate) async fn apply_verdict(
    context: &DeliveryContext<'_>,
    delivery: Box<dyn Delivery>,
    mut verdict: Verdict,
) {
    // The question would block its key during the delay, and never run again.
    if context.queue.config.shards.is_some() && outlasts_question(delivery.envelope(), &verdict.settlement) {
        verdict = Verdict::discard(format!("its next run would be after the time limit: {}", verdict.reason));
    }
    keep_own_priority(context, delivery.envelope(), &mut verdict.settlement);
    let is_republish = matches!(verdict.settlement, Settlement::Redeliver { .. } | Settlement::Rejoin { .. });
    let Some(Unsettled { error, delivery }) = try_settle(context, delivery, verdict).await else { return };
    if !is_republish {
        return dead_letter_undeliverable(context, delivery, error).await;
    }
    log!(warn, context.job, error, "cannot republish the job; requeuing it, which may count as a redelivery");
    requeue(context, delivery, JobOutcome::Requeued).await;
}

fn keep_own_priority(context: &DeliveryContext<'_>, job: &Envelope, settlement: &mut Settlement) {
    let may_be_held = matches!(settlement, Settlement::Defer { .. })
        && context.tracking.as_ref().is_some_and(|it| it.key_limit(job).is_some());
    keep_priority(job, &context.queue.config, may_be_held, settlement);
}

/// Dead-letters a job whose settlement failed permanently. If that fails too, requeues the job after a delay.
async fn dead_letter_undeliverable(
    context: &DeliveryContext<'_>,
    delivery: Box<dyn Delivery>,
    error: String,
) {
    let reason = format!("what was to follow can never be published: {error}");
    let undeliverable = Verdict::dead(DeadLetterCause::Undeliverable, reason);
    let Some(Unsettled { error, delivery }) = try_settle(context, delivery, undeliverable).await else {
        return;
    };
    log!(
        error,
        context.job,
        error,
        "the dead letter can't be published either: the job is requeued after a delay"
    );
    tokio::select! {
        biased;
        () = tokio::time::sleep(UNDELIVERABLE_REQUEUE_DELAY) => {}
        () = context.shared.shutdown.cancelled() => {}
    }
    requeue(context, delivery, JobOutcome::Requeued).await;
}

/// Returns `true` if a waiting delivery is lost, for example with its channel. The caller then drops the
/// delivery, so the observers are notified here.
pub(crate) fn notify_if_lost(shared: &WorkerShared, Execution { delivery, queue, .. }: &Execution) -> bool {
    let is_lost = delivery.is_lost();
    if is_lost {
        DeliveryContext::for_job_type(shared, *queue, &delivery.envelope().job_type, &**delivery)
            .notify_dropped(&**delivery, JobOutcome::Lost);
    }
    is_lost
}

/// Requeues a delivery whose job has not started.
pub(crate) async fn requeue_unstarted(shared: &WorkerShared, queue: usize, delivery: Box<dyn Delivery>) {
    let job_type = delivery.envelope().job_type.clone();
    let context = DeliveryContext::for_job_type(shared, queue, &job_type, &*delivery);
    requeue(&context, delivery, JobOutcome::Requeued).await;
}

/// Replaces an unstarted delivery by a copy, because the broker may count a requeue as a
/// redelivery. The copy carries the redelivery count so far. A job above its redelivery limit is requeued
/// instead.
pub(crate) async fn republish_unstarted(
    shared: &WorkerShared,
    queue: usize,
    delivery: Box<dyn Delivery>,
    admission: Admission,
) {
    let is_isolating = shared.states[queue].is_suspended.load(Relaxed);
    let reason = match (shared.shutdown.is_cancelled(), is_isolating) {
        (true, _) => "the worker shuts down",
        (false, true) => "the worker isolates another job",
        (false, false) => "its queue is paused",
    };
    let Some(mut next) = copy_of(&*delivery, admission) else {
        return requeue_unstarted(shared, queue, delivery).await;
    };
    if is_isolating
        && let Some(limit) = shared.settings.queues[queue].config.redelivery_limit
        && shared.backend().is_some_and(|backend| backend.counts_requeues())
    {
        next.redeliveries = count_after_isolation(delivery.envelope().redeliveries, next.redeliveries, limit);
    }
    let job_type = next.job_type.clone();
    let context = DeliveryContext::for_job_type(shared, queue, &job_type, &*delivery);
    let verdict = Verdict { settlement: Settlement::Redeliver { next }, reason: reason.to_owned() };
    apply_verdict(&context, delivery, verdict).await;
}

/// Replaces an unstarted delivery as [`republish_unstarted`] does, but the copy stays behind urgent jobs. With
/// `keeps_place`, it goes ahead of the ready jobs of its priority.
pub(crate) async fn return_surplus(shared: &WorkerShared, job: Execution, keeps_place: bool) {
    let Execution { queue, delivery, admission, .. } = job;
    let Some(next) = copy_of(&*delivery, admission) else {
        return requeue_unstarted(shared, queue, delivery).await;
    };
    let job_type = next.job_type.clone();
    let mut context = DeliveryContext::for_job_type(shared, queue, &job_type, &*delivery);
    context.keeps_place = keeps_place;
    let reason = "the worker can't start it soon".to_owned();
    apply_verdict(&context, delivery, Verdict { settlement: Settlement::Rejoin { next }, reason }).await;
}

/// Returns the copy that replaces a delivery with its count so far, or `None` for a job above its redelivery limit.
pub(super) fn copy_of(delivery: &dyn Delivery, admission: Admission) -> Option<Envelope> {
    match admission {
        Admission::Run => {
            let mut next = delivery.envelope().clone();
            next.redeliveries = redelivery_count(delivery);
            Some(next)
        }
        Admission::Republish => Some(delivery.envelope().redelivered()),
        Admission::GiveUp { .. } => None,
    }
}

/// Republishes a delivery that arrived after its queue was paused, or reports a malformed message.
pub(crate) async fn republish_received(
    shared: &WorkerShared,
    queue: usize,
    received: Result<Box<dyn Delivery>, Error>,
) {
    match received {
        Ok(delivery) => {
            let admission = admit_late(shared, queue, &*delivery);
            republish_unstarted(shared, queue, delivery, admission).await;
        }
        Err(Error::Malformed { queue: name, reason, body }) => {
            report_malformed(shared, queue, Malformed::new(name, reason, body.0)).await;
        }
        // The consumer is already cancelled, so its error doesn't matter.
        Err(_) => {}
    }
}

/// Reports a delivery that has arrived after the cancel of its consumer, and judges its redeliveries.
pub(crate) fn admit_late(shared: &WorkerShared, queue: usize, delivery: &dyn Delivery) -> Admission {
    let queue = &shared.settings.queues[queue];
    queue.notify_delivered(delivery);
    RedeliveryDecision::new(delivery, queue.config.redelivery_limit, false).admission
}

/// Requeues a delivery unchanged, and reports `outcome`. If the requeue fails, reports the delivery as lost.
pub(crate) async fn requeue(context: &DeliveryContext<'_>, delivery: Box<dyn Delivery>, outcome: JobOutcome) {
    let settling = context.begin_settling(&*delivery, outcome, None);
    let requeued = settle(context, delivery, Settlement::Requeue).await;
    settling.finish(&requeued);
    // If the backend returns the delivery with an error, dropping the delivery requeues it.
    if let Some(Unsettled { error, delivery }) = into_retriable(context, requeued) {
        warn_of_lost(context, &error);
        context.notify_dropped(&*delivery, JobOutcome::Lost);
    }
}

/// The error and the delivery, if another settlement can be tried. `None` if the delivery was settled or
/// lost.
pub(crate) type Retriable = Option<Unsettled>;

/// A delivery that the backend has returned, because its settlement failed.
pub(crate) struct Unsettled {
    pub(crate) error: String,
    pub(crate) delivery: Box<dyn Delivery>,
}

/// Logs the verdict, calls the hooks, and tries the settlement once.
pub(crate) async fn try_settle(
    context: &DeliveryContext<'_>,
    delivery: Box<dyn Delivery>,
    mut verdict: Verdict,
) -> Retriable {
    let (outcome, operation) = outcome_and_operation(&verdict.settlement);
    let outcome = match outcome {
        JobOutcome::Discarded => context.discard_outcome,
        JobOutcome::Deferred => context.deferral_outcome,
        other => other,
    };
    // The record of a success can spare the redelivery of a lost job its run.
    let is_recorded = outcome == JobOutcome::Succeeded && context.tracking.is_some();
    if !is_recorded && !check_not_lost(context, &*delivery) {
        return None;
    }
    log_verdict(context.job, &verdict, outcome);
    let mut settling = context.begin_settling(&*delivery, outcome, operation);
    if !context.shared.settings.layers.is_empty() || matches!(outcome, JobOutcome::Dead(_)) {
        let Verdict { settlement, reason } = &verdict;
        let tracking = context.tracking.as_deref();
        let job = delivery.envelope();
        let application = &*context.shared.settings.application;
        let request = Settling { job, outcome, settlement, reason, tracking, application };
        if let Err(refusal) = Box::pin(call_hooks(context, &request, delivery.lost())).await {
            settling.dismiss();
            return on_refusal(context, delivery, refusal).await;
        }
    }
    // A cancellation during the hooks has missed the stored job, and so needs a further delivery to end it.
    if context.tracking.as_ref().is_some_and(|tracking| tracking.is_stored())
        && matches!(verdict.settlement, Settlement::Defer { .. })
        && !context.shared.is_cancelled(delivery.envelope())
    {
        verdict.settlement = Settlement::Discard;
    }
    settling.on_backend_call(&verdict.settlement);
    let reply = failure_reply(delivery.envelope(), &verdict.settlement, &verdict.reason);
    let continues_chain = matches!(&verdict.settlement, Settlement::Continue(next) if !next.is_move());
    let settled = settle(context, delivery, verdict.settlement).await;
    if continues_chain && settled.is_ok() {
        context.observers.tell(&Observation::ChainContinued { job: context.job });
    }
    settling.finish(&settled);
    // The asker learns of a failure only after the settlement has made the failure final.
    if settled.is_ok()
        && outcome.is_final()
        && !context.is_too_late
        && let Some(reply) = reply
    {
        let (asker, reply) = &*reply;
        Box::pin(reply_to(context, asker, reply)).await;
    }
    into_retriable(context, settled)
}

/// Drops or defers a delivery whose settlement the layers have refused.
fn on_refusal<'a>(
    context: &'a DeliveryContext<'_>,
    delivery: Box<dyn Delivery>,
    refusal: Refusal,
) -> BoxFuture<'a, Retriable> {
    if let Refusal::Lost = refusal {
        warn_of_lost(context, "a layer could not record its outcome in time");
        context.notify_dropped(&*delivery, JobOutcome::Lost);
        return Box::pin(async { None });
    }
    // A deferral resets the redeliveries, without which two copies would supersede each other for ever.
    let next = delivery.envelope().deferred(delivery.envelope().priority);
    let mut settlement = Settlement::Defer { next, delay: SUPERSEDED_DELAY };
    keep_own_priority(context, delivery.envelope(), &mut settlement);
    let reason = "a newer run of the job has started".to_owned();
    Box::pin(try_settle(context, delivery, Verdict { settlement, reason }))
}

/// Passes a settlement to the backend, with the mark of a job that may have started.
pub(super) async fn settle(
    context: &DeliveryContext<'_>,
    mut delivery: Box<dyn Delivery>,
    mut settlement: Settlement,
) -> Result<(), SettleError> {
    mark_started(context, &mut *delivery, &mut settlement);
    match settlement {
        Settlement::Rejoin { next } if context.keeps_place => delivery.return_to_place(next).await,
        settlement => delivery.settle(settlement).await,
    }
}

/// Returns `true` if the delivery can still be settled. Otherwise logs and reports it as lost.
fn check_not_lost(context: &DeliveryContext<'_>, delivery: &dyn Delivery) -> bool {
    let is_lost = delivery.is_lost();
    if is_lost {
        warn_of_lost(context, "its channel is gone");
        context.notify_dropped(delivery, JobOutcome::Lost);
    }
    !is_lost
}

/// Returns the error and the delivery if another settlement can be tried. Returns `None` if the delivery was
/// settled or lost, and logs a warning for a loss.
fn into_retriable(context: &DeliveryContext<'_>, settled: Result<(), SettleError>) -> Retriable {
    let SettleError { error, delivery } = settled.err()?;
    let error = format_error_chain(&error);
    let Some(delivery) = delivery else {
        warn_of_lost(context, &error);
        return None;
    };
    Some(Unsettled { error, delivery })
}

/// Logs a warning for one lost delivery. The backend logs the loss of the connection itself.
fn warn_of_lost(context: &DeliveryContext<'_>, error: &str) {
    log!(warn, context.job, error, "delivery lost before it was settled: the broker will redeliver the job");
}

/// Returns the outcome to report for a settlement, and the kind of publish that it makes, if any.
fn outcome_and_operation(settlement: &Settlement) -> (JobOutcome, Option<Operation>) {
    match settlement {
        Settlement::Continue(next) if next.is_move() => (JobOutcome::Requeued, Some(Operation::Requeue)),
        Settlement::Ack | Settlement::Continue(_) => (JobOutcome::Succeeded, None),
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

fn log_verdict(subject: Subject<'_>, Verdict { settlement, reason }: &Verdict, outcome: JobOutcome) {
    let reason = truncate_for_log(reason);
    let reason = Some(&*reason).filter(|reason| !reason.is_empty());
    match settlement {
        Settlement::Ack => log!(info, subject, "job succeeded"),
        Settlement::Continue(next) if next.is_move() => log!(info, subject, reason, "job requeued"),
        Settlement::Continue(chain) => log!(info, subject, next_job_id = %chain.next.job_id, "job succeeded"),
        Settlement::Discard | Settlement::Defer { .. } if outcome == JobOutcome::Requeued => {
            log!(info, subject, reason, "job requeued");
        }
        Settlement::Discard => log!(info, subject, reason, "job discarded"),
        Settlement::Retry { delay, .. } => {
            log!(warn, subject, reason, ?delay, "attempt failed, job will be retried");
        }
        Settlement::Defer { next, delay }
            if next.deferrals > 0 && next.deferrals % DEFERRALS_PER_WARNING == 0 =>
        {
            log!(warn, subject, reason, ?delay, deferrals = next.deferrals, "job deferred many times");
        }
        Settlement::Defer { next, delay } => {
            log!(info, subject, reason, ?delay, deferrals = next.deferrals, "job deferred");
        }
        Settlement::DeadLetter { cause, .. } => {
            // An error tracker may get the event without its span.
            let Subject { job_id, job_type, queue, attempt } = subject;
            error!(%job_id, job_type, queue, attempt, %cause, reason, "job given up on: dead letter");
        }
        Settlement::Redeliver { .. } | Settlement::Rejoin { .. } | Settlement::Requeue => {
            log!(info, subject, reason, "job requeued");
        }
    }
}
