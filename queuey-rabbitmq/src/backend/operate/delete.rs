//! Deletes a queue if it is empty and has no consumers.
//!
//! The broker can't check these conditions for a quorum queue, so this module checks them first. A message
//! that reaches a quorum queue between the check and the delete is lost.

use std::sync::Arc;

use lapin::{
    options::{ExchangeDeleteOptions, QueueDeleteOptions},
    types::ShortString,
};
use queuey_core::{Error, Result};
use queuey_syntax::auxiliary::Auxiliary;

use crate::{
    amqp::connection::{Dialler, LiveConnection},
    browse::{confirmed_level, operator_error},
    error::{NOT_IMPLEMENTED, PRECONDITION_FAILED, Refusal},
    topology::{is_delay_level, unbound_shards_exchange_name},
};

/// Deletes an empty, unused queue, and its exchange if it is a delay level. A missing queue is `Ok`.
///
/// Each attempt opens its own connection, because the broker closes the connection on a delete of a quorum
/// queue with `if_empty` or `if_unused`.
pub(super) async fn delete(dialler: &Dialler, queue: ShortString) -> Result<()> {
    let mut options = QueueDeleteOptions { if_empty: true, if_unused: true, nowait: false };
    loop {
        let live = dialler.dial().await?;
        let is_free = match confirmed_level(&live, &queue).await {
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
            // This is a quorum queue: check it again, then delete it unconditionally.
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

/// Makes one attempt to delete a queue, and its exchange if the queue is a delay level.
async fn try_delete(
    live: &Arc<LiveConnection>,
    queue: &ShortString,
    options: QueueDeleteOptions,
) -> Result<(), lapin::Error> {
    let channel = live.channel().await?;
    channel.queue_delete(queue.clone(), options).await?;
    // Only delay levels have an exchange that belongs to queuey.
    let is_keyed_level = Auxiliary::KeyedLevel.owner(queue.as_str()).is_some();
    if is_keyed_level || is_delay_level(queue.as_str()) {
        channel.exchange_delete(queue.clone(), ExchangeDeleteOptions::default()).await?;
    }
    if is_keyed_level && let Ok(unbound) = ShortString::try_new(unbound_shards_exchange_name(queue.as_str()))
    {
        channel.exchange_delete(unbound, ExchangeDeleteOptions::default()).await?;
    }
    channel.close().await;
    Ok(())
}
