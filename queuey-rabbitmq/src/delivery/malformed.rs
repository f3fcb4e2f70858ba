//! Messages that are no job: put aside byte for byte, with the reason, so that none of them stalls a consumer.

use std::time::Duration;

use lapin::message::Delivery as Received;
use queuey_core::{Body, EnvelopeError, Error};

use super::{
    ack_handle::{AckHandle, SettleFailure},
    services::Successor,
};
use crate::{
    amqp::{acks::AckMethod, message::Message},
    error::format_error_chain,
    message::{Death, ForeignMessage},
    options::DeadLetters,
};

/// What a dead letter gives as the reason.
const DEATH_REASON: &str = "malformed envelope";

/// The most bytes of the message that its report carries.
const MAX_REPORTED_BYTES: usize = 64 * 1024;

/// How long a message is kept that can't be put aside, so that it does not go round without a pause.
const REQUEUE_DELAY: Duration = Duration::from_secs(5);

/// Puts a message aside. Gives what is to be reported, or nothing where the broker hands the message out again.
pub(crate) async fn dead_letter_malformed(
    ack_handle: AckHandle,
    received: Received,
    why: EnvelopeError,
) -> Option<Error> {
    let services = ack_handle.source().services.clone();
    let queue = ack_handle.source().config.name.clone();
    let detail = format_error_chain(&why);
    let reported = received.data.get(..MAX_REPORTED_BYTES).unwrap_or(&received.data).to_vec();
    let settled = if services.context.options.dead_letters == DeadLetters::Reject {
        ack_handle.settle(AckMethod::Reject).await
    } else {
        let dead_queue = &services.dead_queue(&queue);
        let death = Death {
            queue: &queue,
            dead_queue,
            cause: "malformed",
            reason: DEATH_REASON,
            detail: Some(&detail),
        };
        let foreign = ForeignMessage { properties: received.properties, body: received.data };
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
                "a message that is no job can't be put aside: handed back in a while"
            );
            tokio::time::sleep(REQUEUE_DELAY).await;
            // Where even that fails, the broker has it already.
            let _ = ack_handle.settle(AckMethod::NackRequeue).await;
            None
        }
    }
}
