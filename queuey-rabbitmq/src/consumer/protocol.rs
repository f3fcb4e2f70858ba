//! Starts a consumer over AMQP 0-9-1 or AMQP 1.0, and hides the difference.

use std::{future::ready, io};

use futures_util::StreamExt;
use lapin::{
    options::BasicCancelOptions,
    types::{FieldTable, ShortString},
};
use queuey_core::BoxFuture;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::{
    amqp::{
        acks::{AckSender, ChannelSignals},
        barrier::Barrier,
        channels::Channel,
    },
    amqp1::{Failure, LinkReceiver, OpenError, attach},
    delivery::{Acks, ConsumeTarget, SettleServices},
    error::{PRECONDITION_FAILED, describe, has_code},
    message::Received,
    topology::{DeclareError, job_consumer_arguments},
};

/// A consumer on the broker.
pub(super) enum Consumer {
    /// AMQP 0-9-1, with the arguments that the queue has accepted.
    Channel(Channel, lapin::Consumer, FieldTable),
    /// AMQP 1.0, for retries in place.
    Link(LinkReceiver),
}

/// A new consumer, and the handle that settles its deliveries.
pub(super) struct Started {
    pub(super) consumer: Consumer,
    pub(super) acks: Acks,
    /// Fires when the consumer and its handle have ended.
    pub(super) ended: CancellationToken,
    /// The time at which to try AMQP 1.0 again. `None` unless this consumer is the fallback after its failure.
    pub(super) fallback_until: Option<Instant>,
}

impl Consumer {
    /// Starts a consumer. Uses AMQP 1.0 if the options ask for retries in place and the broker supports them.
    /// After a failure of AMQP 1.0, uses AMQP 0-9-1 and also returns the time at which to try again.
    pub(super) async fn start(
        services: &SettleServices,
        target: &ConsumeTarget,
        tag: &ShortString,
        signals: ChannelSignals,
    ) -> Result<Started, DeclareError> {
        let queue = target.queue();
        let fallback = &services.amqp1.fallback;
        let is_in_place =
            target.old_queue.is_none() && services.context.options.retries_in_place(&target.config);
        let mut failure = if is_in_place { fallback.current() } else { None };
        if is_in_place && failure.is_none() {
            match start_on_link(services, target, tag, &signals).await {
                Ok(started) => return Ok(started),
                Err(OpenError::Unsupported(reason)) => {
                    warn!(queue, reason, "cannot retry in place; using delay queues");
                }
                Err(OpenError::Refused(refusal)) => return Err(DeclareError::refused(&refusal, queue)),
                Err(OpenError::Lost(reason)) if signals.lost.is_cancelled() => {
                    return Err(DeclareError::Lost(io::Error::other(reason).into()));
                }
                Err(OpenError::Lost(reason)) => failure = Some(fallback.begin(&signals.live, reason)),
            }
        }
        let started =
            start_on_channel(target, tag, signals).await.map_err(|error| DeclareError::of(error, queue))?;
        // The warning comes last, because an outage of both protocols is no fallback.
        let Some(Failure { reason, until, .. }) = failure else { return Ok(started) };
        let period = until.saturating_duration_since(Instant::now());
        warn!(
            queue,
            reason,
            ?period,
            "AMQP 1.0 has failed; consuming over AMQP 0-9-1 with delay queues for a period"
        );
        Ok(Started { fallback_until: Some(until), ..started })
    }

    /// Returns the next message or the consumer's error. `None` if the consumer has ended. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Result<Received, String>> {
        match self {
            Consumer::Channel(_, consumer, _) => {
                Some(consumer.next().await?.map(Received::from).map_err(|error| describe(&error)))
            }
            Consumer::Link(link) => link.messages.recv().await,
        }
    }

    /// Stops the deliveries. [`next`](Self::next) still returns those in transit. Returns false on failure.
    pub(super) fn cancel(&self) -> BoxFuture<'static, bool> {
        match self {
            Consumer::Channel(channel, consumer, _) => {
                let (channel, tag) = (channel.clone(), consumer.tag());
                channel.remove_barrier_of(&tag);
                Box::pin(
                    async move { channel.basic_cancel(tag, BasicCancelOptions::default()).await.is_ok() },
                )
            }
            Consumer::Link(link) => {
                link.stop.cancel();
                Box::pin(ready(true))
            }
        }
    }

    /// Returns `true` if deliveries can still be settled.
    pub(super) fn is_open(&self) -> bool {
        match self {
            Consumer::Channel(channel, ..) => channel.status().connected(),
            Consumer::Link(link) => !link.ended.is_cancelled(),
        }
    }

    /// Closes the channel. A link closes by itself when it is marked as lost.
    pub(super) async fn close(self) {
        if let Consumer::Channel(channel, ..) = &self {
            channel.close().await;
        }
    }
}

async fn start_on_link(
    services: &SettleServices,
    target: &ConsumeTarget,
    tag: &ShortString,
    signals: &ChannelSignals,
) -> Result<Started, OpenError> {
    // The other half of the caller's time limit remains for the fallback.
    let limit = services.context.options.publish_timeout / 2;
    let attaching = timeout(limit, attach(&services.amqp1, &target.config, tag.as_str(), signals.clone()));
    let (sender, receiver) = match signals.lost.run_until_cancelled(attaching).await {
        Some(Ok(attached)) => attached?,
        Some(Err(_)) => return Err(OpenError::Lost(format!("no answer within {limit:?}"))),
        None => return Err(OpenError::Lost("the connection is closed".to_owned())),
    };
    info!(queue = target.queue(), "retrying in place");
    let ended = receiver.ended.clone();
    Ok(Started { consumer: Consumer::Link(receiver), acks: Acks::Link(sender), ended, fallback_until: None })
}

async fn start_on_channel(
    target: &ConsumeTarget,
    tag: &ShortString,
    signals: ChannelSignals,
) -> lapin::Result<Started> {
    let arguments = job_consumer_arguments(&target.config);
    let is_plain = arguments.inner().is_empty();
    let subscribe = async |arguments: FieldTable| {
        let channel = signals.live.channel().await?;
        // Before the first delivery, the refusal of a channel repeats no job.
        signals.live.open_kept_channels().await;
        let consumer =
            channel.consume(target.queue(), tag.as_str(), target.config.prefetch, arguments.clone()).await?;
        Ok((channel, consumer, arguments))
    };
    let (channel, consumer, arguments) = match subscribe(arguments).await {
        // The queue is classic: it was created by others, or it is the old queue of `drains`. RabbitMQ 4.3
        // refuses the timeout on classic queues.
        Err(error) if !is_plain && has_code(&error, PRECONDITION_FAILED) => {
            subscribe(FieldTable::default()).await
        }
        subscribed => subscribed,
    }?;
    channel.set_barrier(Some(Barrier::Cancel(tag.clone())));
    let (acks, ended) = AckSender::start(channel.clone(), target.config.prefetch, signals);
    Ok(Started {
        consumer: Consumer::Channel(channel, consumer, arguments),
        acks: Acks::Channel(acks),
        ended,
        fallback_until: None,
    })
}
