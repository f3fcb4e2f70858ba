//! Progress counters and cancellation for long operations.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use tokio_util::sync::CancellationToken;

/// Handle for observing and stopping an operation such as a scan, replay or move. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct OperationProgress(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    seen: AtomicU64,
    all: AtomicU64,
    done: AtomicU64,
    stop: CancellationToken,
}

impl OperationProgress {
    /// Returns the number of messages read in the current pass over the queue.
    pub fn seen(&self) -> u64 {
        self.0.seen.load(Relaxed)
    }

    /// Returns the number of messages that were ready when the current pass started.
    pub fn all(&self) -> u64 {
        self.0.all.load(Relaxed)
    }

    /// Returns the total number of messages matched by scans or processed by other operations.
    pub fn done(&self) -> u64 {
        self.0.done.load(Relaxed)
    }

    /// Stops the operation. The current batch is finished, and the other messages are requeued.
    ///
    /// A stop is permanent. To continue, open the dead letters again or use a new `OperationProgress`.
    pub fn stop(&self) {
        self.0.stop.cancel();
    }

    /// Returns `true` if [`stop`](Self::stop) was called.
    pub fn is_stopped(&self) -> bool {
        self.0.stop.is_cancelled()
    }

    /// Waits until [`stop`](Self::stop) has been called.
    pub(crate) async fn stopped(&self) {
        self.0.stop.cancelled().await;
    }

    /// Resets the number of messages read, for a new read through a queue with `all` ready messages.
    pub(crate) fn start_pass(&self, all: u64) {
        self.0.seen.store(0, Relaxed);
        self.0.all.store(all, Relaxed);
    }

    pub(crate) fn record_seen(&self) {
        self.0.seen.fetch_add(1, Relaxed);
    }

    pub(crate) fn record_done(&self, count: usize) {
        self.0.done.fetch_add(count as u64, Relaxed);
    }
}
