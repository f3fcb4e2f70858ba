//! Counts settlements that take more than a second.
//!
//! Their deliveries are unacked, so enough of them would stop the broker from delivering. When they occupy
//! half of a channel's prefetch, the subscription continues on a new channel, up to four channels in all.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use tokio::sync::Notify;

/// Counter of the slow settlements on one consumer channel.
#[derive(Debug)]
pub(crate) struct SlowSettlements {
    prefetch: usize,
    count: AtomicUsize,
    congested: Notify,
}

/// Guard that counts one settlement as slow until it is dropped.
pub(crate) struct SlowGuard(Arc<SlowSettlements>);

impl SlowSettlements {
    pub(crate) fn new(prefetch: u16) -> Arc<Self> {
        Arc::new(SlowSettlements {
            prefetch: prefetch.into(),
            count: AtomicUsize::new(0),
            congested: Notify::new(),
        })
    }

    /// Counts a settlement as slow until the guard is dropped. Notifies `congested` if too many are slow.
    pub(crate) fn enter(self: &Arc<Self>) -> SlowGuard {
        self.count.fetch_add(1, SeqCst);
        if self.is_congested() {
            self.congested.notify_one();
        }
        SlowGuard(self.clone())
    }

    /// Returns `true` if slow settlements occupy at least half of the prefetch.
    pub(crate) fn is_congested(&self) -> bool {
        self.count.load(SeqCst) * 2 >= self.prefetch
    }

    /// Resolves when slow settlements occupy at least half of the prefetch.
    pub(crate) async fn congested(&self) {
        while !self.is_congested() {
            self.congested.notified().await;
        }
    }
}

impl Drop for SlowGuard {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_channel_is_congested_at_half_of_its_prefetch() {
        let slow_settlements = SlowSettlements::new(4);
        let first = slow_settlements.enter();
        assert!(!slow_settlements.is_congested());
        let second = slow_settlements.enter();
        assert!(slow_settlements.is_congested());
        drop((first, second));
        assert!(!slow_settlements.is_congested() && SlowSettlements::new(1).count.load(SeqCst) == 0);
    }
}
