//! Requests to RabbitMQ's management address, which needs no plugin.

use std::fmt;

use bytes::Bytes;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use ramqp_core::{
    codec::{Value, from_bytes, to_bytes},
    types::{
        definitions::{Error as AmqpError, Role, SenderSettleMode},
        messaging::{Body, Message, MessageId, Properties, Source, Target},
        performatives::{Attach, Flow, Performative, Transfer},
    },
};

use super::{
    handshake::{fields, reason},
    session::Session,
};

const MANAGEMENT_ADDRESS: &str = "/management";
/// Handle of the link that carries the request.
const REQUESTS: u32 = 0;
/// Handle of the link that carries the reply.
const REPLIES: u32 = 1;

/// Failure of a request about a queue.
#[derive(Debug)]
pub(crate) enum RequestError {
    Missing,
    /// The user lacks a permission, which the broker's text names.
    Forbidden(String),
    Failed(String),
}

impl RequestError {
    /// Converts the error of a `detach` or an `end` frame.
    pub(super) fn of(error: Option<AmqpError>) -> Self {
        match error.as_ref().map(|error| error.condition.as_str()) {
            Some("amqp:not-found") => RequestError::Missing,
            Some("amqp:unauthorized-access") => RequestError::Forbidden(reason(error)),
            _ => RequestError::Failed(reason(error)),
        }
    }
}

impl From<String> for RequestError {
    fn from(why: String) -> Self {
        RequestError::Failed(why)
    }
}

impl fmt::Display for RequestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RequestError::Missing => f.write_str("not found"),
            RequestError::Forbidden(why) | RequestError::Failed(why) => f.write_str(why),
        }
    }
}

/// Returns `true` if `exchange` is bound to `queue` with `key`. It is no error if either is missing.
pub(super) async fn has_binding(
    session: Session,
    exchange: &str,
    queue: &str,
    key: &str,
) -> Result<bool, RequestError> {
    let [exchange, queue, key] = [exchange, queue, key].map(|it| utf8_percent_encode(it, NON_ALPHANUMERIC));
    let path = format!("/bindings?src={exchange}&dstq={queue}&key={key}");
    match call(session, path).await? {
        Body::Value(Value::List(bindings)) => Ok(!bindings.is_empty()),
        _ => Err("the broker's list of bindings is unreadable".to_owned().into()),
    }
}

/// The settings of an existing queue.
pub(crate) struct QueueFacts {
    /// The type, such as `quorum`.
    pub(crate) kind: String,
    pub(crate) has_single_active_consumer: bool,
}

/// Reads the settings of a queue. Returns `None` if the request fails.
pub(super) async fn queue_facts(session: Session, queue: &str) -> Option<QueueFacts> {
    let path = format!("/queues/{}", utf8_percent_encode(queue, NON_ALPHANUMERIC));
    let Ok(Body::Value(reply)) = call(session, path).await else {
        return None;
    };
    let Value::String(kind) = field(&reply, "type")? else { return None };
    let single_active = field(&reply, "arguments").and_then(|it| field(it, "x-single-active-consumer"));
    Some(QueueFacts {
        kind: kind.clone(),
        has_single_active_consumer: single_active == Some(&Value::Bool(true)),
    })
}

/// Returns the entry of a map, or `None` for any other value.
fn field<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Map(fields) = map else { return None };
    fields.iter().find_map(|field| match field {
        (Value::String(own), value) if own == name => Some(value),
        _ => None,
    })
}

fn get_request(path: String) -> Message {
    let mut request = Message::value(Value::Null);
    request.properties = Some(Properties {
        message_id: Some(MessageId::Ulong(0)),
        to: Some(path),
        subject: Some("GET".to_owned()),
        reply_to: Some("$me".to_owned()),
        ..Properties::default()
    });
    request
}

/// Sends a `GET` request over a new session, and returns the body of its reply.
async fn call(mut session: Session, path: String) -> Result<Body, RequestError> {
    session.queue(&attach(REQUESTS, Role::Sender), None);
    session.queue(&attach(REPLIES, Role::Receiver), None);
    let mut window = 0;
    let mut has_credit = false;
    let mut unsent = Some(get_request(path));
    loop {
        // The broker keeps the window of a session at zero during an alarm.
        if has_credit
            && window > 0
            && let Some(request) = unsent.take()
        {
            queue_request(&mut session, &request);
        }
        session.send();
        match session.receive().await? {
            (Performative::Begin(begin), _) if begin.incoming_window == 0 => {
                return Err("the broker has an alarm".to_owned().into());
            }
            (Performative::Begin(begin), _) => window = begin.incoming_window,
            (Performative::Flow(flow), _) => {
                window = flow.incoming_window;
                has_credit |= flow.handle == Some(REQUESTS);
            }
            (Performative::Transfer(_), reply) => return Ok(check_reply(reply.unwrap_or_default())?),
            (Performative::Detach(detach), _) => return Err(RequestError::of(detach.error)),
            (Performative::End(end), _) => return Err(RequestError::of(end.error)),
            _ => {}
        }
    }
}

fn attach(handle: u32, role: Role) -> Performative {
    Performative::Attach(Attach {
        name: "management".to_owned(),
        handle,
        role,
        snd_settle_mode: SenderSettleMode::Settled,
        source: Some(Source::new(MANAGEMENT_ADDRESS)),
        target: Some(Target::new(MANAGEMENT_ADDRESS).into()),
        initial_delivery_count: Some(0),
        properties: Some(fields([("paired", Value::Bool(true))])),
        ..Attach::default()
    })
}

/// Queues the credit for the reply, and then the request.
fn queue_request(session: &mut Session, request: &Message) {
    session.queue_flow(Flow {
        handle: Some(REPLIES),
        delivery_count: Some(0),
        link_credit: Some(1),
        ..Flow::default()
    });
    let transfer = Transfer {
        handle: REQUESTS,
        delivery_id: Some(0),
        delivery_tag: Some(Bytes::new()),
        message_format: Some(0),
        settled: Some(true),
        ..Transfer::default()
    };
    session.queue(&Performative::Transfer(transfer), Some(&to_bytes(request)));
}

/// Checks the subject of the reply, which is an HTTP status code.
fn check_reply(reply: Bytes) -> Result<Body, String> {
    let reply = from_bytes::<Message>(reply).unwrap_or_default();
    let status = reply.properties.and_then(|properties| properties.subject).unwrap_or_default();
    if status.starts_with('2') {
        Ok(reply.body)
    } else {
        Err(format!("the broker answers with status {status}"))
    }
}
