//! What those are told, or owed, that were under way when their channel died. Pure.

use queuey_core::Error;

use super::{channel_scheduler::Isolation, request::PublishRequest, window::UnconfirmedPublishes};
use crate::error::{ACCESS_REFUSED, Refusal, describe, failure};

/// The reply code of a broker that ends connections for reasons of its own.
const CONNECTION_FORCED: u16 = 320;

/// How often a connection may break while a message is alone on it, before that is taken for the cause.
const MAX_CONNECTION_LOSSES: u32 = 3;

/// What a channel died of, as far as that matters to all who publish.
pub(super) struct Attribution {
    /// What is to be written again.
    pub(super) to_republish: Vec<PublishRequest>,
    /// What the broker said, where it lets nobody write.
    pub(super) forbidden: Option<Refusal>,
}

/// Tells the message that a channel died of, where that is certain, and marks those that may be the cause. `alone` says
/// whether nothing else was under way on the whole connection that it could have broken of.
pub(super) fn attribute_failure(left: UnconfirmedPublishes, alone: bool) -> Attribution {
    let UnconfirmedPublishes { in_doubt: mut to_republish, error, was_alone_on_channel } = left;
    let refusal = error.as_ref().and_then(Refusal::of).filter(|refusal| refusal.code != CONNECTION_FORCED);
    let (Some(error), Some(refusal)) = (error, refusal) else {
        return Attribution { to_republish, forbidden: None };
    };
    let of_channel = error.is_amqp_soft_error();
    // The exchange of a level: nothing is wrong with what goes elsewhere.
    let is_named = |request: &PublishRequest| {
        let exchange = &request.message.exchange;
        !exchange.as_str().is_empty() && refusal.text.contains(&format!("'{exchange}'"))
    };
    let is_forbidden = refusal.code == ACCESS_REFUSED;
    if of_channel && (refusal.is_missing() || is_forbidden && to_republish.iter().any(is_named)) {
        to_republish.iter().filter(|request| is_named(request)).for_each(|request| {
            let why = if is_forbidden { refusal.access_refused() } else { request.message.unroutable() };
            request.complete(Err(why));
        });
        to_republish.retain(|request| !request.is_finished());
        return Attribution { to_republish, forbidden: None };
    }
    if of_channel && is_forbidden {
        // The default exchange, and so all of them.
        to_republish.iter().for_each(|request| request.complete(Err(refusal.access_refused())));
        return Attribution { to_republish: Vec::new(), forbidden: Some(refusal) };
    }
    for request in &mut to_republish {
        if of_channel {
            request.isolation = request.isolation.max(Isolation::Channel);
        } else {
            request.connection_losses += u32::from(alone);
            request.isolation = Isolation::Connection;
        }
        let is_cause = if of_channel {
            was_alone_on_channel
        } else {
            request.connection_losses >= MAX_CONNECTION_LOSSES
        };
        if is_cause {
            request.complete(Err(refusal_error(request, &refusal, &error)));
        }
    }
    to_republish.retain(|request| !request.is_finished());
    Attribution { to_republish, forbidden: None }
}

/// What a message is told that is the cause.
fn refusal_error(request: &PublishRequest, refusal: &Refusal, error: &lapin::Error) -> Error {
    match refusal.too_large() {
        Some((size, limit)) => Error::TooLarge { size, limit },
        None => {
            let queue = request.message.queue();
            failure(format!("the broker would not have a message for queue `{queue}`: {}", describe(error)))
        }
    }
}

#[cfg(test)]
mod tests {
    use lapin::protocol::{AMQPError, AMQPErrorKind, AMQPHardError, AMQPSoftError};
    use queuey_core::Envelope;

    use super::*;
    use crate::amqp::{
        message::Message,
        publisher::request::{PublishFuture, new_request},
    };

    const REFUSED: AMQPErrorKind = AMQPErrorKind::Soft(AMQPSoftError::PRECONDITIONFAILED);
    const FORBIDDEN: AMQPErrorKind = AMQPErrorKind::Soft(AMQPSoftError::ACCESSREFUSED);
    const BROKEN: AMQPErrorKind = AMQPErrorKind::Hard(AMQPHardError::FRAMEERROR);
    const CLOSED: AMQPErrorKind = AMQPErrorKind::Hard(AMQPHardError::CONNECTIONFORCED);

    fn left(
        messages: usize,
        kind: AMQPErrorKind,
        was_alone_on_channel: bool,
    ) -> (UnconfirmedPublishes, Vec<PublishFuture>) {
        let envelope = Envelope::raw("job", "q", Default::default());
        let message = Message::job(&envelope, "q", true).expect("a message");
        let (in_doubt, future) = (0..messages).map(|_| new_request(message.clone(), false)).unzip();
        let error = Some(lapin::ErrorKind::ProtocolError(AMQPError::new(kind, "so it is".into())).into());
        (UnconfirmedPublishes { in_doubt, error, was_alone_on_channel }, future)
    }

    #[test]
    fn only_what_is_certainly_the_cause_is_told_so() {
        for (messages, kind, was_alone_on_channel, alone, refused, isolation) in [
            (1, REFUSED, true, true, true, Isolation::None),
            (1, REFUSED, false, false, false, Isolation::Channel),
            (3, REFUSED, false, true, false, Isolation::Channel),
            (3, BROKEN, false, false, false, Isolation::Connection),
            (1, BROKEN, true, true, false, Isolation::Connection),
            (3, CLOSED, false, true, false, Isolation::None),
        ] {
            let (left, future) = left(messages, kind.clone(), was_alone_on_channel);
            let verdict = attribute_failure(left, alone);
            let what = format!("{messages} {kind:?}");
            assert_eq!(verdict.to_republish.len(), if refused { 0 } else { messages }, "{what}");
            assert!(verdict.to_republish.iter().all(|request| request.isolation == isolation), "{what}");
            assert!(future.iter().all(|future| future.take().is_some() == refused), "{what}");
            assert!(verdict.forbidden.is_none());
        }
    }

    #[test]
    fn a_message_that_was_not_alone_answers_for_no_broken_connection() {
        // B05: another one, on another channel, may have been the cause each time.
        let (mut left, future) = left(1, BROKEN, true);
        for (alone, connection_losses) in [(false, 0), (true, 1), (false, 1), (true, 2)] {
            let Attribution { to_republish, .. } = attribute_failure(left, alone);
            assert_eq!(to_republish[0].connection_losses, connection_losses);
            left = UnconfirmedPublishes { in_doubt: to_republish, ..self::left(0, BROKEN, true).0 };
        }
        assert!(attribute_failure(left, true).to_republish.is_empty());
        assert!(matches!(future[0].take(), Some(Err(Error::Backend(_)))));
    }

    #[test]
    fn what_the_exchange_refuses_is_refused_to_all() {
        let (left, future) = left(3, FORBIDDEN, false);
        let verdict = attribute_failure(left, false);
        assert!(verdict.to_republish.is_empty() && verdict.forbidden.is_some());
        assert!(future.iter().all(|future| matches!(future.take(), Some(Err(Error::AccessRefused { .. })))));
    }
}
