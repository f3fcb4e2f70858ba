//! Declares the cancel log, and keeps a worker subscribed to it.

use std::{sync::Arc, time::Duration};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tracing::warn;

use super::{state::Cancellations, subscription::Subscription};
use crate::{
    backend::{Backend, RetryPause},
    cancel::{CancelStreams, cancel_stream_names},
    cancellation::Cancellation,
    error::{Error, Result, format_error_chain},
    observe::{Observation, Observers},
};

/// Maximum time that `build()` waits for the declares.
const DECLARE_TIMEOUT: Duration = Duration::from_secs(10);

const RESUBSCRIBE_DELAY: RetryPause = RetryPause::new(Duration::from_millis(50), Duration::from_secs(2));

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
    known: Option<&Arc<Cancellations>>,
    observers: &Observers,
    shutdown: &Cancellation,
) -> JoinSet<()> {
    let mut task = JoinSet::new();
    if let Some(known) = known {
        task.spawn(follow(backend.clone(), known.clone(), observers.clone()));
        tokio::select! {
            () = known.wait_for_lease() => {}
            () = shutdown.cancelled() => {}
            // The backend is closed, which the worker finds out when it subscribes to its queues.
            _ = task.join_next() => {}
        }
    }
    task
}

/// Resubscribes after each failure, until the backend is closed or has given up.
async fn follow(backend: Arc<dyn Backend>, known: Arc<Cancellations>, observers: Observers) {
    let Some(streams) = backend.cancel_streams() else { return };
    let (control_log, mut delay, mut lost_at) = (known.control_log.as_str(), RESUBSCRIBE_DELAY, None);
    loop {
        let opening = async {
            declare(&*streams, control_log).await?;
            Subscription::open(&*backend, &*streams, &known).await
        };
        match opening.await {
            Ok(subscription) => {
                observers.tell(&Observation::CancelLog { is_readable: true });
                let Err(error) = subscription.follow().await;
                tracing::debug!(control_log, %error, "lost the subscription to the cancel log");
                (delay, lost_at) = (RESUBSCRIBE_DELAY, Some(Instant::now()));
            }
            Err(Error::ShutDown | Error::GaveUp { .. }) => return,
            Err(error) => {
                let is_lasting =
                    is_permanent(&error) || lost_at.is_some_and(|at| at.elapsed() > MAX_UNUSED_OUTAGE);
                // A program that has never cancelled a job must not depend on the log.
                let jobs_wait = known.is_used() || !is_lasting;
                if !jobs_wait {
                    known.waive_lease();
                }
                let error = format_error_chain(&error);
                warn!(control_log, error, jobs_wait, "cannot subscribe to the cancel log; retrying");
            }
        }
        observers.tell(&Observation::CancelLog { is_readable: false });
        sleep(delay.next_pause()).await;
    }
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
