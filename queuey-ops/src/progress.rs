//! How far a pass has come, and the wish that it ends.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use tokio::sync::Notify;

/// How far it has come with the dead letters of a queue, for those who show it; and a way to end it early. A clone shares it.
#[derive(Debug, Clone, Default)]
pub struct Progress(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    seen: AtomicU64,
    all: AtomicU64,
    done: AtomicU64,
    is_stopped: AtomicBool,
    stopped: Notify,
}

impl Progress {
    /// How many were looked at, in the pass that is under way.
    pub fn seen(&self) -> u64 {
        self.0.seen.load(Relaxed)
    }

    /// How many there are to look at in it.
    pub fn all(&self) -> u64 {
        self.0.all.load(Relaxed)
    }

    /// How many were found, replayed or removed.
    pub fn done(&self) -> u64 {
        self.0.done.load(Relaxed)
    }

    /// Ends what is under way: what is in hand is finished, all else goes back to where it was. That is for good: whoever goes on
    /// opens the dead letters anew.
    pub fn stop(&self) {
        self.0.is_stopped.store(true, Relaxed);
        self.0.stopped.notify_waiters();
    }

    /// Whether it was told to stop.
    pub fn is_stopped(&self) -> bool {
        self.0.is_stopped.load(Relaxed)
    }

    /// Resolves when it is told to stop.
    pub(crate) async fn stopped(&self) {
        let stopped = self.0.stopped.notified();
        tokio::pin!(stopped);
        stopped.as_mut().enable();
        if !self.is_stopped() {
            stopped.await;
        }
    }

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
