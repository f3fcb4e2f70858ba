//! One subscription on one channel: made, drained, given up.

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

/// How long the broker may take to end a subscription where somebody waits for that.
pub(super) const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

/// A consumer tag is an AMQP short string.
const MAX_TAG_BYTES: usize = 255;

/// A subscription that is under way.
pub(super) struct ConsumerChannel {
    pub(super) live: Arc<LiveConnection>,
    pub(super) channel: Channel,
    pub(super) consumer: Consumer,
    pub(super) source: Arc<DeliverySource>,
    /// Fires when all of its deliveries are gone and their ends have reached the broker, or the channel is gone.
    pub(super) ended: CancellationToken,
    /// Fires when the broker delivers nothing more.
    consumer_stopped: CancellationToken,
    tag: ShortString,
}

impl ConsumerChannel {
    /// Subscribes on a channel of its own, under a tag that was never used before.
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
            // The queue is classic: it was created by others, or it is the old queue of `drains`. RabbitMQ 4.3 refuses
            // the timeout on classic queues.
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

    /// Ends the subscription and hands back what was not passed on. The deliveries that were stay good.
    pub(super) async fn cancel(self) {
        self.cancel_before(tokio::time::sleep(CANCEL_TIMEOUT)).await;
    }

    /// The same. Where the broker has not answered by `deadline`, all deliveries are lost.
    pub(super) async fn cancel_before(mut self, deadline: impl Future<Output = ()>) {
        let Some(rest) = self.stop_before(deadline).await else { return self.abandon() };
        for received in rest {
            AckHandle::new(self.source.clone(), received.delivery_tag, None).requeue_now();
        }
    }

    /// Ends the subscription, and gives what was not passed on; nothing where the broker does not answer.
    pub(super) async fn stop(&mut self) -> Option<Vec<Received>> {
        self.stop_before(tokio::time::sleep(CANCEL_TIMEOUT)).await
    }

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

    /// Tells the broker that the tag is not used any more, although the broker has ended it itself: one of the 4.x series
    /// may go on to deliver to it.
    pub(super) async fn confirm_broker_cancel(self) {
        self.source.cancelled.cancel();
        self.consumer_stopped.cancel();
        let cancelling = self.channel.basic_cancel(self.tag.clone(), BasicCancelOptions::default());
        let _ = tokio::time::timeout(CANCEL_TIMEOUT, cancelling).await;
    }

    /// The channel is gone, and with it the claim on all that was not settled.
    pub(super) fn abandon(self) {
        self.source.lost.cancel();
        // Where it is not gone, it must be, or what was received over it stays out for ever.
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

/// A tag by which an operator knows the program and the queue; its number makes it unique on every connection.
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
