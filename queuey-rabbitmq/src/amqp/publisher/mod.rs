//! Publishes messages as mandatory and with confirms. Each caller gets the result of its own message.
//!
//! One writer task owns all publishing channels, so it can match each return and error to a caller.
//! Concurrent requests are written together, and more follow as confirms arrive. There is no batching timer:
//! a single message is sent at once. The messages of one call keep their order; concurrent calls are
//! unordered.
//!
//! The [`channel_scheduler`] picks the channel. A channel has at most 200 messages and 1 MiB in flight, and a
//! body above 64 KiB is alone on its channel (see [`load`]). A queue whose confirms take over a second gets
//! its own channel, a *lane*, until it catches up. There are at most 16 lanes.
//!
//! If a channel closes, its unconfirmed messages are republished with the same ids (see [`channel_failure`]).
//! If the user may not publish, all waiting requests fail with `AccessRefused`, and so do new requests for
//! the next 500 ms.
//!
//! ```text
//! publish ──▶ request queue ──▶ writer ◀──▶ scheduler
//!                                 │ one window of unconfirmed publishes per channel
//!                                 ▼
//!                               broker
//! ```

use std::sync::Arc;

mod load;
mod channel_scheduler;
mod request;
mod request_queue;
mod confirms;
mod window;
mod channel_failure;
mod writer;

pub(crate) use request_queue::Publisher;

use crate::amqp::connection::ConnectionHandle;
use request_queue::RequestQueue;
use writer::PublishWriter;

impl Publisher {
    /// Spawns the writer task, which exits once all clones of the publisher are dropped and its work is done.
    pub(crate) fn start(connection: &ConnectionHandle, channels: u16) -> Self {
        let request_queue = Arc::new(RequestQueue::new());
        tokio::spawn(PublishWriter::new(connection.clone(), request_queue.clone(), channels).run());
        Publisher::new(request_queue, connection.clone())
    }
}
