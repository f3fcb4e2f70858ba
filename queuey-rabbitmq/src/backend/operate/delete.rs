//! Deleting a queue that nobody needs, and none with jobs on it. What comes to a quorum queue between the look and the end is lost, for
//! the broker does not look itself there.

use std::sync::Arc;

use lapin::{
    options::{ExchangeDeleteOptions, QueueDeleteOptions},
    types::ShortString,
};
use queuey_core::{Error, Result};

use crate::{
    amqp::connection::{Dialler, LiveConnection},
    browse::{level, operator_error},
    error::{NOT_IMPLEMENTED, PRECONDITION_FAILED, Refusal},
    topology::is_delay_level,
};

/// Deletes a queue, and the exchange of its name where it is a delay level, on connections of its own: the broker closes that of
/// whoever asks to delete a quorum queue only if it is empty or unused.
pub(super) async fn delete(dialler: &Dialler, queue: ShortString) -> Result<()> {
    let mut options = QueueDeleteOptions { if_empty: true, if_unused: true, nowait: false };
    loop {
        let live = LiveConnection::new(dialler.dial().await?);
        let is_free = match level(&live, &queue).await {
            Ok(level) => Ok(level.ready == 0 && level.consumers == 0),
            Err(Error::NoQueue(_)) => Ok(true),
            Err(error) => Err(error),
        };
        let deleted = if let Ok(true) = is_free { try_delete(&live, &queue, options).await } else { Ok(()) };
        live.close().await;
        if !is_free? {
            return Err(Error::InUse { queue: queue.to_string() });
        }
        let Err(error) = deleted else { return Ok(()) };
        match Refusal::of(&error) {
            // So it is a quorum queue, and was looked at a moment ago.
            Some(Refusal { code: NOT_IMPLEMENTED, .. }) if options.if_empty => {
                options = QueueDeleteOptions { if_empty: false, if_unused: false, nowait: false };
            }
            Some(Refusal { code: PRECONDITION_FAILED, .. }) => {
                return Err(Error::InUse { queue: queue.to_string() });
            }
            _ => return Err(operator_error(&error, &queue)),
        }
    }
}

async fn try_delete(
    live: &Arc<LiveConnection>,
    queue: &ShortString,
    options: QueueDeleteOptions,
) -> Result<(), lapin::Error> {
    let channel = live.channel().await?;
    channel.queue_delete(queue.clone(), options).await?;
    // Any other exchange of its name is somebody else's.
    if is_delay_level(queue.as_str()) {
        channel.exchange_delete(queue.clone(), ExchangeDeleteOptions::default()).await?;
    }
    channel.close().await;
    Ok(())
}
