//! Publishing: every message mandatory and confirmed, and every caller told what became of its own.
//!
//! One task writes. It takes in all that was asked for since it looked last, and writes as much of it as there is room for on
//! its channels; as confirms come in, more follows. Nobody else writes there, so that what the broker returns or refuses can be
//! told to the one it concerns. Which message goes where is decided by the [`channel_scheduler`], which does no I/O.
//!
//! ```text
//! publish ────▶ request queue ────▶ writer ◀──▶ scheduler: ordinary channels, lanes of late queues, one for suspects
//!                                     │ window, one for each channel: under way
//!                                     ▼
//!                                 the broker     the channel died: what is in doubt is written again, same id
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
    /// Starts the writer; it ends when the last clone of the publisher is gone.
    pub(crate) fn start(connection: &ConnectionHandle, channels: u16) -> Self {
        let request_queue = Arc::new(RequestQueue::new());
        tokio::spawn(PublishWriter::new(connection.clone(), request_queue.clone(), channels).run());
        Publisher::new(request_queue, connection.clone())
    }
}
