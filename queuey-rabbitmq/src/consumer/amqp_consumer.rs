//! A consumer on the broker, which yields decoded messages.

use futures_util::StreamExt;
use lapin::{
    options::BasicCancelOptions,
    types::{FieldTable, ShortString},
};

use crate::{
    amqp::{barrier::Barrier, channels::Channel, connection::LiveConnection},
    delivery::ConsumeTarget,
    error::{PRECONDITION_FAILED, describe, has_code},
    message::Received,
    topology::job_consumer_arguments,
};

/// A consumer and its channel.
pub(super) struct Consumer {
    pub(super) channel: Channel,
    pub(super) deliveries: lapin::Consumer,
    /// The arguments that the queue has accepted.
    pub(super) arguments: FieldTable,
}

impl Consumer {
    /// Starts a consumer on a new channel.
    pub(super) async fn start(
        live: &LiveConnection,
        target: &ConsumeTarget,
        tag: &ShortString,
    ) -> lapin::Result<Self> {
        let arguments = job_consumer_arguments(&target.config);
        let is_plain = arguments.inner().is_empty();
        let subscribe = async |arguments: FieldTable| {
            let channel = live.channel().await?;
            // Before the first delivery, the refusal of a channel repeats no job.
            live.open_kept_channels().await;
            let deliveries = channel
                .consume(target.queue(), tag.as_str(), target.config.prefetch, arguments.clone())
                .await?;
            Ok(Consumer { channel, deliveries, arguments })
        };
        let consumer = match subscribe(arguments).await {
            // The queue is classic: it was created by others, or it is the old queue of `drains`. RabbitMQ 4.3
            // refuses the timeout on classic queues.
            Err(error) if !is_plain && has_code(&error, PRECONDITION_FAILED) => {
                subscribe(FieldTable::default()).await
            }
            subscribed => subscribed,
        }?;
        consumer.channel.set_barrier(Some(Barrier::Cancel(tag.clone())));
        Ok(consumer)
    }

    /// Returns the next message or the consumer's error. `None` if the consumer has ended. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Result<Received, String>> {
        Some(self.deliveries.next().await?.map(Received::from).map_err(|error| describe(&error)))
    }

    /// Stops the deliveries. [`next`](Self::next) still returns those in transit. Returns false on failure.
    pub(super) fn cancel(&self) -> impl Future<Output = bool> + Send + use<> {
        let channel = self.channel.clone();
        let tag = self.deliveries.tag();
        channel.remove_barrier_of(&tag);
        async move { channel.basic_cancel(tag, BasicCancelOptions::default()).await.is_ok() }
    }

    /// Returns `true` if deliveries can still be settled.
    pub(super) fn is_open(&self) -> bool {
        self.channel.status().connected()
    }
}
