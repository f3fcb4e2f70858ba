//! In-memory streams for cancel logs.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

use crate::{
    BoxFuture, Error, Result,
    cancel::{CANCEL_RETENTION, CancelStreams, StreamReader},
    signal::Signal,
};

/// Maximum number of messages in one read.
const MAX_READ: usize = 64;

/// The retained messages of a stream, each with its offset and the time of its append.
type Messages = VecDeque<(u64, Instant, Vec<u8>)>;

/// The streams of a backend, by name.
pub(super) type StreamMap = Arc<Mutex<HashMap<String, watch::Sender<Messages>>>>;

/// Access to the streams of a backend.
pub(super) struct MemoryStreams {
    pub(super) streams: StreamMap,
    pub(super) closed: Arc<Signal>,
}

struct Reader {
    stream: watch::Receiver<Messages>,
    next_offset: u64,
}

impl MemoryStreams {
    fn find(&self, name: &str) -> Result<watch::Sender<Messages>> {
        if self.closed.is_cancelled() {
            return Err(Error::ShutDown);
        }
        let streams = self.streams.lock();
        streams.get(name).cloned().ok_or_else(|| Error::NoQueue(name.to_owned()))
    }
}

impl CancelStreams for MemoryStreams {
    fn declare<'a>(&'a self, stream: &'a str) -> BoxFuture<'a, Result<()>> {
        self.streams.lock().entry(stream.to_owned()).or_default();
        Box::pin(async { Ok(()) })
    }

    /// The queue is an ordinary stream, and never expires.
    fn announce<'a>(&'a self, queue: &'a str, _: Duration) -> BoxFuture<'a, Result<()>> {
        self.declare(queue)
    }

    fn append<'a>(&'a self, stream: &'a str, body: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.find(stream)?.send_modify(|messages| {
                messages.push_back((end_offset(messages), Instant::now(), body));
                while messages.front().is_some_and(|(_, at, _)| at.elapsed() > CANCEL_RETENTION) {
                    messages.pop_front();
                }
            });
            Ok(())
        })
    }

    fn subscribe<'a>(&'a self, stream: &'a str, offset: u64) -> BoxFuture<'a, Result<Box<dyn StreamReader>>> {
        Box::pin(async move {
            let reader = Reader { stream: self.find(stream)?.subscribe(), next_offset: offset };
            Ok(Box::new(reader) as Box<dyn StreamReader>)
        })
    }
}

impl StreamReader for Reader {
    fn readable(&mut self) -> BoxFuture<'_, ()> {
        let next_offset = self.next_offset;
        Box::pin(
            async move { drop(self.stream.wait_for(|messages| end_offset(messages) > next_offset).await) },
        )
    }

    fn read<'a>(&'a mut self, messages: &'a mut Vec<(u64, Vec<u8>)>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            self.stream.has_changed().map_err(|_| Error::ShutDown)?;
            let stored = self.stream.borrow();
            let start = stored.partition_point(|(offset, ..)| *offset < self.next_offset);
            for (offset, _, body) in stored.range(start..).take(MAX_READ) {
                messages.push((*offset, body.clone()));
                self.next_offset = offset + 1;
            }
            Ok(self.next_offset >= end_offset(&stored))
        })
    }
}

fn end_offset(messages: &Messages) -> u64 {
    messages.back().map_or(0, |(offset, ..)| offset + 1)
}
