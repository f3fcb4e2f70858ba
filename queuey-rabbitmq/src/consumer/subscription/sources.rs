//! The consumers of a subscription that may have unsettled deliveries.

use std::sync::{Arc, Weak};

use tokio_util::sync::CancellationToken;

use crate::{consumer::channel::ConsumerChannel, delivery::DeliverySource};

/// The current consumer and earlier ones, the oldest first.
#[derive(Clone, Default)]
pub(super) struct Sources(Vec<Tracked>);

#[derive(Clone)]
struct Tracked {
    source: Weak<DeliverySource>,
    /// Fires when the consumer's channel has ended.
    ended: CancellationToken,
    /// True if the channel has a later consumer.
    is_replaced: bool,
}

impl Sources {
    /// Adds the consumer of a new channel, and removes the consumers that have ended.
    pub(super) fn add(&mut self, active: &ConsumerChannel) {
        self.0.retain(|tracked| if tracked.is_replaced { tracked.is_in_use() } else { tracked.is_open() });
        let source = Arc::downgrade(&active.source);
        self.0.push(Tracked { source, ended: active.ended.clone(), is_replaced: false });
    }

    /// Adds a consumer that replaces the latest one on its channel.
    pub(super) fn replace_latest(&mut self, active: &ConsumerChannel) {
        if let Some(latest) = self.0.last_mut() {
            latest.is_replaced = true;
        }
        self.add(active);
    }

    /// Returns the `ended` token of each channel that has yet to end.
    pub(super) fn open_channels(&self) -> Vec<CancellationToken> {
        let open = self.0.iter().filter(|tracked| tracked.is_open() && !tracked.is_replaced);
        open.map(|tracked| tracked.ended.clone()).collect()
    }

    /// Counts the consumers that are active or have unsettled deliveries.
    pub(super) fn count_in_use(&self) -> usize {
        self.0.iter().filter(|tracked| tracked.is_in_use()).count()
    }

    /// Waits until all settlements have reached the broker, or their channel is lost.
    pub(super) async fn flush(&self) {
        let mut is_flushed = false;
        for Tracked { source, ended, is_replaced } in &self.0 {
            if let Some(source) = source.upgrade() {
                source.flush().await;
                is_flushed = true;
            }
            if *is_replaced {
                continue;
            }
            // A channel without a source ends as soon as its settlements are written.
            if !is_flushed {
                ended.cancelled().await;
            }
            is_flushed = false;
        }
    }
}

impl Tracked {
    fn is_open(&self) -> bool {
        !self.ended.is_cancelled()
    }

    fn is_in_use(&self) -> bool {
        self.is_open() && self.source.strong_count() > 0
    }
}
