//! Decides which unconfirmed publishes of a closed channel fail, and which are republished. No I/O.

use lapin::ErrorKind;
use queuey_core::Error;

use super::{
    request::{Isolation, PublishRequest},
    window::UnconfirmedPublishes,
};
use crate::error::{ACCESS_REFUSED, Refusal, describe, failure};

/// Reply code for a connection that was closed by an operator or a broker shutdown.
const CONNECTION_FORCED: u16 = 320;

/// Number of connection errors after which a message fails as their cause. An error counts only if the
/// message was the only recent publish in flight.
const MAX_CONNECTION_LOSSES: u32 = 3;

/// Result of [`attribute_failure`].
pub(super) struct Attribution {
    /// Requests that still need a confirm.
    pub(super) to_republish: Vec<PublishRequest>,
    /// The broker's refusal, if the user may not publish to the default exchange.
    pub(super) forbidden: Option<Refusal>,
}

/// Fails the requests that certainly caused the channel to close. Returns the others for republishing, with
/// possible causes marked for isolation. `alone` is true if the whole connection had only one recent publish
/// in flight.
pub(super) fn attribute_failure(left: UnconfirmedPublishes, alone: bool) -> Attribution {
    let mut attribution = fail_causes(left, alone);
    for request in &mut attribution.to_republish {
        request.in_doubt = true;
    }
    attribution
}

fn fail_causes(left: UnconfirmedPublishes, alone: bool) -> Attribution {
    let UnconfirmedPublishes { in_doubt: mut to_republish, error } = left;
    if error.as_ref().is_some_and(|error| matches!(error.kind(), ErrorKind::SerialisationError(_))) {
        return Attribution { to_republish: fail_unsendable(to_republish), forbidden: None };
    }
    let was_alone_on_channel = to_republish.len() == 1;
    let refusal = error.as_ref().and_then(Refusal::of).filter(|refusal| refusal.code != CONNECTION_FORCED);
    let (Some(error), Some(refusal)) = (error, refusal) else {
        return Attribution { to_republish, forbidden: None };
    };
    let of_channel = error.is_amqp_soft_error();
    let is_forbidden = refusal.code == ACCESS_REFUSED;
    // An error that names an exchange, or one routing key of it, affects only those messages.
    let is_named = |request: &PublishRequest| names(&refusal, request);
    if of_channel && (refusal.is_missing() || is_forbidden && to_republish.iter().any(is_named)) {
        for request in to_republish.iter_mut().filter(|request| is_named(request)) {
            let why = if is_forbidden { refusal.access_refused() } else { request.message.unroutable() };
            request.refuse(why);
        }
        to_republish.retain(|request| !request.is_finished());
        return Attribution { to_republish, forbidden: None };
    }
    // The broker shortens a long text, so only isolation finds the message of such a key.
    if of_channel && is_forbidden && !is_of_topic(&refusal) {
        // The default exchange is forbidden, so all requests fail.
        for request in &mut to_republish {
            request.refuse(refusal.access_refused());
        }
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
            // The fault is in the message, so the broker has refused every earlier publish too.
            request.complete(Err(refusal_error(request, &refusal, &error)));
        }
    }
    to_republish.retain(|request| !request.is_finished());
    Attribution { to_republish, forbidden: None }
}

/// Returns true if a refusal on the request's channel names its exchange, and its routing key if it names any.
pub(super) fn names(refusal: &Refusal, request: &PublishRequest) -> bool {
    let exchange = &request.message.exchange;
    let key = &request.message.key;
    let name = if is_of_topic(refusal) {
        format!("topic '{key}' in exchange '{exchange}'")
    } else {
        format!("'{exchange}'")
    };
    !exchange.as_str().is_empty() && refusal.text.contains(&name)
}

fn is_of_topic(refusal: &Refusal) -> bool {
    refusal.is_forbidden() && refusal.text.contains("access to topic '")
}

/// Fails the only request, which lapin can't send. Returns several requests marked for isolation.
fn fail_unsendable(mut requests: Vec<PublishRequest>) -> Vec<PublishRequest> {
    if let [request] = &mut requests[..] {
        let queue = request.message.queue();
        let why = format!(
            "cannot publish a message for queue `{queue}`: its headers exceed the broker's `frame_max`"
        );
        request.complete(Err(failure(why)));
        return Vec::new();
    }
    for request in &mut requests {
        request.isolation = request.isolation.max(Isolation::Channel);
    }
    requests
}

/// Returns the error for the message that caused the failure.
fn refusal_error(request: &PublishRequest, refusal: &Refusal, error: &lapin::Error) -> Error {
    match refusal.too_large() {
        Some((size, limit)) => Error::TooLarge { size, limit },
        None if refusal.code == ACCESS_REFUSED => refusal.access_refused(),
        None => {
            let queue = request.message.queue();
            failure(format!("the broker refused a message for queue `{queue}`: {}", describe(error)))
        }
    }
}

#[cfg(test)]
mod tests {
    use lapin::protocol::{AMQPError, AMQPErrorKind, AMQPHardError, AMQPSoftError};

    use super::*;
    use crate::amqp::publisher::request::Reply;

    const REFUSED: AMQPErrorKind = AMQPErrorKind::Soft(AMQPSoftError::PRECONDITIONFAILED);
    const FORBIDDEN: AMQPErrorKind = AMQPErrorKind::Soft(AMQPSoftError::ACCESSREFUSED);
    const BROKEN: AMQPErrorKind = AMQPErrorKind::Hard(AMQPHardError::FRAMEERROR);
    const CLOSED: AMQPErrorKind = AMQPErrorKind::Hard(AMQPHardError::CONNECTIONFORCED);

    fn left(messages: usize, kind: AMQPErrorKind) -> (UnconfirmedPublishes, Vec<Reply>) {
        let (in_doubt, replies) = (1..=messages).map(|id| PublishRequest::example(id, 0)).unzip();
        let error = Some(lapin::ErrorKind::ProtocolError(AMQPError::new(kind, "so it is".into())).into());
        (UnconfirmedPublishes { in_doubt, error }, replies)
    }

    #[test]
    fn a_request_fails_only_if_it_certainly_caused_the_error() {
        for (messages, kind, alone, refused, isolation) in [
            (1, REFUSED, false, true, Isolation::None),
            (3, REFUSED, true, false, Isolation::Channel),
            (3, BROKEN, false, false, Isolation::Connection),
            (1, BROKEN, true, false, Isolation::Connection),
            (3, CLOSED, true, false, Isolation::None),
        ] {
            let (left, mut replies) = left(messages, kind.clone());
            let verdict = attribute_failure(left, alone);
            let what = format!("{messages} {kind:?}");
            assert_eq!(verdict.to_republish.len(), if refused { 0 } else { messages }, "{what}");
            assert!(verdict.to_republish.iter().all(|request| request.isolation == isolation), "{what}");
            assert!(replies.iter_mut().all(|reply| reply.try_recv().is_ok() == refused), "{what}");
            assert!(verdict.forbidden.is_none());
        }
    }

    #[test]
    fn a_cancelled_request_may_have_caused_the_error() {
        let (left, mut replies) = left(2, REFUSED);
        replies.truncate(1);
        assert_eq!(attribute_failure(left, false).to_republish.len(), 1);
    }

    #[test]
    fn a_connection_loss_counts_only_if_the_message_was_alone() {
        // A message on another channel may have been the cause each time.
        let (mut left, mut replies) = left(1, BROKEN);
        for (alone, connection_losses) in [(false, 0), (true, 1), (false, 1), (true, 2)] {
            let Attribution { to_republish, .. } = attribute_failure(left, alone);
            assert_eq!(to_republish[0].connection_losses, connection_losses);
            left = UnconfirmedPublishes { in_doubt: to_republish, ..self::left(0, BROKEN).0 };
        }
        assert!(attribute_failure(left, true).to_republish.is_empty());
        assert!(matches!(replies[0].try_recv(), Ok(Err(Error::Backend(_)))));
    }

    #[test]
    fn a_forbidden_default_exchange_fails_all_requests() {
        let (left, mut replies) = left(3, FORBIDDEN);
        let verdict = attribute_failure(left, false);
        assert!(verdict.to_republish.is_empty() && verdict.forbidden.is_some());
        assert!(
            replies.iter_mut().all(|reply| matches!(reply.try_recv(), Ok(Err(Error::AccessRefused { .. }))))
        );
    }

    #[test]
    fn a_request_that_is_forbidden_at_its_second_try_is_unconfirmed() {
        let (left, mut replies) = left(1, CLOSED);
        let in_doubt = attribute_failure(left, false).to_republish;
        attribute_failure(UnconfirmedPublishes { in_doubt, ..self::left(0, FORBIDDEN).0 }, false);
        assert!(matches!(replies[0].try_recv(), Ok(Err(Error::Unconfirmed { .. }))));
    }
}
