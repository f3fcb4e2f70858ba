//! A pass over the delayed jobs of a queue and its shards. As on RabbitMQ, no job becomes ready during the pass.

use std::sync::Arc;

use tokio::time::Instant;

use super::{delay::Position, queue::MemoryQueue};
use crate::{
    BoxFuture, Envelope, Result, clock,
    operate::{DUE_HEADER, Message, Read, Reading},
};

pub(super) struct DelayBrowser {
    /// The jobs by their numbers. `None` for a removed job.
    jobs: Vec<Option<(Arc<MemoryQueue>, Position, Envelope)>>,
    next: usize,
}

impl DelayBrowser {
    pub(super) fn begin(queues: &[Arc<MemoryQueue>]) -> Self {
        let mut jobs = Vec::new();
        for queue in queues {
            jobs.extend(
                queue.take_delayed().into_iter().map(|(position, job)| Some((queue.clone(), position, job))),
            );
        }
        DelayBrowser { jobs, next: 0 }
    }
}

impl Reading for DelayBrowser {
    fn ready(&self) -> u64 {
        self.jobs.len() as u64
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Read>>> {
        let read = self.jobs.get(self.next).and_then(Option::as_ref).map(|(_, (due, _), job)| {
            let mut message = Message::new(job.to_bytes());
            let due_ms = clock::now_ms() + clock::millis(*due - Instant::now());
            message.headers.insert(DUE_HEADER.to_owned(), due_ms.into());
            Read::new(self.next as u64, message)
        });
        self.next += 1;
        Box::pin(async { Ok(read) })
    }

    fn remove<'a>(&'a mut self, numbers: &'a [u64]) -> BoxFuture<'a, Result<()>> {
        for number in numbers {
            self.jobs.get_mut(*number as usize).and_then(Option::take);
        }
        Box::pin(async { Ok(()) })
    }

    fn end(self: Box<Self>) -> BoxFuture<'static, ()> {
        drop(self);
        Box::pin(async {})
    }
}

impl Drop for DelayBrowser {
    fn drop(&mut self) {
        for (queue, position, job) in self.jobs.drain(..).flatten() {
            queue.return_delayed(position, job);
        }
    }
}
