//! Opens the channels for a worker's retries and dead letters ahead of their use, because the broker may reach its channel
//! limit before then.

use std::sync::Arc;

use super::Shared;
use crate::delivery::SettleServices;

impl Shared {
    /// Starts the task that reserves the channels on each publish connection. Later calls do nothing.
    pub(super) fn reserve_publish_channels(&self) {
        self.reserving.call_once(|| {
            let reserving = keep_reserved(self.services.clone());
            tokio::spawn(self.context.closed.clone().run_until_cancelled_owned(reserving));
        });
    }
}

async fn keep_reserved(services: Arc<SettleServices>) {
    while let Ok(live) = services.connection.ready().await {
        if !live.channels.has_low_limit() {
            services.publisher.reserve_channel().await;
            services.delay_queues.reserve_channel().await;
            let _ = live.ping_channel().await;
        }
        live.ended().await;
    }
}
