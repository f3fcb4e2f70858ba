//! Takes the lock that keeps the runs of a schedule apart.

use tracing::warn;

use crate::{
    BoxFuture, Envelope, Error,
    backend::Lock,
    error::format_error_chain,
    worker::{
        delivery::Execution, settle::started::may_have_started, shared::WorkerShared, start::decide::Skip,
    },
};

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
    job.attempt_errors().pop().filter(|_| job.attempt > 1 && job.replays == 0).map(|error| error.at_ms)
}

/// Tries to take a lock once. A job that `has_begun` waits for a lock that is taken.
async fn try_lock(shared: &WorkerShared, queue: usize, name: String, has_begun: bool) -> Result<Lock, Skip> {
    let queue = shared.settings.queues[queue].name;
    let locking = async { shared.backend().ok_or(Error::ShutDown)?.try_lock(queue, &name).await };
    let locked = tokio::select! {
        biased;
        () = shared.shutdown.cancelled() => return Err(Skip::Locked),
        locked = locking => locked,
    };
    match locked {
        Ok(Some(lock)) => Ok(lock),
        Ok(None) if has_begun => Err(Skip::Locked),
        Ok(None) => Err(Skip::Overlap),
        Err(error) => {
            let error = format_error_chain(&error);
            warn!(queue, schedule = name, error, "cannot take the lock of a schedule; its run waits");
            Err(Skip::Locked)
        }
    }
}
