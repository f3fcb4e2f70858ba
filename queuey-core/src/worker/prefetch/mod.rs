//! The worker's bound on the deliveries of one queue. [`window`] chooses an automatic prefetch within it.
//!
//! The broker's prefetch can't replace this bound, because it applies to one consumer. Each resume and each
//! reconnect creates a consumer with a full prefetch, while the earlier deliveries still wait, run or settle.
//!
//! The permits of running jobs stay with the executor, so that threads don't compete for the counters.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU16, AtomicUsize, Ordering::SeqCst},
    },
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::{
    QueueConfig,
    backend::resize::Resize,
    worker::prefetch::window::{Bounds, MAX_RESERVE_JOBS},
};

pub(crate) mod window;
pub(crate) mod unused_priorities;

/// Maximum number of unsettled deliveries of a queue, as a multiple of its prefetch.
const MAX_UNSETTLED_FACTOR: usize = 4;

/// Counts of the unsettled deliveries of one queue.
#[derive(Default)]
pub(crate) struct Prefetch {
    pub(crate) limit: usize,
    /// Prefetch of the next subscription. It differs from `limit` only on a queue with an automatic prefetch.
    pub(crate) window: AtomicU16,
    /// Sender to the latest subscription. It is `None` or closed unless the backend can resize that subscription.
    pub(crate) resizes: Mutex<Option<mpsc::Sender<Resize>>>,
    /// Number of deliveries that wait or run.
    active: AtomicUsize,
    /// Number of deliveries that wait, run or settle.
    unsettled: AtomicUsize,
    /// The consumers that wait for a permit. A queue has several while its prefetch changes.
    wakers: Mutex<Vec<Waker>>,
}

/// Permit for one unsettled delivery of a queue; released on drop.
pub(crate) struct PrefetchPermit {
    prefetch: Arc<Prefetch>,
    is_active: bool,
}

impl Prefetch {
    pub(crate) fn new(limit: u16) -> Arc<Self> {
        Arc::new(Prefetch { limit: limit.into(), window: limit.into(), ..Prefetch::default() })
    }

    /// Creates the bound for the queue itself. An automatic prefetch needs room for the largest window and its
    /// successor, because the worker can return only the deliveries that it has accepted.
    pub(crate) fn of(config: &QueueConfig, auto: Option<Bounds>) -> Arc<Self> {
        let Some(bounds) = auto else { return Self::new(config.total_prefetch()) };
        let limit = 2 * (bounds.slots + MAX_RESERVE_JOBS);
        let window = config.prefetch.into();
        Arc::new(Prefetch { limit, window, ..Prefetch::default() })
    }

    /// Returns `Ready` if the worker may accept another delivery.
    pub(crate) fn poll_free(&self, cx: &Context<'_>) -> Poll<()> {
        if self.is_full() {
            let mut wakers = self.wakers.lock();
            if !wakers.iter().any(|waker| waker.will_wake(cx.waker())) {
                wakers.push(cx.waker().clone());
            }
            // A permit may have been released before the waker was registered.
            if self.is_full() {
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }

    /// Counts one more delivery, even if the limit is reached.
    pub(crate) fn acquire(self: &Arc<Self>) -> PrefetchPermit {
        self.active.fetch_add(1, SeqCst);
        self.unsettled.fetch_add(1, SeqCst);
        PrefetchPermit { prefetch: self.clone(), is_active: true }
    }

    fn wake(&self) {
        self.wakers.lock().drain(..).for_each(Waker::wake);
    }

    fn is_full(&self) -> bool {
        self.active.load(SeqCst) >= self.limit
            || self.unsettled.load(SeqCst) >= self.limit * MAX_UNSETTLED_FACTOR
    }
}

impl PrefetchPermit {
    /// Returns `true` if the worker receives no further delivery of the queue.
    pub(crate) fn fills_prefetch(&self) -> bool {
        self.prefetch.is_full()
            || self.prefetch.active.load(SeqCst) >= self.prefetch.window.load(SeqCst).into()
    }

    /// Makes room for another delivery, so that a slow settlement doesn't block the queue.
    pub(crate) fn begin_settling(&mut self) {
        if std::mem::take(&mut self.is_active)
            && self.prefetch.active.fetch_sub(1, SeqCst) == self.prefetch.limit
        {
            self.prefetch.wake();
        }
    }
}

impl Drop for PrefetchPermit {
    fn drop(&mut self) {
        self.begin_settling();
        if self.prefetch.unsettled.fetch_sub(1, SeqCst) == self.prefetch.limit * MAX_UNSETTLED_FACTOR {
            self.prefetch.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_free_permit_wakes_each_waiting_consumer() {
        let prefetch = Prefetch::new(1);
        let permit = prefetch.acquire();
        let consumers = [prefetch.clone(), prefetch]
            .map(|prefetch| tokio::spawn(std::future::poll_fn(move |cx| prefetch.poll_free(cx))));
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        drop(permit);
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        assert!(consumers.iter().all(|consumer| consumer.is_finished()));
    }
}
