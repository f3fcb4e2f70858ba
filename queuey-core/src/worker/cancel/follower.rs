//! Declares the cancel log, and keeps a worker subscribed to it.

use std::{sync::Arc, time::Duration};

use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};
use tracing::warn;

use super::{state::Cancellations, subscription::Subscription};
use crate::{
    Backend, Error, Result,
    cancel::{CancelStreams, cancel_stream_names},
    error::format_error_chain,
    observe::{Observation, Observers},
    signal::Signal,
    worker::subscription::{Outages, Resubscribe, Topic},
};

/// Maximum time that `build()` waits for the declares.
const DECLARE_TIMEOUT: Duration = Duration::from_secs(10);

/// Outage of a log without cancellations after which jobs start again.
const MAX_UNUSED_OUTAGE: Duration = Duration::from_secs(10);

/// Declares the cancel log. Returns `None` if the backend has no such log or refuses it permanently.
pub(crate) async fn prepare_cancellations(
    backend: &dyn Backend,
    control_log: &str,
) -> Option<Arc<Cancellations>> {
    let streams = backend.cancel_streams()?;
    if let Ok(Err(error)) = timeout(DECLARE_TIMEOUT, declare(&*streams, control_log)).await
        && is_permanent(&error)
    {
        let error = format_error_chain(&error);
        warn!(control_log, error, "cannot declare the cancel log; this worker also runs cancelled jobs");
        return None;
    }
    Some(Arc::new(Cancellations::new(control_log.to_owned())))
}

/// Spawns the task that follows the log, and waits for its first read or a shutdown. Dropping the result
/// aborts the task.
pub(crate) async fn spawn_follower(
    backend: &Arc<dyn Backend>,
    known: &Arc<Cancellations>,
    observers: &Observers,
    outages: &Arc<Outages>,
    shutdown: &Signal,
) -> JoinSet<()> {
    let mut task = JoinSet::new();
    let tries = Resubscribe::new(outages, Topic::CancelLog, &cancel_stream_names(&known.control_log)[0]);
    task.spawn(follow(backend.clone(), known.clone(), observers.clone(), tries));
    tokio::select! {
        biased;
        () = known.lease.wait() => {}
        () = shutdown.cancelled() => {}
        // The backend is closed, which the worker finds out when it subscribes to its queues.
        _ = task.join_next() => {}
    }
    task
}

/// Resubscribes after each failure, until the backend is closed or has given up.
async fn follow(
    backend: Arc<dyn Backend>,
    known: Arc<Cancellations>,
    observers: Observers,
    mut tries: Resubscribe,
) {
    let Some(streams) = backend.cancel_streams() else { return };
    let mut lost_at = None;
    while let Some(subscription) =
        tries.next(|| open(&*backend, &*streams, &known, &observers, lost_at)).await
    {
        observers.tell(&Observation::CancelLog { is_readable: true });
        let Err(error) = subscription.follow().await;
        tracing::debug!(control_log = known.control_log, %error, "lost the subscription to the cancel log");
        observers.tell(&Observation::CancelLog { is_readable: false });
        lost_at = Some(Instant::now());
    }
}

/// Subscribes to the log. Returns `None` if the backend is closed or has given up. After a lasting failure,
/// waives the lease on a log without cancellations, because a program that never cancels must not depend on it.
async fn open<'a>(
    backend: &'a dyn Backend,
    streams: &'a dyn CancelStreams,
    known: &'a Cancellations,
    observers: &Observers,
    lost_at: Option<Instant>,
) -> Result<Option<Subscription<'a>>> {
    let opening = async {
        declare(streams, &known.control_log).await?;
        Subscription::open(backend, streams, known).await
    };
    let error = match opening.await {
        Err(Error::ShutDown | Error::GaveUp { .. }) => return Ok(None),
        Err(error) => error,
        Ok(subscription) => return Ok(Some(subscription)),
    };
    let is_lasting = is_permanent(&error) || lost_at.is_some_and(|at| at.elapsed() > MAX_UNUSED_OUTAGE);
    if is_lasting && !known.is_used() && !known.lease.is_held() {
        warn!(
            control_log = known.control_log,
            "jobs start without the cancel log, in which this worker has seen no cancellation"
        );
        known.lease.waive();
    }
    observers.tell(&Observation::CancelLog { is_readable: false });
    Err(error)
}

async fn declare(streams: &dyn CancelStreams, control_log: &str) -> Result<()> {
    // The log comes last, because its existence tells producers that workers follow it.
    let [log, packs] = cancel_stream_names(control_log);
    streams.declare(&packs).await?;
    streams.declare(&log).await
}

fn is_permanent(error: &Error) -> bool {
    matches!(error, Error::AccessRefused { .. } | Error::InvalidQueue { .. } | Error::QueueMismatch { .. })
}
