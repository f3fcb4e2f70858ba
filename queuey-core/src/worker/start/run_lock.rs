//! Takes the lock that keeps the runs of a schedule apart.

use tracing::warn;

use crate::{
    Error,
    backend::Lock,
    error::format_error_chain,
    worker::{shared::WorkerShared, start::decide::Skip},
};

/// Takes the lock `name` of a queue, or returns the reason to skip its job. A job that `has_begun` is never dropped.
pub(crate) async fn take_run_lock(
    shared: &WorkerShared,
    queue: usize,
    name: String,
    has_begun: bool,
) -> Result<Lock, Skip> {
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
