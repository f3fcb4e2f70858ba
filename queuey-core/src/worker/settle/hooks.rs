//! Calls the hooks of the layers and of the application before a settlement.

use std::{panic::AssertUnwindSafe, sync::atomic::Ordering::Relaxed, time::Duration};

use futures_util::FutureExt;
use tracing::error;

use crate::{
    BoxFuture, DeadLetter, Envelope, JobContext, Malformed, Settlement, Settling,
    error::{format_error_chain, truncate_for_log},
    handler::context::CancelSignals,
    observe::{JobOutcome, Observation},
    worker::{log::log, panic::panic_message, settle::context::DeliveryContext, shared::WorkerShared},
};

/// Time limit of a hook.
const HOOK_TIMEOUT: Duration = Duration::from_secs(30);

/// Pause before another call of a failed `before_settle`.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Reason why the layers prevent a settlement.
#[derive(Clone, Copy)]
pub(super) enum Refusal {
    /// The delivery was lost while a layer failed.
    Lost,
    /// The tracker has refused a final outcome, because a newer run has started.
    Superseded,
}

/// Calls all hooks for an outcome.
pub(super) async fn call_hooks(
    context: &DeliveryContext<'_>,
    settling: &Settling<'_>,
    lost: BoxFuture<'static, ()>,
) -> Result<(), Refusal> {
    call_before_settle(context, settling, lost).await?;
    if let Settlement::DeadLetter { cause, reason } = settling.settlement {
        let envelope = settling.job.clone();
        let max_attempts = context.max_attempts;
        let dead = DeadLetter { envelope, cause: *cause, reason: reason.clone(), max_attempts };
        Box::pin(call_dead_letter_hook(context, dead)).await;
    } else if matches!(settling.outcome, JobOutcome::Cancelled | JobOutcome::Expired) {
        Box::pin(call_cancel_hooks(context, settling.job)).await;
        if settling.outcome == JobOutcome::Cancelled {
            tell_stores_of_cancel(context, settling.job);
        }
    }
    Ok(())
}

/// Calls each layer until it succeeds.
async fn call_before_settle(
    context: &DeliveryContext<'_>,
    settling: &Settling<'_>,
    mut lost: BoxFuture<'static, ()>,
) -> Result<(), Refusal> {
    let shared = context.shared;
    let health = &context.shared.settings.tracker_health;
    let mut waiting = None;
    for layer in shared.settings.layers.iter() {
        loop {
            let error = match run_limited(|| layer.settle(settling)).await {
                Ok(Ok(())) => break,
                Ok(Err(error)) => format_error_chain(&*error),
                Err(trouble) => format!("a layer's `before_settle` {trouble}"),
            };
            if health.report(format!("jobs wait until their outcome is recorded: {error}")) {
                log!(warn, context.job, error, "cannot record the job's outcome; its settlement waits");
            }
            waiting = Some(health.waiting.clone());
            tokio::select! {
                biased;
                () = &mut lost => return Err(Refusal::Lost),
                () = shared.shutdown.cancelled(), if !settling.outcome.is_final() => break,
                () = tokio::time::sleep(RETRY_PAUSE) => {}
            }
        }
        if settling.tracking.is_some_and(|tracking| tracking.is_superseded.swap(false, Relaxed)) {
            return Err(Refusal::Superseded);
        }
    }
    if waiting.take().is_some() || (settling.tracking.is_some() && settling.outcome.is_final()) {
        health.clear();
    }
    Ok(())
}

async fn call_cancel_hooks(context: &DeliveryContext<'_>, job: &Envelope) {
    for layer in context.shared.settings.layers.iter() {
        if let Some(trouble) = run_hook(|| layer.cancel(job)).await {
            log!(error, context.job, "a layer's `before_cancel` {trouble}; continuing without it");
        }
    }
}

/// Does nothing for a job that has had no run, or has no handler here.
fn tell_stores_of_cancel(context: &DeliveryContext<'_>, job: &Envelope) {
    let settings = &context.shared.settings;
    let may_have_run = context.has_run || job.has_started() || job.redeliveries > 0 || job.replays > 0;
    if may_have_run && let Some(handler) = settings.registry.find(&job.job_type) {
        let queue = context.queue.name;
        let signals = CancelSignals::default();
        let mut ctx = JobContext::from_envelope(job, handler.job, queue, context.max_attempts, signals);
        ctx.aliases = handler.aliases;
        ctx.payload = Some(job.payload.get().into());
        ctx.application = Some(settings.application.clone());
        for store in settings.layers.iter().filter_map(|layer| layer.store()) {
            store.before_cancel_of_started(&ctx);
        }
    }
}

async fn call_dead_letter_hook(context: &DeliveryContext<'_>, dead: DeadLetter) {
    for layer in context.shared.settings.layers.iter() {
        if let Some(trouble) = run_hook(|| layer.dead_letter(&dead)).await {
            context.observers.tell(&Observation::HookFailed { queue: context.queue.name });
            log!(error, context.job, "a layer's `before_dead_letter` {trouble}; continuing without it");
        }
    }
    if let Some(hook) = &context.shared.settings.dead_letter_hook
        && let Some(trouble) = run_hook(|| hook.dead_letter(dead)).await
    {
        context.observers.tell(&Observation::HookFailed { queue: context.queue.name });
        log!(error, context.job, "dead-letter hook {trouble}; continuing without it");
    }
}

/// Logs a malformed message, and [announces](announce_malformed) it.
pub(crate) async fn report_malformed(shared: &WorkerShared, queue: usize, malformed: Malformed) {
    // The reason may quote the message body, so only the hook and the dead letter get it.
    let name = shared.settings.queues[queue].name;
    let bytes = malformed.body.len();
    error!(queue = name, bytes, "malformed message dead-lettered; the dead letter has the reason");
    announce_malformed(shared, queue, malformed).await;
}

/// Counts a malformed message, and passes it to the dead-letter hook.
pub(crate) async fn announce_malformed(shared: &WorkerShared, queue: usize, malformed: Malformed) {
    let state = &shared.states[queue];
    let queue = &shared.settings.queues[queue];
    let event = Observation::Malformed { queue: queue.name };
    state.counters.observe(&event);
    queue.notify(&event);
    if let Some(hook) = &shared.settings.dead_letter_hook
        && let Some(trouble) = run_hook(|| hook.malformed(malformed)).await
    {
        queue.observers.tell(&Observation::HookFailed { queue: queue.name });
        error!(queue = queue.name, "dead-letter hook {trouble}; continuing without it");
    }
}

/// Runs a hook. Returns a description of its panic or timeout, or `None` if it completed.
async fn run_hook<'a>(start: impl FnOnce() -> BoxFuture<'a, ()>) -> Option<String> {
    run_limited(start).await.err()
}

async fn run_limited<'a, T>(start: impl FnOnce() -> BoxFuture<'a, T>) -> Result<T, String> {
    let run = AssertUnwindSafe(async move { tokio::time::timeout(HOOK_TIMEOUT, start()).await });
    match run.catch_unwind().await {
        Ok(Ok(output)) => Ok(output),
        Ok(Err(_)) => Err("took longer than 30 s".to_owned()),
        Err(panic) => Err(format!("panicked ({})", truncate_for_log(&panic_message(panic)))),
    }
}
