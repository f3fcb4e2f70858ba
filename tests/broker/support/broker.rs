//! Finds the shared broker, and skips tests if it is missing.

use std::{env, io::Write};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::proxy::split;

/// Returns the URL of the shared broker, from `AMQP_URL`.
///
/// If the variable is unset or empty, reports the test as skipped and returns `None`:
/// `let Some(url) = shared_broker() else { return };`.
///
/// # Panics
///
/// Panics instead of skipping if `QUEUEY_BROKER_REQUIRED` is set.
pub fn shared_broker() -> Option<String> {
    let url = env::var("AMQP_URL").ok().filter(|url| !url.is_empty());
    if url.is_none() {
        skip("QUEUEY_BROKER_REQUIRED", "AMQP_URL is not set");
    }
    url
}

/// Returns true if the broker at `url` is RabbitMQ 4.3 or later, without TLS. Otherwise reports the test as
/// skipped.
pub async fn can_retry_in_place(url: &str) -> bool {
    let can =
        url.starts_with("amqp:") && version(url).await.expect("the broker states its version") >= (4, 3);
    if !can {
        report_skipped("tests of retry_in_place need RabbitMQ 4.3 or later, without TLS");
    }
    can
}

/// Reads the major and minor version from `connection.start`. Returns `None` if the broker doesn't send them.
async fn version(url: &str) -> Option<(u32, u32)> {
    const KEY: &[u8] = b"\x07versionS";
    let mut socket = TcpStream::connect(split(url).1).await.ok()?;
    socket.write_all(b"AMQP\0\0\x09\x01").await.ok()?;
    socket.read_exact(&mut [0; 3]).await.ok()?;
    let mut start = vec![0; socket.read_u32().await.ok()? as usize];
    socket.read_exact(&mut start).await.ok()?;
    let at = start.windows(KEY.len()).position(|bytes| bytes == KEY)?;
    let text = String::from_utf8_lossy(start.get(at + KEY.len() + size_of::<u32>()..)?);
    let mut numbers = text.split('.').map_while(|number| number.parse().ok());
    numbers.next().zip(numbers.next())
}

/// Reports the current test as skipped.
///
/// # Panics
///
/// Panics if the environment variable named by `required` is set.
pub(crate) fn skip(required: &str, why: &str) {
    assert!(env::var_os(required).is_none(), "{why}, and {required} is set");
    report_skipped(&format!("{why} (scripts/test sets up the servers)"));
}

fn report_skipped(why: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    // The test harness captures `eprintln!` and shows the output only for failed tests.
    let _ = writeln!(std::io::stderr(), "SKIPPED: {test}: {why}");
}
