//! Why a subscription ended, and why it could not be begun again.

use std::{sync::Arc, time::Duration};

use futures_util::StreamExt;

use super::channel::ConsumerChannel;
use crate::{
    amqp::connection::LiveConnection,
    error::{RefusalDuration, describe},
};

/// How long a consumer may take to tell that its channel is gone.
const CONSUMER_ERROR_TIMEOUT: Duration = Duration::from_secs(1);

/// Why the pumping has stopped.
pub(super) enum EndReason {
    /// No more is wanted, but all that has come.
    Stopped,
    StreamDropped,
    BackendClosed,
    /// There will be no connection to publish over, and so none for what follows a run.
    PublisherClosed,
    ConnectionLost,
    /// The broker has ended the subscription; the channel lives.
    Cancelled,
    ChannelClosed(String),
    /// Deliveries that can't be settled now take up its prefetch.
    SlowSettlements,
}

/// Why no more comes.
pub(super) fn end_reason(active: &ConsumerChannel, error: Option<&lapin::Error>) -> EndReason {
    match error {
        _ if !active.live.is_connected() => EndReason::ConnectionLost,
        Some(error) => EndReason::ChannelClosed(describe(error)),
        None if active.channel.status().connected() => EndReason::Cancelled,
        None => EndReason::ChannelClosed("the channel was closed".into()),
    }
}

/// Why an acknowledgement failed. A write fails before anybody knows of the loss, so the consumer is heard, which is told.
pub(super) async fn end_reason_after_failed_ack(active: &mut ConsumerChannel) -> EndReason {
    let consumer_error = async {
        while let Some(received) = active.consumer.next().await {
            // What comes is lost with the channel.
            if let Err(error) = received {
                return Some(error);
            }
        }
        None
    };
    match tokio::time::timeout(CONSUMER_ERROR_TIMEOUT, consumer_error).await {
        Ok(error) => end_reason(active, error.as_ref()),
        Err(_) => EndReason::ChannelClosed("an acknowledgement failed".into()),
    }
}

/// Why a subscription could not be begun again.
pub(super) enum ResubscribeError {
    /// Asking again never helps.
    Permanent(String),
    /// Asking again does not help on this connection.
    WhileConnected(String, Arc<LiveConnection>),
    /// The broker would not; an operator may change that.
    Transient(String),
    /// The connection broke under it.
    Lost(String),
    /// There will be no connection any more.
    ConnectionEnded,
}

impl ResubscribeError {
    pub(super) fn of(why: String, lasts: RefusalDuration, live: Arc<LiveConnection>) -> Self {
        match lasts {
            RefusalDuration::ForNow => ResubscribeError::Transient(why),
            RefusalDuration::WhileConnected => ResubscribeError::WhileConnected(why, live),
            RefusalDuration::ForEver => ResubscribeError::Permanent(why),
        }
    }
}
