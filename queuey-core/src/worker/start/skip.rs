//! Settles the deliveries whose jobs are skipped.

use std::time::Duration;

use crate::{
    DeadLetterCause, Delivery, SettleError, Settlement,
    error::format_error_chain,
    observe::{JobOutcome, Operation, QuestionOutcome},
    status::TRACKER_LAYER,
    worker::{
        backlog::redelivery::redelivery_count,
        log::log,
        settle::{
            cancel::discard_cancelled,
            context::DeliveryContext,
            judge::Verdict,
            operations::{apply_verdict, requeue},
            reply::report_question,
        },
        start::{
            breaker::{postpone_with_wait, turn_away, waiting_since_ms},
            decide::Skip,
            moved::move_job,
            unhandled::{judge_unhandled, learn_route},
        },
        state::local_pauses::PauseDelay,
    },
};

/// Delay before a job tries again to take the lock of its schedule.
const LOCKED_DELAY: Duration = Duration::from_secs(2);

/// Delay before a job that needs a layer of a store is offered to the workers again.
const NO_LAYER_DELAY: Duration = Duration::from_secs(5);

/// Delay before another try to send a job to its new queue.
const UNMOVED_DELAY: Duration = Duration::from_secs(5);

/// Result of [`settle_skipped`].
pub(crate) enum Skipped {
    /// The delivery was settled with an outcome of its job, or lost.
    Settled,
    /// A copy has replaced the redelivery.
    Republished,
    /// The redelivery was requeued or lost.
    Returned,
    /// The copy can't be published, so the redelivery itself has to run.
    Uncounted(Box<dyn Delivery>),
}

/// Settles a delivery as its reason requires.
pub(crate) async fn settle_skipped(
    context: &mut DeliveryContext<'_>,
    mut delivery: Box<dyn Delivery>,
    skip: Skip,
) -> Skipped {
    let verdict = match skip {
        Skip::NoTracker => {
            let problem = format!("tracked jobs wait for a worker with the layer `{TRACKER_LAYER}`: add it");
            if context.shared.settings.tracker_health.report(problem.clone()) {
                log!(warn, context.job, "{problem}");
            }
            postpone(&*delivery, NO_LAYER_DELAY, "this worker has no tracker")
        }
        Skip::NoKeyRelease => {
            let problem = format!(
                "unique jobs of `{}` wait for a worker that releases their keys: build this worker with `store.worker()`, or add the layer `Once`",
                context.job.job_type
            );
            if context.shared.settings.key_health.report(problem.clone()) {
                log!(warn, context.job, "{problem}");
            }
            postpone(&*delivery, NO_LAYER_DELAY, "this worker can't release its unique key")
        }
        Skip::Cancelled => discard_cancelled(context),
        Skip::TooLate => {
            report_question(context, QuestionOutcome::Expired);
            context.is_too_late = true;
            Verdict::discard("the question can't be answered within its time limit")
        }
        Skip::Expired => {
            log!(warn, context.job, age = ?delivery.envelope().age(), "job expired before it started");
            context.discard_outcome = JobOutcome::Expired;
            Verdict::discard("the job didn't start within its `expires_after`")
        }
        Skip::Unhandled => {
            let learning = Box::pin(learn_route(context.shared, delivery.envelope()));
            tokio::select! {
                biased;
                () = learning => {}
                () = context.shared.shutdown.cancelled() => {}
            }
            judge_unhandled(context, &*delivery)
        }
        Skip::CountRedelivery => return count_redelivery(context, delivery).await,
        Skip::GiveUp { count } => Verdict::dead(
            DeadLetterCause::Redelivered,
            format!("delivered {count} times without being settled"),
        ),
        Skip::Moved => {
            let Some(refused) = move_job(context, delivery).await else { return Skipped::Settled };
            delivery = refused;
            postpone(&*delivery, UNMOVED_DELAY, "its new queue refuses it")
        }
        Skip::OverRate(delay) => postpone(&*delivery, delay, "its rate is used up"),
        Skip::Paused(delay) => postpone(&*delivery, delay, "it arrived while its rate key was paused"),
        Skip::PausedHere(pause) => wait_out(context, &*delivery, pause),
        Skip::Breaker(refusal) => turn_away(&*delivery, refusal),
        Skip::Overlap => {
            log!(warn, context.job, "run skipped, because an earlier run of its schedule is still running");
            Verdict::discard("an earlier run of its schedule is still running")
        }
        Skip::SilentLock => {
            log!(
                warn,
                context.job,
                "run skipped, because its schedule's lock is taken, and the holder doesn't reply"
            );
            Verdict::discard("its schedule's lock is taken, and the holder doesn't reply")
        }
        Skip::Replaced => {
            let error =
                delivery.envelope().attempt_errors().pop().map(|error| error.message).unwrap_or_default();
            Verdict::dead(
                DeadLetterCause::Exhausted,
                format!("a newer run of its schedule has replaced its retry: {error}"),
            )
        }
        Skip::Locked => postpone(&*delivery, LOCKED_DELAY, "it waits for the lock of its schedule"),
    };
    apply_verdict(context, delivery, verdict).await;
    Skipped::Settled
}

fn wait_out(context: &DeliveryContext<'_>, delivery: &dyn Delivery, pause: PauseDelay) -> Verdict {
    let reason = if pause.is_of_key {
        "it arrived while its key was paused"
    } else {
        context.state.local_pauses.note_wait(context.job.job_type, waiting_since_ms(delivery));
        "it arrived while its type was paused"
    };
    postpone_with_wait(delivery, pause.delay, reason, pause.is_of_key)
}

fn postpone(delivery: &dyn Delivery, delay: Duration, reason: &str) -> Verdict {
    Verdict::postpone(delivery.envelope(), redelivery_count(delivery), delay, reason)
}

/// Republishes a redelivered job with a higher redelivery count.
async fn count_redelivery(context: &DeliveryContext<'_>, delivery: Box<dyn Delivery>) -> Skipped {
    let next = delivery.envelope().redelivered();
    let settling = context.begin_settling(&*delivery, JobOutcome::Redelivered, Some(Operation::Redeliver));
    let result = delivery.settle(Settlement::Redeliver { next }).await;
    settling.finish(&result);
    let Err(SettleError { error, delivery }) = result else { return Skipped::Republished };
    let error = format_error_chain(&error);
    let Some(delivery) = delivery else {
        log!(warn, context.job, error, "redelivery lost before it started");
        return Skipped::Returned;
    };
    if context.shared.shutdown.is_cancelled() {
        requeue(context, delivery, JobOutcome::Requeued).await;
        return Skipped::Returned;
    }
    log!(warn, context.job, error, "cannot republish the job to count its redelivery; running it anyway");
    Skipped::Uncounted(delivery)
}
