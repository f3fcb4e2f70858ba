//! Opens a connection: protocol headers, login, and the check of the broker's version.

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
        performatives::{Close, Open, Performative},
        sasl::{SaslCode, SaslFrame, SaslInit},
    },
};

use crate::{
    address::Address,
    amqp::connection::Dialler,
    error::{Refusal, format_error_chain},
};

/// Maximum size of a frame, which is also RabbitMQ's default.
const MAX_FRAME_BYTES: u32 = 128 * 1024;

/// First version of RabbitMQ that delays a returned message.
pub(super) const DELAYED_RETURNS: (u32, u32) = (4, 3);

/// First version of RabbitMQ that has the management address.
pub(super) const MANAGEMENT: (u32, u32) = (4, 0);

/// Failure to open a connection, a session or a link.
#[derive(Debug)]
pub(crate) enum OpenError {
    /// The broker is too old, or the queue is no quorum queue.
    Unsupported(String),
    /// The broker refused the link.
    Refused(Refusal),
    /// The connection failed or the broker closed it.
    Lost(String),
}

impl From<ConnectError> for OpenError {
    fn from(error: ConnectError) -> Self {
        OpenError::Lost(format_error_chain(&error))
    }
}

/// Logs in and opens the virtual host. Returns the transport and the broker's `open` frame.
pub(super) async fn handshake<S: IoStream>(
    stream: S,
    address: &Address,
    dialler: &Dialler,
    min_version: (u32, u32),
) -> Result<(FramedTransport<S>, Open), OpenError> {
    let uri = address.uri(dialler.heartbeat);
    let mut transport = FramedTransport::new(stream, MAX_FRAME_BYTES);
    if address.parameters.is_external {
        log_in(&mut transport, "EXTERNAL", String::new()).await?;
    } else {
        let login = &uri.authority.userinfo;
        let response = format!("\0{}\0{}", login.username, login.password);
        log_in(&mut transport, "PLAIN", response).await?;
    }
    ProtocolHeader::AMQP.negotiate(transport.stream_mut()).await?;
    let open = Open {
        hostname: Some(format!("vhost:{}", uri.vhost)),
        max_frame_size: MAX_FRAME_BYTES,
        idle_time_out: Some(u32::from(dialler.heartbeat) * 1_000),
        properties: Some(fields([("connection_name", Value::String(dialler.name.clone()))])),
        ..Open::new(&dialler.name)
    };
    transport.send_amqp(0, &Performative::Open(open), None).await?;
    let open = match transport.read_frame().await?.body {
        FrameBody::Amqp(Performative::Open(open), _) => open,
        FrameBody::Amqp(Performative::Close(close), _) => return Err(OpenError::Lost(reason(close.error))),
        _ => return Err(OpenError::Lost("the broker did not open the connection".to_owned())),
    };
    match open.properties.as_ref().and_then(|properties| properties.get("version")) {
        Some(Value::String(version)) if major_and_minor(version) >= min_version => Ok((transport, open)),
        _ => {
            let _ = transport.send_amqp(0, &Performative::Close(Close::default()), None).await;
            Err(too_old())
        }
    }
}

/// Authenticates with a SASL mechanism and its response.
async fn log_in<S: IoStream>(
    transport: &mut FramedTransport<S>,
    mechanism: &str,
    response: String,
) -> Result<(), OpenError> {
    ProtocolHeader::SASL.write(transport.stream_mut()).await?;
    // RabbitMQ 3.x answers with the header of AMQP 0-9-1.
    if ProtocolHeader::read(transport.stream_mut()).await? != ProtocolHeader::SASL {
        return Err(too_old());
    }
    let _mechanisms = transport.read_frame().await?;
    let init = SaslInit {
        mechanism: Symbol::new(mechanism),
        initial_response: Some(response.into()),
        hostname: None,
    };
    transport.send_sasl(&SaslFrame::Init(init)).await?;
    match transport.read_frame().await?.body {
        FrameBody::Sasl(SaslFrame::Outcome(outcome)) if outcome.code == SaslCode::Ok => Ok(()),
        _ => Err(OpenError::Lost("the broker refused the login over AMQP 1.0".to_owned())),
    }
}

fn too_old() -> OpenError {
    OpenError::Unsupported("the broker is older than RabbitMQ 4.3".to_owned())
}

fn major_and_minor(version: &str) -> (u32, u32) {
    let mut numbers = version.split('.').map(|number| number.parse().unwrap_or(0));
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
}

/// Returns the broker's text from a `detach`, `end` or `close` frame.
pub(super) fn reason(error: Option<AmqpError>) -> String {
    match error {
        Some(error) => error.description.unwrap_or_else(|| error.condition.as_str().to_owned()),
        None => "closed by the broker".to_owned(),
    }
}

/// Builds a map of properties or annotations.
pub(super) fn fields<'a>(entries: impl IntoIterator<Item = (&'a str, Value)>) -> Fields {
    entries.into_iter().map(|(name, value)| (Symbol::new(name), value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        let is_supported = |version| major_and_minor(version) >= DELAYED_RETURNS;
        assert!(["4.3.0", "4.3.0-rc.1", "4.10.2", "5.0.0"].into_iter().all(is_supported));
        assert!(!["4.2.9", "3.13.7", "4", "", "unknown"].into_iter().any(is_supported));
    }
}
