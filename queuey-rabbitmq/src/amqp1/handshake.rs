//! Opens a connection: protocol headers, login and virtual host.

use ramqp_core::{
    codec::{Symbol, Value},
    error::ConnectError,
    transport::{
        IoStream,
        frame::{FrameBody, FramedTransport},
        header::ProtocolHeader,
    },
    types::{
        definitions::{Error as AmqpError, Fields},
        performatives::{Open, Performative},
        sasl::{SaslCode, SaslFrame, SaslInit},
    },
};

use crate::{address::Address, amqp::connection::Dialler, error::format_error_chain};

/// Maximum size of a frame, which is also RabbitMQ's default.
const MAX_FRAME_BYTES: u32 = 128 * 1024;

/// First version of RabbitMQ that has the management address.
pub(super) const MANAGEMENT: (u32, u32) = (4, 0);

/// Logs in and opens the virtual host. Returns the transport and the broker's `open` frame.
pub(super) async fn handshake<S: IoStream>(
    stream: S,
    address: &Address,
    dialler: &Dialler,
) -> Result<(FramedTransport<S>, Open), String> {
    let uri = address.uri(dialler.heartbeat);
    let mut transport = FramedTransport::new(stream, MAX_FRAME_BYTES);
    if address.parameters.is_external {
        log_in(&mut transport, "EXTERNAL", String::new()).await?;
    } else {
        let login = &uri.authority.userinfo;
        let response = format!("\0{}\0{}", login.username, login.password);
        log_in(&mut transport, "PLAIN", response).await?;
    }
    ProtocolHeader::AMQP.negotiate(transport.stream_mut()).await.map_err(describe)?;
    let open = Open {
        hostname: Some(format!("vhost:{}", uri.vhost)),
        max_frame_size: MAX_FRAME_BYTES,
        idle_time_out: Some(u32::from(dialler.heartbeat) * 1_000),
        properties: Some(fields([("connection_name", Value::String(dialler.name.clone()))])),
        ..Open::new(&dialler.name)
    };
    transport.send_amqp(0, &Performative::Open(open), None).await.map_err(describe)?;
    match transport.read_frame().await.map_err(describe)?.body {
        FrameBody::Amqp(Performative::Open(open), _) => Ok((transport, open)),
        FrameBody::Amqp(Performative::Close(close), _) => Err(reason(close.error)),
        _ => Err("the broker did not open the connection".to_owned()),
    }
}

/// Authenticates with a SASL mechanism and its response.
async fn log_in<S: IoStream>(
    transport: &mut FramedTransport<S>,
    mechanism: &str,
    response: String,
) -> Result<(), String> {
    ProtocolHeader::SASL.negotiate(transport.stream_mut()).await.map_err(describe)?;
    let _mechanisms = transport.read_frame().await.map_err(describe)?;
    let init = SaslInit {
        mechanism: Symbol::new(mechanism),
        initial_response: Some(response.into()),
        hostname: None,
    };
    transport.send_sasl(&SaslFrame::Init(init)).await.map_err(describe)?;
    match transport.read_frame().await.map_err(describe)?.body {
        FrameBody::Sasl(SaslFrame::Outcome(outcome)) if outcome.code == SaslCode::Ok => Ok(()),
        _ => Err("the broker refused the login over AMQP 1.0".to_owned()),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` passes the error by value")]
fn describe(error: ConnectError) -> String {
    format_error_chain(&error)
}

/// Returns the broker's text from a `detach`, `end` or `close` frame.
pub(super) fn reason(error: Option<AmqpError>) -> String {
    match error {
        Some(error) => error.description.unwrap_or_else(|| error.condition.as_str().to_owned()),
        None => "closed by the broker".to_owned(),
    }
}

/// Builds a map of properties.
pub(super) fn fields<'a>(entries: impl IntoIterator<Item = (&'a str, Value)>) -> Fields {
    entries.into_iter().map(|(name, value)| (Symbol::new(name), value)).collect()
}
