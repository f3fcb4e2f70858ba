//! Sends a renewed password or token over an open connection, through RabbitMQ's management address.

use bytes::Bytes;
use ramqp_core::{
    codec::{Value, from_bytes, to_bytes},
    types::{
        definitions::{Role, SenderSettleMode},
        messaging::{Message, MessageId, Properties, Source, Target},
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

/// Sends `password` over a new session, and waits for the reply.
pub(super) async fn update_password(mut session: Session, password: &str) -> Result<(), String> {
    session.queue(&attach(REQUESTS, Role::Sender), None);
    session.queue(&attach(REPLIES, Role::Receiver), None);
    let (mut window, mut has_credit, mut unsent) = (0, false, Some(password));
    loop {
        // The broker keeps the window of a session at zero during an alarm.
        if let Some(password) = unsent.take_if(|_| has_credit && window > 0) {
            queue_request(&mut session, password);
        }
        session.send();
        match session.receive().await? {
            (Performative::Begin(begin), _) => window = begin.incoming_window,
            (Performative::Flow(flow), _) => {
                window = flow.incoming_window;
                has_credit |= flow.handle == Some(REQUESTS);
            }
            (Performative::Transfer(_), reply) => return check_reply(reply.unwrap_or_default()),
            (Performative::Detach(detach), _) => return Err(reason(detach.error)),
            (Performative::End(end), _) => return Err(reason(end.error)),
            _ => {}
        }
    }
}

fn attach(handle: u32, role: Role) -> Performative {
    Performative::Attach(Attach {
        name: "password".to_owned(),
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
fn queue_request(session: &mut Session, password: &str) {
    session.queue_flow(Flow {
        handle: Some(REPLIES),
        delivery_count: Some(0),
        link_credit: Some(1),
        ..Flow::default()
    });
    let mut request = Message::value(Value::Binary(password.to_owned().into()));
    request.properties = Some(Properties {
        message_id: Some(MessageId::Ulong(0)),
        to: Some("/auth/tokens".to_owned()),
        subject: Some("PUT".to_owned()),
        reply_to: Some("$me".to_owned()),
        ..Properties::default()
    });
    let transfer = Transfer {
        handle: REQUESTS,
        delivery_id: Some(0),
        delivery_tag: Some(Bytes::new()),
        message_format: Some(0),
        settled: Some(true),
        ..Transfer::default()
    };
    session.queue(&Performative::Transfer(transfer), Some(&to_bytes(&request)));
}

/// Checks the subject of the reply, which is an HTTP status code.
fn check_reply(reply: Bytes) -> Result<(), String> {
    let status =
        from_bytes::<Message>(reply).ok().and_then(|reply| reply.properties?.subject).unwrap_or_default();
    if status.starts_with('2') { Ok(()) } else { Err(format!("the broker answers with status {status}")) }
}
