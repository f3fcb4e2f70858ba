//! The product and version of the broker, on which the production defaults rely.
//!
//! lapin drops these properties of the broker's greeting. So a second socket reads the greeting, and closes before
//! the login.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use queuey_core::{Envelope, QueueConfig, QueueKind};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::OnceCell,
    time::timeout,
};
use tracing::{info, warn};

use super::Shared;
use crate::amqp::connection::LiveConnection;

const GREETING_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum size of a frame before the client and the broker have agreed on another.
const MAX_GREETING_BYTES: u32 = 8_192;

/// First version of RabbitMQ whose quorum queues deliver strictly by priority.
const STRICT_PRIORITIES: (u32, u32) = (4, 3);

#[derive(Default)]
pub(super) struct Server {
    identified: OnceCell<()>,
    /// True from the greeting of an older broker until the warning.
    must_warn_of_priorities: AtomicBool,
}

impl Shared {
    /// Logs the broker's product and version once, if one of `queues` has the production defaults.
    pub(super) async fn identify_server(&self, queues: &[QueueConfig]) {
        let Some(live) = self.services.connection.state().live else { return };
        if !queues.iter().any(|queue| queue.production) {
            return;
        }
        let identify = async || {
            let Ok(Some(greeting)) = timeout(GREETING_TIMEOUT, read_greeting(&live)).await else { return };
            let [product, version] =
                ["product", "version"].map(|name| text_property(&greeting, name).unwrap_or(""));
            if product.contains("RabbitMQ") {
                info!(version, "the broker is RabbitMQ");
                self.server.must_warn_of_priorities.store(!has_strict_priorities(version), Relaxed);
            } else {
                warn!(
                    ?product,
                    ?version,
                    "the broker is not RabbitMQ; queuey is untested with it, and may lose jobs"
                );
            }
        };
        self.server.identified.get_or_init(identify).await;
    }

    /// Warns of the first job whose priority the broker doesn't follow.
    #[inline]
    pub(super) fn warn_of_priority(&self, job: &Envelope) {
        let pending = &self.server.must_warn_of_priorities;
        if job.priority > 0
            && pending.load(Relaxed)
            && self
                .declared_config(&job.queue)
                .is_ok_and(|queue| queue.production && queue.kind == QueueKind::Quorum)
            && pending.swap(false, Relaxed)
        {
            warn!(
                queue = job.queue,
                "quorum queues follow priorities strictly only from RabbitMQ 4.3 on: upgrade the broker, or give urgent jobs their own queue"
            );
        }
    }
}

/// Returns the payload of the frame `connection.start`.
async fn read_greeting(live: &LiveConnection) -> Option<Vec<u8>> {
    let mut socket = live.peer.connect().await.ok()?;
    socket.write_all(b"AMQP\x00\x00\x09\x01").await.ok()?;
    socket.flush().await.ok()?;
    // The size follows the frame's type and channel.
    socket.read_exact(&mut [0; 3]).await.ok()?;
    let mut payload = vec![0; socket.read_u32().await.ok()?.min(MAX_GREETING_BYTES) as usize];
    socket.read_exact(&mut payload).await.ok()?;
    Some(payload)
}

/// Finds a long string in an encoded table.
fn text_property<'a>(table: &'a [u8], name: &str) -> Option<&'a str> {
    let key = [&[name.len() as u8], name.as_bytes(), b"S"].concat();
    let rest = &table[table.windows(key.len()).position(|window| window == key)? + key.len()..];
    let (size, rest) = rest.split_first_chunk()?;
    str::from_utf8(rest.get(..u32::from_be_bytes(*size) as usize)?).ok()
}

fn has_strict_priorities(version: &str) -> bool {
    let mut numbers = version.split('.').map(|number| number.parse().unwrap_or(0));
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)) >= STRICT_PRIORITIES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_property_is_read_from_a_greeting_unless_it_is_cut_off() {
        let table = b"\x07productS\0\0\0\x07LavinMQ\x07versionS\0\0\0\x052.1";
        assert_eq!(text_property(table, "product"), Some("LavinMQ"));
        assert_eq!(text_property(table, "version"), None);
    }

    #[test]
    fn priorities_are_strict_from_4_3_on() {
        assert_eq!(
            ["3.13.7", "4.2.9", "4.3.0", "4.10.1", ""].map(has_strict_priorities),
            [false, false, true, true, false]
        );
    }
}
