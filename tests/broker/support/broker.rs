//! The broker that tests share, and the version of a broker.

use std::{
    env,
    io::{Read, Write},
    net::TcpStream,
    sync::OnceLock,
};

use crate::{
    node::{require_nodes, start_shared_node},
    proxy::split,
    require,
};

/// Returns the URL of the shared broker: `AMQP_URL`, or without that variable a private node, which the first
/// call starts and which ends with this process.
pub fn shared_broker() -> String {
    static PRIVATE: OnceLock<String> = OnceLock::new();
    env::var("AMQP_URL").ok().filter(|url| !url.is_empty()).unwrap_or_else(|| {
        require_nodes();
        PRIVATE.get_or_init(start_shared_node).clone()
    })
}

/// Ends the test as not run unless the broker at `url` is RabbitMQ 4.3 or later, without TLS.
#[track_caller]
pub fn require_4_3(url: &str) {
    require(broker_version(url) >= (4, 3), "RabbitMQ 4.3");
}

/// Returns the major and minor version of the broker at `url`, or `(0, 0)` for a URL with TLS.
///
/// The call blocks, so `url` must not lead through a [`Proxy`](crate::Proxy).
pub fn broker_version(url: &str) -> (u32, u32) {
    if url.starts_with("amqp:") { read_version(url).expect("the broker states its version") } else { (0, 0) }
}

/// Reads the version from `connection.start`. Returns `None` if the broker doesn't send it.
fn read_version(url: &str) -> Option<(u32, u32)> {
    const KEY: &[u8] = b"\x07versionS";
    let mut socket = TcpStream::connect(split(url).1).ok()?;
    socket.write_all(b"AMQP\0\0\x09\x01").ok()?;
    let mut header = [0; 7];
    socket.read_exact(&mut header).ok()?;
    let mut start = vec![0; u32::from_be_bytes(*header.last_chunk()?) as usize];
    socket.read_exact(&mut start).ok()?;
    let at = start.windows(KEY.len()).position(|bytes| bytes == KEY)?;
    let text = String::from_utf8_lossy(start.get(at + KEY.len() + size_of::<u32>()..)?);
    let mut numbers = text.split('.').map_while(|number| number.parse().ok());
    numbers.next().zip(numbers.next())
}

/// Returns the options with which the delayed jobs of classic queues wait in hold queues.
pub fn with_hold_queues() -> queuey::RabbitMqOptions {
    queuey::RabbitMqOptions::default().holds(queuey::rabbitmq_settings::Holds::AsQueue)
}
