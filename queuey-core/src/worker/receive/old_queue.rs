//! The jobs of the queue that another one takes the place of, while it is there.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::{
    backend::{Backend, DeliveryStream},
    error::{Error, Result, format_error_chain},
    worker::settings::Settings,
};

/// How long until it is looked for again after it was consumed; twice as long each time in vain, up to the longest. A program that was
/// forgotten may make it again at any time.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

/// What comes from the queue that one of the plan [drains](crate::QueueConfig::drains), until `stop` fires. That the old queue is gone
/// is what everybody waits for, and no end.
pub(super) fn consume_old_queue(
    backend: Arc<dyn Backend>,
    settings: Arc<Settings>,
    queue: usize,
    stop: CancellationToken,
) -> Option<DeliveryStream> {
    let old: Arc<str> = settings.queues[queue].config.drains.as_deref()?.into();
    let subscriptions = stream::unfold(None, move |delay: Option<Duration>| {
        let (backend, settings, old, stop) = (backend.clone(), settings.clone(), old.clone(), stop.clone());
        async move {
            stop.run_until_cancelled(tokio::time::sleep(delay.unwrap_or_default())).await?;
            let config = &settings.queues[queue].config;
            Some(match backend.consume_old(config, &old, Box::pin(stop.cancelled_owned())).await {
                Ok(deliveries) => {
                    info!(queue = config.name, %old, "the old queue is worked off");
                    (deliveries, Some(MIN_RETRY_DELAY))
                }
                Err(error) => {
                    if !matches!(error, Error::NoQueue(_)) {
                        let error = format_error_chain(&error);
                        warn!(queue = config.name, %old, error, "the old queue can't be worked off now: tried again");
                    }
                    let next = delay.map_or(MIN_RETRY_DELAY, |delay| (delay * 2).min(MAX_RETRY_DELAY));
                    (stream::empty().boxed() as DeliveryStream, Some(next))
                }
            })
        }
    });
    // An error that ends the subscription ends no worker: it is begun again.
    let is_message =
        |item: &Result<_>| std::future::ready(matches!(item, Ok(_) | Err(Error::Malformed { .. })));
    Some(subscriptions.flatten().filter(is_message).boxed())
}
