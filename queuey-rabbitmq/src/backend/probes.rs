//! The frequent requests of a worker, which reuse a channel.

use lapin::options::BasicQosOptions;
use queuey_core::Result;

use super::Shared;
use crate::{
    amqp::{channels::Channel, message::short_name},
    error::{describe, failure},
};

impl Shared {
    pub(super) async fn ping(&self) -> Result<()> {
        // A new channel has this prefetch anyway, and no queue or permission is involved.
        self.probe(|channel| async move { channel.basic_qos(0, BasicQosOptions::default()).await }).await
    }

    /// Returns `true` if `queue` has no ready messages, and a consumer besides the one that asks.
    pub(super) async fn may_have_idle_consumer(&self, queue: &str) -> Result<bool> {
        let (ready, consumers) = self.count(queue).await?;
        let own = 1 + self.consumers.stopped().iter().filter(|stopped| *stopped == queue).count();
        Ok(ready == 0 && consumers > own as u64)
    }

    /// Returns the numbers of ready messages and of consumers. Both are zero if a quorum queue's leader is late.
    pub(super) async fn count(&self, queue: &str) -> Result<(u64, u64)> {
        let name = short_name(queue)?;
        let found = self.probe(|channel| async move { channel.declare_passive(name).await }).await?;
        Ok((found.message_count().into(), found.consumer_count().into()))
    }

    async fn probe<T, F: Future<Output = lapin::Result<T>>>(
        &self,
        ask: impl FnOnce(Channel) -> F,
    ) -> Result<T> {
        let live = self.consume_connection().await?.live().await?;
        let asking = async {
            let channel = match live.channels.take_spare() {
                Some(channel) => channel,
                None => live.channel().await?,
            };
            let answer = ask(channel.clone()).await?;
            live.channels.keep_spare(Some(channel));
            Ok(answer)
        };
        asking.await.map_err(|error| failure(format!("the broker didn't answer: {}", describe(&error))))
    }
}
