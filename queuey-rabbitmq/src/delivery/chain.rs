//! Encodes the next job of a chain, which is the only successor that may belong to another work queue.

use std::sync::Arc;

use queuey_core::{Error, Result, backend::Continuation};

use super::services::Successor;
use crate::{amqp::message::Message, delay::DelayRequest, options::RabbitMqOptions};

/// Returns the message and the delay with which a producer would publish the next job.
pub(super) fn next_in_chain(continuation: Continuation, options: &RabbitMqOptions) -> Result<Successor> {
    let Continuation { next, delay, is_deferred, queue, .. } = continuation;
    next.check()?;
    let message = Message::job(&next, &next.queue, queue.as_ref().is_none_or(|config| config.durable))?;
    if delay.is_zero() && !is_deferred {
        return Ok(Successor::Immediate(message));
    }
    let config = Arc::new(queue.ok_or(Error::UnknownQueue(next.queue))?);
    let granularity = if is_deferred { options.deferred_granularity } else { options.retry_granularity };
    Ok(Successor::DelayedElsewhere(message, DelayRequest { config, delay, granularity, may_be_longer: true }))
}
