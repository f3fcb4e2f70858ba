//! Reasons for the end of a consumer and for a failed resubscribe.

use std::{sync::Arc, time::Duration};

use super::channel::ConsumerChannel;
use crate::amqp::connection::LiveConnection;

/// Time to wait, after a failed ack, for the consumer to report the channel's error.
const CONSUMER_ERROR_TIMEOUT: Duration = Duration::from_secs(1);

/// Reason that a subscription stopped forwarding from its current consumer.
pub(super) enum EndReason {
    /// The caller's `stop` future resolved. Buffered messages are still forwarded.
    Stopped,
    StreamDropped,
    BackendClosed,
    /// The publish connection is permanently closed, so retries and dead letters can't be published.
    PublisherClosed,
    ConnectionLost,
    /// The broker cancelled the consumer. The channel is still open.
    Cancelled,
    ChannelClosed(String),
    /// Slow settlements occupy at least half of the channel's prefetch.
    SlowSettlements,
}

/// Classifies the end of the consumer's stream. `error` is its last item, if that was an error.
pub(super) fn end_reason(active: &ConsumerChannel, error: Option<String>) -> EndReason {
    if !active.live.is_connected() || active.live.lost.is_cancelled() {
        return EndReason::ConnectionLost;
    }
    match error {
        Some(error) => EndReason::ChannelClosed(error),
        None if active.consumer.is_open() => EndReason::Cancelled,
        None => EndReason::ChannelClosed("the channel was closed".into()),
    }
}

/// Finds the cause of a failed ack. A write can fail before the connection is known to be lost, so this waits
/// for the consumer's error.
pub(super) async fn end_reason_after_failed_ack(active: &mut ConsumerChannel) -> EndReason {
    let consumer_error = async {
        while let Some(received) = active.consumer.next().await {
            // Deliveries are skipped: the broker requeues them when the channel closes.
            if let Err(error) = received {
                return Some(error);
            }
        }
        None
    };
    match tokio::time::timeout(CONSUMER_ERROR_TIMEOUT, consumer_error).await {
        Ok(error) => end_reason(active, error),
        Err(_) => EndReason::ChannelClosed("an acknowledgement failed".into()),
    }
}

/// Failure of one attempt to resubscribe.
pub(super) enum ResubscribeError {
    /// No retry can succeed.
    Permanent(String),
    /// A retry can succeed only on a new connection.
    WhileConnected(String, Arc<LiveConnection>),
    /// The broker refused. A retry may succeed after an operator fixes the cause.
    Transient(String),
    /// The connection was lost, or the attempt timed out.
    Lost(String),
    /// The connection is permanently closed.
    ConnectionEnded,
}
