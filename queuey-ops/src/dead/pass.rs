//! A single read through a queue. It has a time limit, because read messages stay unacked and hidden from
//! other consumers, and the broker closes a consumer that leaves a message unacked for 30 minutes.

use std::time::Duration;

use queuey_core::{Result, operate::Reading};
use tokio::time::Instant;

use crate::{Letter, OperationProgress};

/// Time limit for one pass.
const MAX_PASS_DURATION: Duration = Duration::from_secs(600);

/// Time between two checks for a waiting reader.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// A single read through a queue, limited to the messages that were ready when the read began.
pub(super) struct Pass {
    reading: Box<dyn Reading>,
    pub(super) progress: OperationProgress,
    deadline: Instant,
    unread: u64,
    /// Number of further messages that may stay unacknowledged.
    room: u64,
    started: Instant,
    /// Time of the next check for a waiting reader. `None` before the first batch.
    probe_at: Option<Instant>,
}

impl Pass {
    /// Starts a pass over the ready messages of `reading`, and reports their number to `progress`.
    pub(super) fn new(reading: Box<dyn Reading>, progress: OperationProgress, room: u64) -> Self {
        let unread = reading.ready();
        progress.start_pass(unread);
        let started = Instant::now();
        Pass {
            reading,
            progress,
            deadline: started + MAX_PASS_DURATION,
            unread,
            room,
            started,
            probe_at: None,
        }
    }

    /// Returns the next message and its number in this pass. `None` at the end of the reading, after the
    /// deadline, without room, or after a stop.
    pub(super) async fn next(&mut self) -> Result<Option<(u64, Letter)>> {
        if self.unread == 0 || self.room == 0 || self.progress.is_stopped() || Instant::now() >= self.deadline
        {
            return Ok(None);
        }
        let read = tokio::select! {
            read = self.reading.next() => read?,
            () = self.progress.stopped() => None,
        };
        Ok(read.map(|read| {
            self.unread -= 1;
            self.room -= 1;
            self.progress.record_seen();
            (read.number, Letter::from_message(read.message))
        }))
    }

    /// Returns `true` as soon as another reader waits for the queue, and `false` if none does before `due`.
    ///
    /// The first check comes only after the pass has lasted twice the time that it took to reach its first batch.
    /// Rereading the skipped messages therefore takes at most half the time, however many readers come.
    pub(super) async fn is_awaited_before(&mut self, due: Instant) -> bool {
        let first = Instant::now() + self.started.elapsed().max(PROBE_INTERVAL);
        let probe_at = self.probe_at.get_or_insert(first);
        let until = due.max(Instant::now());
        while *probe_at <= until && !self.progress.is_stopped() {
            tokio::time::sleep_until(*probe_at).await;
            if self.reading.is_awaited().await {
                return true;
            }
            *probe_at = Instant::now() + PROBE_INTERVAL;
        }
        false
    }

    /// Removes the messages with these numbers from the queue.
    pub(super) async fn remove(&mut self, numbers: &[u64]) -> Result<()> {
        self.room += numbers.len() as u64;
        self.reading.remove(numbers).await
    }

    /// Returns the number of messages that this pass has yet to read.
    pub(super) fn unseen(&self) -> u64 {
        self.unread
    }

    /// Ends the pass and requeues the messages that were not removed.
    pub(super) async fn close(self) {
        self.reading.end().await;
    }
}
