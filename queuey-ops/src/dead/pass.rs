//! One pass over the dead letters of a queue, bounded: what is looked at is held back from all others meanwhile, and a broker
//! ends a consumer that holds anything for half an hour.

use std::time::Duration;

use queuey_core::{Result, operate::Reading};
use tokio::time::Instant;

use crate::{letter::Letter, progress::Progress};

/// How long a pass lasts at most.
const MAX_PASS_DURATION: Duration = Duration::from_secs(600);

pub(super) struct Pass {
    reading: Box<dyn Reading>,
    pub(super) progress: Progress,
    deadline: Instant,
    unread: u64,
}

impl Pass {
    /// Starts a pass over the ready messages of `reading`, and reports their number to `progress`.
    pub(super) fn new(reading: Box<dyn Reading>, progress: Progress) -> Self {
        let unread = reading.ready();
        progress.start_pass(unread);
        Pass { reading, progress, deadline: Instant::now() + MAX_PASS_DURATION, unread }
    }

    /// The next letter, with its number in this pass. `None` at the end, once it has lasted for too long, and when it is
    /// stopped.
    pub(super) async fn next(&mut self) -> Result<Option<(u64, Letter)>> {
        if self.unread == 0 || self.progress.is_stopped() || Instant::now() >= self.deadline {
            return Ok(None);
        }
        let read = tokio::select! {
            read = self.reading.next() => read?,
            () = self.progress.stopped() => None,
        };
        Ok(read.map(|read| {
            self.unread -= 1;
            self.progress.record_seen();
            (read.number, Letter::from_message(read.message))
        }))
    }

    /// Removes letters of this pass.
    pub(super) async fn remove(&mut self, numbers: &[u64]) -> Result<()> {
        self.reading.remove(numbers).await
    }

    pub(super) fn unseen(&self) -> u64 {
        self.unread
    }

    pub(super) async fn close(self) {
        self.reading.end().await;
    }
}
