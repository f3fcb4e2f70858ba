//! Opens, drains and cancels one AMQP consumer on its own channel.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::StreamExt;
use lapin::{
    Consumer,
    message::Delivery as Received,
    options::{BasicCancelOptions, BasicConsumeOptions, BasicQosOptions},
    types::{FieldTable, ShortString},
};
use tokio_util::sync::CancellationToken;

use crate::{
    amqp::{
        acks::{AckSender, ChannelSignals},
        channels::Channel,
        connection::LiveConnection,
    },
    delivery::{AckHandle, ConsumeTarget, DeliverySource, SettleServices},
    error::{PRECONDITION_FAILED, Refusal},
    topology::{DeclareError, job_consumer_arguments},
};

/// Timeout for cancelling a consumer or closing its channel.
pub(super) const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum length of a consumer tag, which is an AMQP short string.
const MAX_TAG_BYTES: usize = 255;

/// An AMQP consumer and its channel.
pub(super) struct ConsumerChannel {
    pub(super) live: Arc<LiveConnection>,
    pub(super) channel: Channel,
    pub(super) consumer: Consumer,
    pub(super) source: Arc<DeliverySource>,
    /// Fires when all deliveries are dropped and their acks have reached the broker, or the channel is lost.
    pub(super) ended: CancellationToken,
    /// Fires when the consumer is cancelled and the broker has stopped delivering.
    consumer_stopped: CancellationToken,
    tag: ShortString,
}

impl ConsumerChannel {
    /// Starts a consumer with a unique tag on a new channel.
    pub(super) async fn open(
        services: &Arc<SettleServices>,
        target: &ConsumeTarget,
        live: Arc<LiveConnection>,
        dropped: &CancellationToken,
    ) -> Result<Self, DeclareError> {
        let tag = unique_tag(&services.context.options.connection_name, target.queue());
        let arguments = job_consumer_arguments(&target.config);
        let is_plain = arguments.inner().is_empty();
        let subscribed = match subscribe(&live, target, &tag, arguments).await {
            // The queue is classic: it was created by others, or it is the old queue of `drains`. RabbitMQ
            // 4.3 refuses the timeout on classic queues.
            Err(error) if !is_plain && has_failed_precondition(&error) => {
                subscribe(&live, target, &tag, FieldTable::default()).await
            }
            subscribed => subscribed,
        };
        let (channel, consumer) = subscribed.map_err(|error| DeclareError::of(error, target.queue()))?;
        let lost = live.lost.child_token();
        let consumer_stopped = CancellationToken::new();
        let signals = ChannelSignals {
            lost: lost.clone(),
            dropped: dropped.clone(),
            consumer_stopped: consumer_stopped.clone(),
            _live: live.clone(),
        };
        let (acks, ended) = AckSender::start(channel.clone(), target.config.prefetch, signals);
        let source = DeliverySource::new(services.clone(), target, acks, &live, lost);
        Ok(ConsumerChannel {
            live,
            channel,
            consumer,
            source: Arc::new(source),
            ended,
            consumer_stopped,
            tag,
        })
    }

    /// Cancels the consumer and requeues its buffered messages. Forwarded deliveries can still be settled.
    pub(super) async fn cancel(self) {
        self.cancel_before(tokio::time::sleep(CANCEL_TIMEOUT)).await;
    }

    /// Cancels the consumer and requeues its buffered messages. Abandons the channel, with all its
    /// deliveries, if the cancel fails or `deadline` resolves first.
    pub(super) async fn cancel_before(mut self, deadline: impl Future<Output = ()>) {
        let Some(rest) = self.stop_before(deadline).await else { return self.abandon() };
        for received in rest {
            AckHandle::new(self.source.clone(), received.delivery_tag, None).requeue_now();
        }
    }

    /// Cancels the consumer and returns its buffered messages. `None` if the cancel fails or times out.
    pub(super) async fn stop(&mut self) -> Option<Vec<Received>> {
        self.stop_before(tokio::time::sleep(CANCEL_TIMEOUT)).await
    }

    /// Cancels the consumer and returns its buffered messages. `None` if the cancel fails or `deadline`
    /// resolves first.
    async fn stop_before(&mut self, deadline: impl Future<Output = ()>) -> Option<Vec<Received>> {
        let cancelling = self.channel.basic_cancel(self.tag.clone(), BasicCancelOptions::default());
        let drained = async {
            cancelling.await?;
            self.consumer_stopped.cancel();
            let mut rest = Vec::new();
            while let Some(received) = self.consumer.next().await {
                rest.push(received?);
            }
            Ok::<_, lapin::Error>(rest)
        };
        tokio::select! {
            drained = drained => drained.ok(),
            () = deadline => None,
        }
    }

    /// Sends `basic.cancel` after the broker has cancelled the consumer. Otherwise RabbitMQ 4.x may keep
    /// delivering to the tag.
    pub(super) async fn confirm_broker_cancel(self) {
        self.source.cancelled.cancel();
        self.consumer_stopped.cancel();
        let cancelling = self.channel.basic_cancel(self.tag.clone(), BasicCancelOptions::default());
        let _ = tokio::time::timeout(CANCEL_TIMEOUT, cancelling).await;
    }

    /// Marks all unsettled deliveries as lost, and closes the channel in the background.
    pub(super) fn abandon(self) {
        self.source.lost.cancel();
        // The channel may still be open, and the broker requeues its messages only when it closes.
        tokio::spawn(async move {
            let _ = tokio::time::timeout(CANCEL_TIMEOUT, self.channel.close()).await;
        });
    }
}

/// Starts to consume the queue on a new channel.
async fn subscribe(
    live: &LiveConnection,
    target: &ConsumeTarget,
    tag: &ShortString,
    arguments: FieldTable,
) -> lapin::Result<(Channel, Consumer)> {
    let channel = live.channel().await?;
    channel.basic_qos(target.config.prefetch, BasicQosOptions::default()).await?;
    let (queue, options) = (ShortString::from(target.queue()), BasicConsumeOptions::default());
    let consumer = channel.basic_consume(queue, tag.clone(), options, arguments).await?;
    Ok((channel, consumer))
}

fn has_failed_precondition(error: &lapin::Error) -> bool {
    Refusal::of(error).is_some_and(|refusal| refusal.code == PRECONDITION_FAILED)
}

/// Returns the consumer tag `{program}.{queue}.{number}`, truncated to fit and unique in this process.
fn unique_tag(program: &str, queue: &str) -> ShortString {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let number = format!(".{}", NEXT.fetch_add(1, Relaxed));
    let mut tag = format!("{program}.{queue}");
    let end = (0..=MAX_TAG_BYTES - number.len()).rev().find(|end| tag.is_char_boundary(*end)).unwrap_or(0);
    tag.truncate(end);
    ShortString::from(tag + &number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_names_program_and_queue_fits_and_is_never_used_twice() {
        let (first, second) = (unique_tag("mailer 17", "emails"), unique_tag("mailer 17", "emails"));
        assert!(first.as_str().starts_with("mailer 17.emails."));
        assert_ne!(first, second);
        assert!(unique_tag(&"é".repeat(200), "q").as_str().len() <= MAX_TAG_BYTES);
    }
}
