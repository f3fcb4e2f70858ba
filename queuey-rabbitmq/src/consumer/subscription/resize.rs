//! Changes the prefetch of a subscription on its channel. A broker at its channel limit would refuse a new channel by
//! closing the connection, and then redeliver the running jobs.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering::SeqCst},
};

use queuey_core::QueueConfig;
use tokio::sync::mpsc;

use super::{Item, Subscription};
use crate::{consumer::channel::ConsumerChannel, delivery::ConsumeTarget};

impl Subscription {
    /// Replaces the consumer with one that has this prefetch. Forwards the deliveries of the former consumer until
    /// its cancel has completed.
    ///
    /// # Errors
    ///
    /// Fails if the channel is lost.
    pub(super) async fn resize(
        self: &Arc<Self>,
        active: &mut ConsumerChannel,
        prefetch: u16,
        items: &mpsc::Sender<Item>,
    ) -> lapin::Result<()> {
        self.prefetch.store(prefetch, SeqCst);
        let mut starting = pin!(active.start_successor(self.current_target()));
        let successor = loop {
            tokio::select! {
                biased;
                successor = &mut starting => break successor?,
                Some(Ok(received)) = active.consumer.next() => self.forward(&active.source, received, items).await,
            }
        };
        let former = active.replace(successor);
        self.sources.lock().replace_latest(active);
        let subscription = self.clone();
        let items = items.clone();
        tokio::spawn(async move { subscription.stop_and_forward_rest(former, &items).await });
        Ok(())
    }

    /// Returns the target with the latest prefetch.
    pub(super) fn current_target(&self) -> ConsumeTarget {
        let mut config = QueueConfig::clone(&self.target.config);
        config.prefetch = self.prefetch.load(SeqCst);
        ConsumeTarget { config: Arc::new(config), old_queue: self.target.old_queue.clone() }
    }
}
