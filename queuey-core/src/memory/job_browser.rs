//! A pass over the ready jobs of a queue or a shard. The jobs that it has read return to their places at its end.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    body::Body,
    queue::{self, MemoryQueue},
};
use crate::{
    BoxFuture, Result,
    operate::{Message, Read, Reading},
};

pub(super) struct JobBrowser {
    queue: Arc<MemoryQueue>,
    ready: u64,
    read: u64,
    /// The messages that are read and not removed, by their numbers.
    taken: BTreeMap<u64, queue::Message>,
}

impl JobBrowser {
    pub(super) fn begin(queue: Arc<MemoryQueue>) -> Self {
        JobBrowser { ready: queue.count_ready() as u64, read: 0, taken: BTreeMap::new(), queue }
    }

    fn read_next(&mut self) -> Option<Read> {
        if self.read == self.ready {
            return None;
        }
        let message = self.queue.take_first()?;
        let body = match &message.body {
            Body::Job(job) => job.to_bytes(),
            Body::Malformed(malformed) => malformed.0.clone(),
        };
        self.read += 1;
        self.taken.insert(self.read, message);
        Some(Read::new(self.read, Message::new(body)))
    }
}

impl Reading for JobBrowser {
    fn ready(&self) -> u64 {
        self.ready
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Read>>> {
        Box::pin(async { Ok(self.read_next()) })
    }

    fn remove<'a>(&'a mut self, numbers: &'a [u64]) -> BoxFuture<'a, Result<()>> {
        for number in numbers {
            self.taken.remove(number);
        }
        Box::pin(async { Ok(()) })
    }

    fn end(self: Box<Self>) -> BoxFuture<'static, ()> {
        drop(self);
        Box::pin(async {})
    }
}

impl Drop for JobBrowser {
    fn drop(&mut self) {
        for message in std::mem::take(&mut self.taken).into_values().rev() {
            self.queue.put_first(message);
        }
    }
}
