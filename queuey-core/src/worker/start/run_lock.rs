//! The lock that keeps the runs of a schedule apart.

use std::time::Duration;

use futures_util::FutureExt;
use tokio::time::sleep;
use tracing::warn;

use crate::{
    BoxFuture, Envelope, Error, JobContext, JobError, JobResult, RetryPolicy,
    backend::Lock,
    clock,
    error::format_error_chain,
    worker::{
        delivery::Execution,
        handlers::registry::DecodedJob,
        log::log,
        schedules::silent_locks::{MAX_SILENCE, describe_silence},
        settle::started::may_have_started,
        shared::WorkerShared,
        start::decide::Skip,
        subscription::Topic,
    },
};

/// Time in which a handler may stop by itself after the loss of its lock.
const LOST_LOCK_GRACE: Duration = Duration::from_secs(1);

/// Time without another try after which health stops reporting a silent lock. Another worker may have taken it.
const SILENCE_REPORT_TIME: Duration = Duration::from_secs(10);

/// Takes the lock `name` for a job, or returns the reason to skip the job.
pub(crate) fn take_run_lock<'a>(
    shared: &'a WorkerShared,
    job: &Execution,
    name: String,
) -> BoxFuture<'a, Result<Lock, Skip>> {
    if failed_at(job.delivery.envelope())
        .is_some_and(|at| shared.schedules.has_newer_run(job.queue, &name, at))
    {
        return Box::pin(async { Err(Skip::Replaced) });
    }
    Box::pin(try_lock(shared, job.queue, name, may_have_started(&*job.delivery)))
}

/// Returns the end of a retry's previous attempt. `None` for a first attempt, and for a job that an operator has
/// replayed.
fn failed_at(job: &Envelope) -> Option<u64> {
    if job.attempt <= 1 || job.replays > 0 {
        return None;
    }
    job.attempt_errors().pop().map(|error| error.at_ms)
}

/// Tries to take a lock once. A job waits for a lock that is taken if it `has_begun`, or if the holder may have failed.
async fn try_lock(shared: &WorkerShared, index: usize, name: String, has_begun: bool) -> Result<Lock, Skip> {
    let queue = shared.settings.queues[index].name;
    let owner = shared.settings.queues[index].schedule_owner();
    let locking = async {
        let backend = shared.backend().ok_or(Error::ShutDown)?;
        let lock = backend.try_lock(owner, &name).await?;
        let is_silent = lock.is_none() && !has_begun && !backend.is_lock_held(owner, &name).await;
        Ok::<_, Error>((lock, is_silent))
    };
    let locked = tokio::select! {
        biased;
        () = shared.shutdown.cancelled() => return Err(Skip::Locked),
        locked = locking => locked,
    };
    match locked {
        Ok((None, _)) if has_begun => Err(Skip::Locked),
        Ok((None, true)) => Err(on_silence(shared, index, &name)),
        Ok((lock, _)) => {
            shared.health.silent_locks.on_reply(queue, &name);
            shared.outages.end(Topic::Stall, (queue, &name));
            lock.ok_or(Skip::Overlap)
        }
        Err(error) => {
            let error = format_error_chain(&error);
            warn!(queue, schedule = name, error, "cannot take the lock of a schedule; its run waits");
            Err(Skip::Locked)
        }
    }
}

/// Reports a lock whose holder hasn't replied, and decides if the run still waits for it.
fn on_silence(shared: &WorkerShared, index: usize, lock: &str) -> Skip {
    let queue = shared.settings.queues[index].name;
    let is_overdue = shared.health.silent_locks.on_silence(queue, lock) >= MAX_SILENCE;
    let mut lifetime = SILENCE_REPORT_TIME;
    if is_overdue {
        // No job tries the lock again before the next run.
        let now_ms = clock::now_ms();
        let next_ms = shared.schedules.next_run(index, lock, now_ms).unwrap_or(now_ms);
        lifetime += Duration::from_millis(next_ms.saturating_sub(now_ms));
    }
    let vhost = shared.backend().and_then(|backend| backend.virtual_host());
    let owner = shared.settings.queues[index].schedule_owner();
    let problem = describe_silence(owner, lock, vhost.as_deref(), is_overdue);
    if shared.outages.note(Topic::Stall, (queue, lock), problem.clone(), lifetime) {
        warn!(queue, "{problem}");
    }
    if is_overdue { Skip::SilentLock } else { Skip::Locked }
}

/// A job whose handler ends soon after its lock is lost, because another worker may then start a run.
pub(crate) struct LockedJob {
    pub(crate) job: Box<dyn DecodedJob>,
    pub(crate) lost: BoxFuture<'static, ()>,
}

impl DecodedJob for LockedJob {
    fn retry_policy(&self) -> Option<RetryPolicy> {
        self.job.retry_policy()
    }

    fn run(self: Box<Self>, ctx: JobContext) -> BoxFuture<'static, JobResult> {
        let LockedJob { job, mut lost } = *self;
        let subject = ctx.subject();
        Box::pin(async move {
            if (&mut lost).now_or_never().is_none() {
                tokio::select! {
                    biased;
                    () = lost.then(|()| sleep(LOST_LOCK_GRACE)) => {}
                    result = job.run(ctx) => return result,
                }
            }
            log!(warn, subject, "run ended, because the lock of its schedule is lost");
            Err(JobError::requeue())
        })
    }
}
