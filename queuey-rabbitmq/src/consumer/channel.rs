//! Opens, drains and cancels one AMQP consumer. It shares its channel only with the consumers that it replaces.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::future::try_join;
use lapin::types::ShortString;
use tokio_util::sync::CancellationToken;

use super::amqp_consumer::Consumer;
use crate::{
    amqp::{
        acks::{AckSender, ChannelSignals, Stopping},
        barrier::Barrier,
        connection::{LiveConnection, not_connected},
    },
    delivery::{AckHandle, Acks, ConsumeTarget, DeliverySource, SettleServices},
    message::{Received, truncate},
    topology::DeclareError,
};

/// Timeout for cancelling a consumer or closing its channel.
pub(super) const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum length of a consumer tag, which is an AMQP short string.
const MAX_TAG_BYTES: usize = 255;

/// A consumer, and the state with which its deliveries are settled.
pub(super) struct ConsumerChannel {
    pub(super) live: Arc<LiveConnection>,
    pub(super) consumer: Consumer,
    pub(super) source: Arc<DeliverySource>,
    /// Fires when all deliveries are dropped and their acks have reached the broker, or the channel is lost.
    pub(super) ended: CancellationToken,
    /// Fires before the consumer is cancelled.
    cancelling: CancellationToken,
    /// Fires when the consumer is cancelled and the broker has stopped delivering.
    consumer_stopped: CancellationToken,
}

impl ConsumerChannel {
    /// Starts a consumer with a unique tag on a new channel.
    pub(super) async fn open(
        services: &Arc<SettleServices>,
        target: &ConsumeTarget,
        live: Arc<LiveConnection>,
        stopping: &Stopping,
    ) -> Result<Self, DeclareError> {
        let tag = unique_tag(&services.context.options.connection_name, target.queue());
        let lost = live.lost.child_token();
        let cancelling = CancellationToken::new();
        let consumer_stopped = CancellationToken::new();
        let signals = ChannelSignals {
            lost: lost.clone(),
            stopping: stopping.clone(),
            cancelling: cancelling.clone(),
            consumer_stopped: consumer_stopped.clone(),
            _live: live.clone(),
        };
        let consumer = Consumer::start(&live, target, &tag)
            .await
            .map_err(|error| DeclareError::of(error, target.queue()))?;
        let (acks, ended) = AckSender::start(consumer.channel.clone(), target.config.prefetch, signals);
        let source = DeliverySource::new(services.clone(), target, Acks::Channel(acks), &live, lost);
        Ok(ConsumerChannel { live, consumer, source: Arc::new(source), ended, cancelling, consumer_stopped })
    }

    /// Returns a future that starts a consumer with the prefetch of `target` on the same channel, because a new
    /// prefetch applies only to new consumers.
    pub(super) fn start_successor(
        &self,
        target: ConsumeTarget,
    ) -> impl Future<Output = lapin::Result<Self>> + Send + use<> {
        let Acks::Channel(acks) = &self.source.acks else { unreachable!("only a shard has other acks") };
        let prefetch = target.config.prefetch;
        acks.set_prefetch(prefetch);
        let services = self.source.services.clone();
        let tag = unique_tag(&services.context.options.connection_name, target.queue());
        let acks = Acks::Channel(acks.clone());
        let source = DeliverySource::new(services, &target, acks, &self.live, self.source.lost.clone());
        let channel = self.consumer.channel.clone();
        let arguments = self.consumer.arguments.clone();
        let live = self.live.clone();
        let ended = self.ended.clone();
        let cancelling = self.cancelling.clone();
        let consumer_stopped = self.consumer_stopped.clone();
        async move {
            let consuming = channel.consume(target.queue(), tag.as_str(), prefetch, arguments.clone());
            let deliveries = source.lost.run_until_cancelled(consuming).await.ok_or_else(not_connected)??;
            channel.set_barrier(Some(Barrier::Cancel(tag)));
            let consumer = Consumer { channel, deliveries, arguments };
            let source = Arc::new(source);
            Ok(Self { live, consumer, source, ended, cancelling, consumer_stopped })
        }
    }

    /// Puts `successor` in the place of this consumer, and returns this consumer. Only the cancel of a channel's
    /// latest consumer changes how its acks are written.
    pub(super) fn replace(&mut self, successor: Self) -> Self {
        let former = std::mem::replace(self, successor);
        Self { cancelling: CancellationToken::new(), consumer_stopped: CancellationToken::new(), ..former }
    }

    /// Cancels the consumer and requeues its buffered messages. Forwarded deliveries can still be settled, unless the
    /// cancel fails.
    pub(super) async fn cancel(mut self) {
        let Some(rest) = self.stop_before(tokio::time::sleep(CANCEL_TIMEOUT)).await else {
            return self.abandon();
        };
        for received in rest {
            AckHandle::new(self.source.clone(), received.tag, None).requeue_now();
        }
    }

    /// Cancels the consumer and returns its buffered messages. `None` if the cancel fails or `deadline`
    /// resolves first.
    pub(super) async fn stop_before(&mut self, deadline: impl Future<Output = ()>) -> Option<Vec<Received>> {
        self.cancelling.cancel();
        let cancelled = self.consumer.cancel();
        let stopped = async {
            if !cancelled.await {
                return Err(());
            }
            self.consumer_stopped.cancel();
            Ok(())
        };
        // The reply waits behind the deliveries in transit. Decoding them meanwhile frees lapin's copy of each for the next.
        let drained = async {
            let mut rest = Vec::new();
            while let Some(received) = self.consumer.next().await {
                rest.push(received.map_err(drop)?);
            }
            Ok(rest)
        };
        tokio::select! {
            ended = try_join(stopped, drained) => ended.ok().map(|((), rest)| rest),
            () = deadline => None,
        }
    }

    /// Sends `basic.cancel` after the broker has cancelled the consumer. Otherwise RabbitMQ 4.x may keep
    /// delivering to the tag.
    pub(super) async fn confirm_broker_cancel(self) {
        self.source.cancelled.cancel();
        self.cancelling.cancel();
        self.consumer_stopped.cancel();
        let _ = tokio::time::timeout(CANCEL_TIMEOUT, self.consumer.cancel()).await;
    }

    /// Marks all unsettled deliveries as lost, and closes the channel in the background.
    pub(super) fn abandon(self) {
        self.source.lost.cancel();
        // The channel may still be open, and the broker requeues its messages only when it closes.
        tokio::spawn(async move {
            let _ = tokio::time::timeout(CANCEL_TIMEOUT, self.consumer.channel.close()).await;
        });
    }
}

/// Returns the consumer tag `{program}.{queue}.{number}`, truncated to fit and unique in this process.
fn unique_tag(program: &str, queue: &str) -> ShortString {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let number = format!(".{}", NEXT.fetch_add(1, Relaxed));
    let name = format!("{program}.{queue}");
    ShortString::from(format!("{}{number}", truncate(&name, MAX_TAG_BYTES - number.len())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_names_program_and_queue_fits_and_is_never_used_twice() {
        let first = unique_tag("mailer 17", "emails");
        let second = unique_tag("mailer 17", "emails");
        assert!(first.as_str().starts_with("mailer 17.emails."));
        assert_ne!(first, second);
        assert!(unique_tag(&"é".repeat(200), "q").as_str().len() <= MAX_TAG_BYTES);
    }
}
