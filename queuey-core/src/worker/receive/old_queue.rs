//! Consumes an old queue that a new queue replaces, for as long as the old queue exists.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::{
    backend::{Backend, DeliveryStream, RetryPause},
    error::{Error, Result, format_error_chain},
    worker::shared::WorkerShared,
};

/// Pauses before subscribing to the old queue again. Retries never stop, because an outdated program may
/// recreate the queue at any time.
const RETRY_PAUSE: RetryPause = RetryPause::new(Duration::from_secs(1), Duration::from_secs(30));

/// Returns the deliveries of the old queue that `queue` [drains](crate::QueueConfig::drains), or `None` if it
/// drains no queue. The stream lasts until `stop` fires, even if the old queue is deleted.
pub(super) fn consume_old_queue(
    backend: Arc<dyn Backend>,
    shared: Arc<WorkerShared>,
    queue: usize,
    stop: CancellationToken,
) -> Option<DeliveryStream> {
    let old: Arc<str> = shared.settings.queues[queue].config.drains.as_deref()?.into();
    let subscriptions = stream::unfold((Duration::ZERO, RETRY_PAUSE), move |(delay, mut pause)| {
        let (backend, shared, old, stop) = (backend.clone(), shared.clone(), old.clone(), stop.clone());
        async move {
            stop.run_until_cancelled(tokio::time::sleep(delay)).await?;
            let config = &shared.settings.queues[queue].config;
            Some(match backend.consume_old(config, &old, Box::pin(stop.cancelled_owned())).await {
                Ok(deliveries) => {
                    info!(queue = config.name, %old, "draining the old queue");
                    pause = RETRY_PAUSE;
                    (deliveries, (pause.next_pause(), pause))
                }
                Err(error) => {
                    if !matches!(error, Error::NoQueue(_)) {
                        let error = format_error_chain(&error);
                        warn!(queue = config.name, %old, error, "cannot subscribe to the old queue; retrying");
                    }
                    (stream::empty().boxed() as DeliveryStream, (pause.next_pause(), pause))
                }
            })
        }
    });
    // Filter out consumer errors: they would stop the worker, and the stream resubscribes anyway.
    let is_message =
        |item: &Result<_>| std::future::ready(matches!(item, Ok(_) | Err(Error::Malformed { .. })));
    Some(subscriptions.flatten().filter(is_message).boxed())
}
