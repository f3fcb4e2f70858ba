//! Dead-letters messages that are not valid envelopes, with the body unchanged, so they can't stall a queue.

use std::time::Duration;

use queuey_core::{Body, EnvelopeError, Error};

use super::{
    ack_handle::{AckHandle, SettleFailure},
    services::Successor,
};
use crate::{
    amqp::{acks::AckMethod, message::Message},
    error::format_error_chain,
    message::{Death, ForeignMessage},
};

/// Value of the `x-death-reason` header of a malformed message.
const DEATH_REASON: &str = "malformed envelope";

/// Maximum number of body bytes in an [`Error::Malformed`].
const MAX_REPORTED_BYTES: usize = 64 * 1024;

/// Pause before requeuing a message that can't be dead-lettered. It prevents a tight redelivery loop.
const REQUEUE_DELAY: Duration = Duration::from_secs(5);

/// Dead-letters a malformed message, or rejects it with `DeadLetterMode::Reject`. Returns the error to report to
/// the worker, or `None` if settling failed and the broker redelivers the message.
pub(crate) async fn dead_letter_malformed(
    ack_handle: AckHandle,
    foreign: ForeignMessage,
    why: EnvelopeError,
) -> Option<Error> {
    let services = ack_handle.source().services.clone();
    let queue = ack_handle.source().config.name.clone();
    let detail = format_error_chain(&why);
    let reported = foreign.body.get(..MAX_REPORTED_BYTES).unwrap_or(&foreign.body).to_vec();
    let route = &services.dead_route(&ack_handle.source().config);
    let death =
        Death { queue: &queue, route, cause: "malformed", reason: DEATH_REASON, detail: Some(&detail) };
    let settled = if route.is_rejected {
        ack_handle.settle(AckMethod::Reject).await
    } else {
        match Message::malformed(foreign, &death) {
            Ok(message) => ack_handle.publish_then_ack(Successor::DeadLetter(message)).await,
            Err(error) => Err(SettleFailure::Permanent(error)),
        }
    };
    match settled {
        Ok(()) => Some(Error::Malformed { queue, reason: detail, body: Body(reported) }),
        Err(SettleFailure::Lost(_)) => None,
        Err(SettleFailure::Permanent(error)) => {
            let error = format_error_chain(&error);
            tracing::error!(
                queue,
                error,
                "cannot dead-letter a malformed message; requeuing it after a pause"
            );
            tokio::time::sleep(REQUEUE_DELAY).await;
            // If the nack fails, the delivery is lost and the broker requeues it anyway.
            let _ = ack_handle.settle(AckMethod::NackRequeue).await;
            None
        }
    }
}
