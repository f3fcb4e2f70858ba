//! The interface between the runtime and a *store*, which keeps jobs and their marks in the application's database.
//!
//! Only `queuey-sqlx` uses this module. It keeps two rules:
//!
//! - **One identity.** Ids are derived or chosen, so they collide. A row belongs to a job only if the scope, the queue
//!   set, the job type and the id agree. [`application`] returns the first two, and [`SetIdentity`] compares queues.
//! - **One way to end without a run.** A layer returns [`cancelled`]. Such a job leaves no mark, and frees its unique
//!   key. So does a job whose [`expires_after`] has passed.
//!
//! All stored times come from the database. Only the times inside an envelope come from [`now_ms`]. A database inside
//! the process follows [`paused_now_ms`], so that tests on tokio's paused clock work.

use std::{future::pending, panic::resume_unwind, time::Duration};

use serde_json::value::{RawValue, to_raw_value};
use tokio::sync::mpsc::error::SendError;

use crate::{
    EnqueueOptions, Envelope, Job, JobContext, JobError, JobErrorKind, Next, Signalled,
    envelope::find_change, handler::context::RunOutput,
};
pub use crate::{
    clock::{now_ms, paused_now_ms},
    envelope::{
        attempt_errors::push_error,
        import::imported_at_ms,
        key_limit::KeyLimit,
        signals::SignalWait,
        tags::{Cancellation, add_tag, key_of_tag, remove_tags},
        tracked::mark_tracked,
    },
    handler::{
        effect_calls::{EffectCalls, MarkPlace},
        extract::{HandlerArg, Source, States},
        job_error::{CancelledWith, cancelled, held, leave_to_other_worker, postponed, requeue_after},
        layer::{StoreLayer, StorePool},
        required_layers::LayerRequirement,
        tracking::{ProblemReporter, Tracking},
    },
    job::{
        is_name_of,
        payload::read_payload,
        queues_of,
        signals::{SignalsOf, UnreadSignal, read_signal},
        uniqueness::{NotUnique, UNIQUE_METADATA, UNTIL_STARTED_METADATA, unique_key},
    },
    monitoring::health::{CheckReporter, HealthCheck},
    outbox::{
        OutboxRow, OutboxTables,
        queue_parts::{ManagementApi, QueueOwner, QueueParts, with_parts},
        row::{readdress, sql_millis},
    },
    producer::Hooks,
    queue::{application::Application, identity::SetIdentity},
    status::{GROUP_KEY, Track, follow_up_column, follow_up_id, group_of},
    stop_signals::watch_early_signals,
    worker::after_drain,
};

/// Metadata entry with the scope of a job's outbox. A worker may know no scope.
pub const SCOPE_METADATA: &str = "queuey.scope";

/// Returns the state of a tracked job's delivery, or `None` for another job and in a unit test.
pub fn tracking(ctx: &JobContext) -> Option<&Tracking> {
    ctx.tracking.as_deref()
}

/// Returns the program whose worker runs a job, or `None` in a worker without layers and in a unit test.
pub fn application(ctx: &JobContext) -> Option<&Application> {
    ctx.application.as_deref()
}

/// Returns the former names of a running job's type.
pub fn aliases(ctx: &JobContext) -> &'static [&'static str] {
    ctx.aliases
}

/// Calls `access` with the calls for the mark of the run's effect. Returns `None` after the run, and in a unit test.
pub fn effect_calls<T>(ctx: &JobContext, access: impl FnOnce(&mut EffectCalls) -> T) -> Option<T> {
    ctx.access_effect_calls(access)
}

/// Ends the run of a job with signals: the worker drops the handler, and the layers get `error` as its result. The call never
/// returns to a running handler. Any other caller, such as a layer, gets the error back.
pub async fn end_run(ctx: &JobContext, error: JobError) -> JobError {
    let Some(endings) = tracking(ctx).and_then(|tracking| tracking.endings.get()) else { return error };
    if let Err(SendError(error)) = endings.send(error) {
        return error;
    }
    endings.closed().await;
    // Only a task or a thread that the handler has spawned gets here. It would otherwise stay in memory for ever.
    if cfg!(panic = "unwind") {
        resume_unwind(Box::new("the run of the job has ended"));
    }
    pending().await
}

/// Serializes a signal.
///
/// # Errors
///
/// Fails if the value would arrive as another, or not at all.
pub fn write_signal<J: Signalled>(signal: &J::Signal) -> serde_json::Result<String> {
    let json = to_raw_value(signal)?;
    serde_json::from_str::<J::Signal>(json.get())?;
    match find_change(signal, &json) {
        Some(why) => Err(serde::ser::Error::custom(why)),
        None => Ok(json.get().to_owned()),
    }
}

/// Returns `true` if the layer that got `next` is the first of its worker.
pub fn is_outermost(next: &Next) -> bool {
    next.index == 1
}

/// Lets the next job start while a layer records that this job has finished. Call it only in the
/// [outermost](is_outermost) layer, because the work of other layers belongs to the slot.
pub fn free_slot(ctx: &JobContext) {
    ctx.free_slot();
}

/// Calls `read` with the message of a running job, and returns `None` after the run. `read` must not use `ctx`.
pub fn read_envelope<T>(ctx: &JobContext, read: impl FnOnce(&Envelope) -> T) -> Option<T> {
    ctx.access_output(|job, _| read(job))
}

/// Returns `true` if a producer waits for the job's answer.
pub fn has_asker(job: &Envelope) -> bool {
    job.asker().is_some()
}

/// Returns the next job of the chain if the running job has changed it.
pub fn changed_next_job(ctx: &JobContext) -> Option<Envelope> {
    ctx.access_output(|_, output| match output.as_deref()? {
        RunOutput::NextJob(next) => Some(next.clone()),
        RunOutput::Answer(_) => None,
    })?
}

/// Gives the duplicate of a succeeded job the answer or the [`changed_next_job`] of that success. The layer then
/// returns `Ok` without running the handler.
pub fn repeat_success(ctx: &JobContext, answer: Option<Box<RawValue>>, changed: Option<Envelope>) {
    let next = ctx.access_output(|job, _| job.rest_of_chain().ok()?.into_iter().next()).flatten();
    match (next.zip(changed).filter(|(next, changed)| next.job_type == changed.job_type), answer) {
        (Some((mut next, changed)), _) => {
            next.replace_job(changed);
            ctx.set_output(RunOutput::NextJob(next));
        }
        (None, Some(answer)) => ctx.set_output(RunOutput::Answer(Ok(answer))),
        (None, None) => {}
    }
}

/// Returns the time from its due time after which an unstarted job of type `J` expires, if it does.
pub fn expires_after<J: Job>(job: &Envelope) -> Option<Duration> {
    job.expires_after(J::expires_after())
}

/// Keeps the stored copy of a [redelivery](Tracking::is_redelivery) from expiring, because the job may be half done.
pub fn mark_started(job: &mut Envelope) {
    job.mark_started();
}

/// Returns `true` if the options have a due time, and not a delay.
pub fn has_fixed_time(options: &EnqueueOptions) -> bool {
    options.has_fixed_time()
}

/// Returns `true` if the options choose the job's id.
pub fn has_own_id(options: &EnqueueOptions) -> bool {
    options.has_own_id()
}

/// Returns the priority by which a job waits for a place. A deferral doesn't raise it.
pub fn held_priority(job: &Envelope) -> u8 {
    job.priority.min(job.own_priority())
}

/// Returns the lock of a run whose schedule has `overlap = false`, unless the run may have started.
pub fn lock_of_unstarted_run(job: &Envelope) -> Option<String> {
    let may_have_started = job.has_started() || job.redeliveries > 0;
    if may_have_started { None } else { job.run_lock() }
}

/// Shortens the retry or the deferral of an error to a millisecond, for tests.
pub fn shorten_delay(error: JobError) -> JobError {
    /// Not zero, because a deferral of zero waits one second.
    const SHORT_DELAY: Duration = Duration::from_millis(1);

    match error.kind() {
        JobErrorKind::Retryable | JobErrorKind::RetryAfter(_) => {
            JobError::retry_after(SHORT_DELAY, error.reason())
        }
        JobErrorKind::Deferred(_) => JobError::deferred_msg(SHORT_DELAY, error.reason()),
        _ => error,
    }
}
