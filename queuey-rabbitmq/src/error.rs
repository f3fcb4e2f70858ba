//! Converts broker replies and lapin errors into errors that a caller can act on.

use std::fmt;

use lapin::ErrorKind;
use queuey_core::Error;

pub(crate) use queuey_core::backend::format_error_chain;

// AMQP reply codes that the backend handles.
pub(crate) const ACCESS_REFUSED: u16 = 403;
pub(crate) const NOT_FOUND: u16 = 404;
pub(crate) const RESOURCE_LOCKED: u16 = 405;
pub(crate) const PRECONDITION_FAILED: u16 = 406;
pub(crate) const NOT_ALLOWED: u16 = 530;
pub(crate) const NOT_IMPLEMENTED: u16 = 540;
pub(crate) const INTERNAL_ERROR: u16 = 541;

/// Creates an [`Error::Backend`] from a text. It takes no source, to keep lapin's types out of the API.
pub(crate) fn failure(what: impl Into<String>) -> Error {
    Error::backend(what.into())
}

/// Formats a lapin error for logs and error messages.
pub(crate) fn describe(error: &lapin::Error) -> String {
    match error.kind() {
        ErrorKind::IOError(error) => format_error_chain(&**error),
        ErrorKind::ProtocolError(refusal) if is_refused_channel(error) => format!(
            "{}; raise the user's `max-channels` or the broker's `channel_max_per_node`, or run fewer processes",
            refusal.get_message()
        ),
        ErrorKind::ProtocolError(error) => error.get_message().to_string(),
        ErrorKind::InvalidConnectionState(_) => "the connection is closed".to_owned(),
        ErrorKind::InvalidChannelState(..) => "the channel is closed".to_owned(),
        _ => format_error_chain(error),
    }
}

/// Returns `true` if the broker closed the channel or the connection with this reply code.
pub(crate) fn has_code(error: &lapin::Error, code: u16) -> bool {
    Refusal::of(error).is_some_and(|refusal| refusal.code == code)
}

/// Returns `true` if the broker closed the connection because its user or its node may open no further channel.
pub(crate) fn is_refused_channel(error: &lapin::Error) -> bool {
    Refusal::of(error)
        .is_some_and(|refusal| refusal.code == NOT_ALLOWED && refusal.text.contains("number of channels"))
}

/// Reply code and text with which the broker closed a channel or a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) code: u16,
    pub(crate) text: String,
}

impl Refusal {
    /// Extracts the broker's reply. `None` for other errors, such as a broken connection.
    pub(crate) fn of(error: &lapin::Error) -> Option<Self> {
        match error.kind() {
            ErrorKind::ProtocolError(error) => {
                Some(Refusal { code: error.get_id(), text: error.get_message().as_str().to_owned() })
            }
            _ => None,
        }
    }

    /// Returns the size and the limit in bytes if a message was too large. `None` for other refusals.
    pub(crate) fn too_large(&self) -> Option<(usize, usize)> {
        if self.code != PRECONDITION_FAILED {
            return None;
        }
        let (size, limit) =
            self.text.split_once("message size ")?.1.split_once(" is larger than configured max size ")?;
        Some((size.parse().ok()?, leading_number(limit)?))
    }

    /// Converts a refused declare of `queue` into the caller's error.
    pub(crate) fn declare_error(&self, queue: &str) -> Error {
        match self.code {
            ACCESS_REFUSED => self.access_refused(),
            PRECONDITION_FAILED | RESOURCE_LOCKED => {
                self.mismatch(queue).unwrap_or_else(|| self.invalid(queue))
            }
            NOT_FOUND if !self.is_missing() => {
                Error::Unavailable { queue: queue.to_owned(), why: self.text.clone() }
            }
            _ => self.invalid(queue),
        }
    }

    /// Returns `true` if the queue or exchange doesn't exist. Checks the text too, because the broker also
    /// uses `NOT_FOUND` for a queue whose node is down.
    pub(crate) fn is_missing(&self) -> bool {
        self.code == NOT_FOUND && self.text.contains("- no ")
    }

    /// Returns `true` if the user lacks a permission.
    pub(crate) fn is_forbidden(&self) -> bool {
        self.code == ACCESS_REFUSED
    }

    /// Converts the refusal into an [`Error::AccessRefused`] that says what to do.
    pub(crate) fn access_refused(&self) -> Error {
        Error::AccessRefused { what: format!("{}; grant the permission to the broker's user", self.text) }
    }

    /// Converts the broker's refusal to an [`Error::InvalidQueue`].
    fn invalid(&self, queue: &str) -> Error {
        Error::InvalidQueue { name: queue.to_owned(), why: format!("the broker answers: {}", self.text) }
    }

    /// Parses an `inequivalent arg` reply into an [`Error::QueueMismatch`]. `None` for other replies.
    ///
    /// The broker truncates its text at 255 bytes, so the values may be missing or incomplete.
    fn mismatch(&self, queue: &str) -> Option<Error> {
        let (argument, rest) = self.text.split_once("inequivalent arg '")?.1.split_once('\'')?;
        let values = rest.split_once("received ").map_or("", |(_, values)| values);
        let (wanted, found) = values.split_once(" but current is ").unwrap_or((values, ""));
        Some(Error::QueueMismatch {
            queue: queue.to_owned(),
            argument: argument.to_owned(),
            found: parse_argument_value(found),
            wanted: parse_argument_value(wanted).unwrap_or_else(|| "another value".to_owned()),
        })
    }

    /// Returns how long the refusal is expected to last.
    pub(crate) fn duration(&self) -> RefusalDuration {
        match self.code {
            ACCESS_REFUSED => RefusalDuration::WhileConnected,
            _ => RefusalDuration::ForNow,
        }
    }

    /// Returns `true` if the broker denied a deprecated feature. The broker closes the connection then, so
    /// all other pending requests on it fail with the same reply.
    pub(crate) fn is_denied(&self) -> bool {
        self.code == INTERNAL_ERROR && self.text.contains("is deprecated")
    }

    /// Returns `true` if the broker didn't create `queue` because it has disabled quorum queues. That closes the
    /// connection too.
    pub(crate) fn disables_quorum_queue(&self, queue: &str) -> bool {
        self.code == INTERNAL_ERROR
            && self.text.contains(&format!("'{queue}'"))
            && self.text.contains("of type 'rabbit_quorum_queue'")
    }
}

/// Expected lifetime of a refusal, which decides when to retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RefusalDuration {
    /// An operator may fix the cause at any time.
    ForNow,
    /// The user lacks a permission, so the request is retried only after a reconnect. The refusal may be
    /// temporary, because the broker sends the same reply while a virtual host is being deleted.
    WhileConnected,
    /// The broker denies the feature, and closes the connection on every attempt.
    ForEver,
}

/// Extracts `10` from `'10'` or `the value '10' of type 'signedint'`, and keeps the word `none`. Returns
/// `None` if the value is truncated.
fn parse_argument_value(value: &str) -> Option<String> {
    if value.trim() == "none" {
        return Some("none".to_owned());
    }
    let (value, _) = value.split_once('\'')?.1.split_once('\'')?;
    Some(value.to_owned())
}

fn leading_number(text: &str) -> Option<usize> {
    text[..text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len())].parse().ok()
}

/// Content of the [`Error::Backend`] of a connect in which a broker refused the virtual host.
#[derive(thiserror::Error)]
#[error("{0}")]
struct RefusedVhost(String);

impl fmt::Debug for RefusedVhost {
    /// Prints only the text, like the error of [`failure`].
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

/// Returns `true` if a connect failed because of its virtual host.
pub(crate) fn is_refused_vhost(dial_error: &Error) -> bool {
    matches!(dial_error, Error::Backend(error) if error.is::<RefusedVhost>())
}

/// Returns `false` if a connect failed because of its login or its virtual host.
pub(crate) fn is_unreachable(dial_error: &Error) -> bool {
    matches!(dial_error, Error::Backend(_)) && !is_refused_vhost(dial_error)
}

/// Converts a failed connect into an error that names only the host, because the address may be secret.
pub(crate) fn dial_error(host: &str, error: &lapin::Error) -> Error {
    match Refusal::of(error) {
        // Users, virtual hosts and nodes can each have a connection limit.
        Some(Refusal { text, .. }) if text.contains("connection limit") => failure(format!(
            "the broker at {host} takes no more connections ({text}); raise that limit: a worker needs two, and more for ordered queues, shared rates and events"
        )),
        Some(Refusal { code: ACCESS_REFUSED, text }) if text.contains("EXTERNAL") => Error::AccessRefused {
            what: format!(
                "the broker at {host} refused the login ({text}); it needs a user with the name in the client's certificate"
            ),
        },
        Some(Refusal { code: ACCESS_REFUSED, text }) => Error::AccessRefused {
            what: format!(
                "the broker at {host} refused the login ({text}); check user and password, with their special characters percent-encoded in the address"
            ),
        },
        Some(Refusal { code: NOT_ALLOWED, text }) => Error::backend(RefusedVhost(format!(
            "the broker at {host} refused the virtual host ({text}); it must exist, with its special characters percent-encoded (`/` is `%2f`)"
        ))),
        None if matches!(error.kind(), ErrorKind::ParsingError(_)) => failure(format!(
            "could not connect to the broker at {host}: the reply is not AMQP; if the port uses TLS, begin the address with `amqps://`"
        )),
        _ => match describe(error) {
            text if is_plain_answer(&text) => failure(format!(
                "could not connect to the broker at {host}: its port does not take TLS; begin the address with `amqp://`, or use the port for TLS, which is usually 5671"
            )),
            text if text.to_lowercase().replace(' ', "").contains("certificaterequired") => failure(format!(
                "the broker at {host} demands a client certificate: add `?certfile=…&keyfile=…` to the address"
            )),
            text => failure(format!(
                "could not connect to the broker at {host}: {text}{}",
                certificate_hint(&text)
            )),
        },
    }
}

/// Converts a failed connect over TLS like [`dial_error`]. A reset can overtake the alert that has its reason.
pub(crate) fn tls_dial_error(host: &str, error: &lapin::Error) -> Error {
    let text = describe(error);
    if !["reset by peer", "Broken pipe"].iter().any(|marker| text.contains(marker)) {
        return dial_error(host, error);
    }
    failure(format!(
        "could not connect to the broker at {host}: {text}; if the broker demands a client certificate, the address needs a `certfile` that the broker trusts"
    ))
}

/// Returns the suffix for an error of rustls that names the file at fault. It is empty for other errors.
fn certificate_hint(text: &str) -> &'static str {
    const HINTS: [(&str, &str); 5] = [
        ("KeyMismatch", "; the `keyfile` belongs to another certificate than the `certfile`"),
        ("failed to parse private key", "; the `keyfile` is damaged, or its type of key is unsupported"),
        ("alert: UnknownCA", "; the broker doesn't trust the authority that signed the `certfile`"),
        ("alert: CertificateExpired", "; renew the `certfile`"),
        (
            "UnknownIssuer",
            "; name the authority of the broker's certificate with `?cacertfile=…` in the address",
        ),
    ];
    HINTS.iter().find(|(marker, _)| text.contains(marker)).map_or("", |(_, hint)| hint)
}

/// Returns whether a TLS handshake failed because the broker answered without TLS. rustls and OpenSSL each
/// have their own text for it.
fn is_plain_answer(text: &str) -> bool {
    ["InvalidContentType", "wrong version number"].iter().any(|marker| text.contains(marker))
}

/// Merges the connect errors of several addresses. The result is [`Error::AccessRefused`] if any login was
/// refused, because that broker was reachable. Otherwise, the result keeps any refusal of the virtual host.
pub(crate) fn combine_dial_errors(mut errors: Vec<Error>) -> Error {
    if errors.len() == 1 {
        return errors.remove(0);
    }
    let text_of = |error: &Error| match error {
        Error::AccessRefused { what } => what.clone(),
        other => format_error_chain(other),
    };
    let what = errors.iter().map(text_of).collect::<Vec<_>>().join("; ");
    if errors.iter().any(|error| matches!(error, Error::AccessRefused { .. })) {
        return Error::AccessRefused { what };
    }
    if errors.iter().any(is_refused_vhost) {
        return Error::backend(RefusedVhost(what));
    }
    failure(what)
}

/// Clones `ShutDown`, `Blocked` or `GaveUp` for another caller. Any other error becomes `NotConnected`.
pub(crate) fn clone_reason(reason: &Error) -> Error {
    match reason {
        Error::ShutDown => Error::ShutDown,
        Error::Blocked { reason } => Error::Blocked { reason: reason.clone() },
        Error::GaveUp { what, why } => Error::GaveUp { what: what.clone(), why: why.clone() },
        _ => Error::NotConnected,
    }
}

#[cfg(test)]
mod tests {
    use lapin::protocol::AMQPError;

    use super::*;

    fn refusal(code: u16, text: &str) -> Refusal {
        Refusal { code, text: text.to_owned() }
    }

    fn refused_dial(code: u16, text: &str) -> Error {
        let reply = AMQPError::from_id(code, text.into()).unwrap();
        dial_error("h:5672", &ErrorKind::ProtocolError(reply).into())
    }

    #[test]
    fn a_refused_virtual_host_is_recognised_by_its_type_and_not_by_its_text() {
        let refused = refused_dial(NOT_ALLOWED, "vhost v not found");
        assert!(is_refused_vhost(&refused));
        assert!(!is_unreachable(&refused));

        let same_text = failure(refused.to_string());
        assert!(!is_refused_vhost(&same_text));
        assert!(is_unreachable(&same_text));
        assert_eq!(format!("{refused:?}"), format!("{same_text:?}"));

        assert!(is_unreachable(&refused_dial(NOT_ALLOWED, "connection limit (1) is reached")));
    }

    #[test]
    fn the_errors_of_several_addresses_keep_a_refusal() {
        let down = || failure("no answer");
        let vhost = || refused_dial(NOT_ALLOWED, "vhost v not found");
        let login = refused_dial(ACCESS_REFUSED, "wrong password");
        assert!(is_unreachable(&combine_dial_errors(vec![down(), down()])));
        assert!(is_refused_vhost(&combine_dial_errors(vec![down(), vhost()])));
        assert!(matches!(combine_dial_errors(vec![vhost(), login]), Error::AccessRefused { .. }));
    }

    #[test]
    fn a_mismatch_names_the_argument_and_both_values() {
        let table = [
            (
                "PRECONDITION_FAILED - inequivalent arg 'x-max-priority' for queue 'q' in vhost '/': received '5' but current is '10'",
                ("x-max-priority", Some("10"), "5"),
            ),
            (
                "PRECONDITION_FAILED - inequivalent arg 'x-max-priority' for queue 'q' in vhost '/': received none but current is the value '10' of type 'signedint'",
                ("x-max-priority", Some("10"), "none"),
            ),
            (
                "PRECONDITION_FAILED - inequivalent arg 'x-message-ttl' for queue 'q' in vhost '/': received the value '1000' of type 'signedint' but current is none",
                ("x-message-ttl", Some("none"), "1000"),
            ),
            (
                "PRECONDITION_FAILED - inequivalent arg 'durable' for queue 'q' in vhost '/': received 'false' but current is 'true'",
                ("durable", Some("true"), "false"),
            ),
            (
                "PRECONDITION_FAILED - inequivalent arg 'durable' for queue 'qqq",
                ("durable", None, "another value"),
            ),
            (
                "PRECONDITION_FAILED - inequivalent arg 'x-max-priority' for queue 'qqq' in vhost '/': received '1",
                ("x-max-priority", None, "another value"),
            ),
            (
                "PRECONDITION_FAILED - inequivalent arg 'x-max-priority' for queue 'qqq' in vhost '/': received '10' but current is '1",
                ("x-max-priority", None, "10"),
            ),
        ];
        for (text, (argument, found, wanted)) in table {
            match refusal(406, text).declare_error("q") {
                Error::QueueMismatch { argument: a, found: f, wanted: w, .. } => {
                    assert_eq!((&*a, f.as_deref(), &*w), (argument, found, wanted), "{text}");
                }
                other => panic!("{other}"),
            }
        }
    }

    #[test]
    fn other_refusals_of_a_declare_keep_the_words_of_the_broker() {
        let denied = refusal(541, "INTERNAL_ERROR - Feature `transient_nonexcl_queues` is deprecated.");
        assert!(denied.declare_error("q").to_string().contains("transient_nonexcl_queues"));
        assert!(denied.is_denied() && !refusal(541, "INTERNAL_ERROR").is_denied());
        let access = refusal(403, "ACCESS_REFUSED - configure access to queue 'q' refused");
        assert!(
            matches!(access.declare_error("q"), Error::AccessRefused { what } if what.contains("configure"))
        );
        assert!(matches!(refusal(406, "invalid arg").declare_error("q"), Error::InvalidQueue { .. }));
    }

    #[test]
    fn a_queue_whose_node_is_down_is_not_missing() {
        let missing = refusal(404, "NOT_FOUND - no queue 'q' in vhost '/'");
        assert!(
            missing.is_missing() && refusal(404, "NOT_FOUND - no exchange 'q' in vhost '/'").is_missing()
        );
        for text in [
            "NOT_FOUND - home node 'rabbit@b' of durable queue 'q' in vhost '/' is down or inaccessible",
            "NOT_FOUND - queue 'q' in vhost '/' process is stopped by supervisor",
            "NOT_FOUND - failed to perform operation on queue 'q' in vhost '/' due to timeout",
        ] {
            let refusal = refusal(404, text);
            assert!(!refusal.is_missing(), "{text}");
            assert!(matches!(refusal.declare_error("q"), Error::Unavailable { .. }), "{text}");
        }
    }

    #[test]
    fn tls_on_a_port_without_it_is_named() {
        let table = [
            ("received corrupt message of type InvalidContentType", true),
            ("error:0A00010B:SSL routines:ssl3_get_record:wrong version number", true),
            ("invalid peer certificate: UnknownIssuer", false),
        ];
        for (text, is_plain) in table {
            let error = dial_error("h:5672", &std::io::Error::other(text).into()).to_string();
            assert_eq!(error.contains("begin the address with `amqp://`"), is_plain, "{error}");
            assert_eq!(error.contains(text), !is_plain, "{error}");
        }
    }

    #[test]
    fn size_and_limit_of_an_oversized_message_are_parsed() {
        let text =
            "PRECONDITION_FAILED - message size 135266304 is larger than configured max size 134217728";
        assert_eq!(refusal(406, text).too_large(), Some((135_266_304, 134_217_728)));
        assert_eq!(refusal(406, "PRECONDITION_FAILED - unknown delivery tag 1").too_large(), None);
        assert_eq!(refusal(404, text).too_large(), None);
    }
}
