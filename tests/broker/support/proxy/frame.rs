//! A minimal parser of AMQP 0-9-1 and 1.0 that finds the boundaries and names of frames.

use std::{fmt, str::FromStr};

/// Direction in which a frame travels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Direction {
    /// From the client to the broker.
    ToBroker,
    /// From the broker to the client.
    ToClient,
}

/// Identifies a frame in the proxied traffic. The text form is `1>basic.publish#2` or `1<basic.ack#1`.
///
/// Frames are counted per name, connection and direction, so heartbeats and batching don't shift ordinals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Frame {
    /// Number of the connection in the order of acceptance, from 1.
    pub connection: usize,
    /// Direction in which the frame travels.
    pub direction: Direction,
    /// The method, or `content.header`, `content.body`, `heartbeat`, `protocol.header` or `other`. In AMQP
    /// 1.0 the performative, such as `amqp1.flow`.
    pub name: &'static str,
    /// Position among the frames with the same name, connection and direction, from 1.
    pub ordinal: usize,
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let arrow = match self.direction {
            Direction::ToBroker => '>',
            Direction::ToClient => '<',
        };
        write!(f, "{}{arrow}{}#{}", self.connection, self.name, self.ordinal)
    }
}

/// Error for a string that cannot be parsed as a [`Frame`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoFrame(String);

impl fmt::Display for NoFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} names no frame; one looks like 1>basic.publish#2", self.0)
    }
}

impl std::error::Error for NoFrame {}

impl FromStr for Frame {
    type Err = NoFrame;

    fn from_str(text: &str) -> Result<Self, NoFrame> {
        parse(text).ok_or_else(|| NoFrame(text.to_owned()))
    }
}

fn parse(text: &str) -> Option<Frame> {
    let at = text.find(['>', '<'])?;
    let direction = if text[at..].starts_with('>') { Direction::ToBroker } else { Direction::ToClient };
    let (name, ordinal) = text[at + 1..].split_once('#')?;
    let names = METHODS.iter().map(|&(_, _, name)| name).chain([HEADER, BODY, HEARTBEAT, PROTOCOL, OTHER]);
    let names = names.chain(PERFORMATIVES.iter().map(|&(_, name)| name));
    Some(Frame {
        connection: text[..at].parse().ok()?,
        direction,
        name: { names }.find(|known| *known == name)?,
        ordinal: ordinal.parse().ok()?,
    })
}

/// Result of parsing the start of a buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Head {
    /// A complete frame: its name and its length in bytes.
    Frame(&'static str, usize),
    /// An incomplete frame.
    Part,
    /// Another protocol than AMQP, such as TLS.
    Foreign,
}

/// Length of a frame header in bytes: type, channel and payload size.
const PREFIX: usize = 7;
const END: u8 = 0xCE;
/// Maximum payload size in bytes, far above any negotiated limit. A larger size means another protocol.
const LONGEST: usize = 16 << 20;

/// Returns the frame `connection.blocked` or `connection.unblocked`.
pub(super) fn blocked_notice(is_blocked: bool) -> Vec<u8> {
    let method: &[u8] = if is_blocked { b"\0\x0a\0\x3c\x0dlow on memory" } else { b"\0\x0a\0\x3d" };
    [&[1, 0, 0, 0, 0, 0, method.len() as u8], method, &[END]].concat()
}

/// Parses the first frame in `bytes`.
pub(super) fn head(bytes: &[u8]) -> Head {
    if bytes.first() == Some(&b'A') {
        return if bytes.len() < 8 { Head::Part } else { Head::Frame(PROTOCOL, 8) };
    }
    // An AMQP 1.0 frame starts with its size, whose first byte is zero below 16 MiB. AMQP 0-9-1 has no frame
    // type zero.
    if bytes.first() == Some(&0) {
        return amqp1_head(bytes);
    }
    let Some(prefix) = bytes.get(..PREFIX) else { return Head::Part };
    let payload = u32::from_be_bytes([prefix[3], prefix[4], prefix[5], prefix[6]]) as usize;
    if !matches!(prefix[0], 1 | 2 | 3 | 8) || payload > LONGEST {
        return Head::Foreign;
    }
    let length = PREFIX + payload + 1;
    match bytes.get(length - 1) {
        None => Head::Part,
        Some(&END) => Head::Frame(name(prefix[0], &bytes[PREFIX..length - 1]), length),
        Some(_) => Head::Foreign,
    }
}

fn name(kind: u8, payload: &[u8]) -> &'static str {
    match (kind, payload) {
        (1, &[a, b, c, d, ..]) => {
            let (class, method) = (u16::from_be_bytes([a, b]), u16::from_be_bytes([c, d]));
            METHODS.iter().find(|known| (known.0, known.1) == (class, method)).map_or(OTHER, |known| known.2)
        }
        (2, _) => HEADER,
        (3, _) => BODY,
        (8, _) => HEARTBEAT,
        _ => OTHER,
    }
}

fn amqp1_head(bytes: &[u8]) -> Head {
    let &[a, b, c, d, offset, kind, ..] = bytes else { return Head::Part };
    let (length, body) = (u32::from_be_bytes([a, b, c, d]) as usize, usize::from(offset) * 4);
    if kind > 1 || !(8..=length).contains(&body) {
        return Head::Foreign;
    }
    bytes.get(body..length).map_or(Head::Part, |body| Head::Frame(amqp1_name(body), length))
}

fn amqp1_name(body: &[u8]) -> &'static str {
    match performative(body) {
        Some(name) => name,
        None if body.is_empty() => HEARTBEAT,
        None => OTHER,
    }
}

/// Returns the name of the performative at the start of `bytes`, or `None` if it is unknown.
fn performative(bytes: &[u8]) -> Option<&'static str> {
    let ([0, 0x53, code, ..] | [0, 0x80, 0, 0, 0, 0, 0, 0, 0, code, ..]) = bytes else { return None };
    PERFORMATIVES.iter().find(|known| known.0 == *code).map(|known| known.1)
}

const HEADER: &str = "content.header";
const BODY: &str = "content.body";
const HEARTBEAT: &str = "heartbeat";
const PROTOCOL: &str = "protocol.header";
const OTHER: &str = "other";

/// Descriptor codes and names of the frames of AMQP 1.0.
const PERFORMATIVES: &[(u8, &str)] = &[
    (0x10, "amqp1.open"),
    (0x11, "amqp1.begin"),
    (0x12, "amqp1.attach"),
    (0x13, "amqp1.flow"),
    (0x14, "amqp1.transfer"),
    (0x15, "amqp1.disposition"),
    (0x16, "amqp1.detach"),
    (0x17, "amqp1.end"),
    (0x18, "amqp1.close"),
    (0x40, "amqp1.sasl-mechanisms"),
    (0x41, "amqp1.sasl-init"),
    (0x42, "amqp1.sasl-challenge"),
    (0x43, "amqp1.sasl-response"),
    (0x44, "amqp1.sasl-outcome"),
];

/// Class, method and name, from the XML of AMQP 0-9-1 and RabbitMQ's extensions to it.
const METHODS: &[(u16, u16, &str)] = &[
    (10, 10, "connection.start"),
    (10, 11, "connection.start-ok"),
    (10, 20, "connection.secure"),
    (10, 21, "connection.secure-ok"),
    (10, 30, "connection.tune"),
    (10, 31, "connection.tune-ok"),
    (10, 40, "connection.open"),
    (10, 41, "connection.open-ok"),
    (10, 50, "connection.close"),
    (10, 51, "connection.close-ok"),
    (10, 60, "connection.blocked"),
    (10, 61, "connection.unblocked"),
    (10, 70, "connection.update-secret"),
    (10, 71, "connection.update-secret-ok"),
    (20, 10, "channel.open"),
    (20, 11, "channel.open-ok"),
    (20, 20, "channel.flow"),
    (20, 21, "channel.flow-ok"),
    (20, 40, "channel.close"),
    (20, 41, "channel.close-ok"),
    (40, 10, "exchange.declare"),
    (40, 11, "exchange.declare-ok"),
    (40, 20, "exchange.delete"),
    (40, 21, "exchange.delete-ok"),
    (50, 10, "queue.declare"),
    (50, 11, "queue.declare-ok"),
    (50, 20, "queue.bind"),
    (50, 21, "queue.bind-ok"),
    (50, 30, "queue.purge"),
    (50, 31, "queue.purge-ok"),
    (50, 40, "queue.delete"),
    (50, 41, "queue.delete-ok"),
    (50, 50, "queue.unbind"),
    (50, 51, "queue.unbind-ok"),
    (60, 10, "basic.qos"),
    (60, 11, "basic.qos-ok"),
    (60, 20, "basic.consume"),
    (60, 21, "basic.consume-ok"),
    (60, 30, "basic.cancel"),
    (60, 31, "basic.cancel-ok"),
    (60, 40, "basic.publish"),
    (60, 50, "basic.return"),
    (60, 60, "basic.deliver"),
    (60, 70, "basic.get"),
    (60, 71, "basic.get-ok"),
    (60, 72, "basic.get-empty"),
    (60, 80, "basic.ack"),
    (60, 90, "basic.reject"),
    (60, 110, "basic.recover"),
    (60, 111, "basic.recover-ok"),
    (60, 120, "basic.nack"),
    (85, 10, "confirm.select"),
    (85, 11, "confirm.select-ok"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_names_round_trip_through_text() {
        for text in [
            "1>basic.publish#2",
            "12<basic.ack#1",
            "3>protocol.header#1",
            "1<heartbeat#30",
            "3>amqp1.disposition#1",
        ] {
            assert_eq!(text.parse::<Frame>().unwrap().to_string(), text);
        }
        for text in
            ["", "1>basic.publish", "x<basic.ack#1", "1=basic.ack#1", "1>basic.pubish#1", "1>basic.ack#"]
        {
            let error = text.parse::<Frame>().unwrap_err();
            assert_eq!(
                error.to_string(),
                format!("{text:?} names no frame; one looks like 1>basic.publish#2")
            );
        }
    }

    #[test]
    fn a_frame_ends_where_its_size_says() {
        let ack = [1, 0, 1, 0, 0, 0, 4, 0, 60, 0, 80, END];
        let heartbeat = [8, 0, 0, 0, 0, 0, 0, END];
        let disposition =
            [0, 0, 0, 22, 2, 0, 0, 0, 0, 0x53, 0x15, 0xC0, 9, 5, 0x41, 0x43, 0x40, 0x41, 0, 0x53, 0x27, 0x45];
        let mut damaged = ack;
        damaged[11] = 0;
        let table: &[(&[u8], Head)] = &[
            (&[], Head::Part),
            (&ack[..6], Head::Part),
            (&ack[..11], Head::Part),
            (&ack, Head::Frame("basic.ack", 12)),
            (&[&ack[..], &heartbeat].concat(), Head::Frame("basic.ack", 12)),
            (&heartbeat, Head::Frame("heartbeat", 8)),
            (&[1, 0, 1, 0, 0, 0, 4, 0, 99, 0, 99, END], Head::Frame("other", 12)),
            (&[1, 0, 1, 0, 0, 0, 1, 0, END], Head::Frame("other", 9)),
            (b"AMQP\0\0\x09", Head::Part),
            (b"AMQP\0\0\x09\x01", Head::Frame("protocol.header", 8)),
            (&disposition[..5], Head::Part),
            (&disposition[..21], Head::Part),
            (&disposition, Head::Frame("amqp1.disposition", 22)),
            (&[0, 0, 0, 12, 2, 0, 0, 0, 0, 0x53, 0x18, 0x45, 0], Head::Frame("amqp1.close", 12)),
            (&[0, 0, 0, 8, 2, 0, 0, 0], Head::Frame("heartbeat", 8)),
            (&[0; 8], Head::Foreign),
            (&damaged, Head::Foreign),
            (&[1, 0, 1, 0xFF, 0, 0, 0], Head::Foreign),
            (&[0x16, 3, 1, 0, 0, 0, 0], Head::Foreign),
        ];
        for (bytes, expected) in table {
            assert_eq!(head(bytes), *expected, "{bytes:?}");
        }
    }
}
