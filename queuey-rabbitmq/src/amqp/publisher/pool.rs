//! The publishing channels, each leased to one writer at a time.
//!
//! Channels are reused, because opening one takes two round trips. Each lease needs
//! a permit, so that hundreds of queues take turns on a few channels. A stalled queue keeps its channel but
//! releases its permit.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use queuey_core::{Error, Result};
use tokio::sync::{Semaphore, SemaphorePermit};
use tracing::debug;

use crate::{
    amqp::{
        channels::Channel,
        connection::{ConnectionHandle, LiveConnection},
    },
    error::{Refusal, describe},
};

/// Maximum number of permits, unless the option `publish_channels` is higher.
const MAX_CHANNELS: u16 = 128;

/// Minimum age at which a channel is replaced after a nack. RabbitMQ 3.10 may nack forever on a channel whose
/// first publish to a queue happened while that queue lost its leader.
const MIN_REPLACEMENT_AGE: Duration = Duration::from_secs(1);

/// Time for which requests fail without being sent after the broker denied the permission to publish. Each
/// attempt would close a channel, and add an error to the broker's log.
const ACCESS_REFUSED_PAUSE: Duration = Duration::from_millis(500);

/// The channels and permits that all writers share.
pub(super) struct ChannelPool {
    pub(super) connection: ConnectionHandle,
    size: u16,
    permits: Semaphore,
    idle: Mutex<Vec<IdleChannel>>,
    /// Time and content of the broker's recent refusals to let this user publish, by the exchange of the refused events.
    /// The empty name stands for all other messages.
    forbidden: Mutex<HashMap<String, (Instant, Refusal)>>,
}

/// A writer's sole use of a channel in confirm mode. Dropping the lease closes the channel.
pub(super) struct ChannelLease<'a> {
    pub(super) channel: Channel,
    pub(super) live: Arc<LiveConnection>,
    /// `None` after a confirm was late.
    pub(super) permit: Option<SemaphorePermit<'a>>,
    opened_at: Instant,
}

/// A channel without a lease.
struct IdleChannel {
    /// The channel's connection. The reference is weak so that a replaced connection can close.
    owner: Weak<LiveConnection>,
    channel: Channel,
    opened_at: Instant,
}

impl ChannelPool {
    /// Creates a pool that leaves most of the broker's `channel_max` to declares and replacements.
    pub(super) fn new(connection: ConnectionHandle, min_size: u16) -> Self {
        let share = connection.state().live.map_or(MAX_CHANNELS, |live| live.channels.channel_max() / 8);
        let size = share.clamp(2, MAX_CHANNELS).max(min_size);
        let permits = Semaphore::new(size.into());
        ChannelPool { connection, size, permits, idle: Mutex::default(), forbidden: Mutex::default() }
    }

    /// Waits for a permit, and for a channel on a connection that accepts publishes. An `exclusive` lease takes
    /// all permits, and so does each lease near the broker's channel limit, so that the queues take turns on one channel.
    /// Fails only if the connection is permanently closed.
    pub(super) async fn lease(&self, exclusive: bool) -> Result<ChannelLease<'_>> {
        let count = if exclusive || self.connection.is_near_channel_limit() { self.size.into() } else { 1 };
        let permit = Some(self.permits.acquire_many(count).await.map_err(|_| Error::ShutDown)?);
        loop {
            let live = self.connection.ready().await?;
            if let Some((channel, opened_at)) = self.take_idle(&live) {
                return Ok(ChannelLease { channel, live, permit, opened_at });
            }
            match Box::pin(live.confirm_channel()).await {
                Ok(channel) if self.connection.accepts_publishes() => {
                    return Ok(ChannelLease { channel, live, permit, opened_at: Instant::now() });
                }
                Ok(_) => {}
                // The connection broke, or the broker has no free channel.
                Err(error) => {
                    debug!(error = describe(&error), "cannot open a channel for publishing; retrying");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    /// Makes sure that the pool has a channel.
    pub(super) async fn reserve(&self) {
        if self.permits.available_permits() == usize::from(self.size)
            && let Ok(lease) = self.lease(false).await
        {
            self.release(lease, false);
        }
    }

    /// Takes the open channel of `live` that was used last, and drops unusable channels on the way.
    fn take_idle(&self, live: &Arc<LiveConnection>) -> Option<(Channel, Instant)> {
        loop {
            let IdleChannel { owner, channel, opened_at } = self.idle.lock().pop()?;
            if owner.as_ptr() == Arc::as_ptr(live)
                && channel.status().connected()
                && !live.lost.is_cancelled()
            {
                return Some((channel, opened_at));
            }
        }
    }

    /// Returns true if the lease may be used for more messages. Otherwise its writer must wait for the pending
    /// confirms and release the lease, because the channel is unusable or other writers may be waiting.
    pub(super) fn may_extend(&self, lease: &ChannelLease<'_>) -> bool {
        lease.permit.is_some()
            && self.permits.available_permits() > 0
            && lease.channel.status().connected()
            && !lease.live.lost.is_cancelled()
            && !lease.live.replaced.is_cancelled()
            && self.connection.accepts_publishes()
    }

    /// Ends a lease whose publishes were all confirmed. `nacked` is true if any confirm was a nack.
    pub(super) fn release(&self, lease: ChannelLease<'_>, nacked: bool) {
        let needs_replacement = nacked && lease.opened_at.elapsed() >= MIN_REPLACEMENT_AGE;
        let mut idle = self.idle.lock();
        if !needs_replacement && idle.len() < usize::from(self.size) {
            let owner = Arc::downgrade(&lease.live);
            idle.push(IdleChannel { owner, channel: lease.channel, opened_at: lease.opened_at });
        }
    }

    /// Records that this user may not publish to an exchange, or with one of its routing keys.
    pub(super) fn forbid(&self, exchange: &str, refusal: Refusal) {
        let mut forbidden = self.forbidden.lock();
        forbidden.retain(|_, (at, _)| at.elapsed() < ACCESS_REFUSED_PAUSE);
        forbidden.insert(exchange.to_owned(), (Instant::now(), refusal));
    }

    /// Returns the refusal from [`Self::forbid`]. `None` after [`ACCESS_REFUSED_PAUSE`].
    pub(super) fn recent_refusal(&self, exchange: &str) -> Option<Refusal> {
        let forbidden = self.forbidden.lock();
        let (at, refusal) = forbidden.get(exchange)?;
        (at.elapsed() < ACCESS_REFUSED_PAUSE).then(|| refusal.clone())
    }
}

impl ChannelLease<'_> {
    /// Returns true if the lease holds all permits, so that no other writer publishes.
    pub(super) fn is_exclusive(&self) -> bool {
        self.permit.as_ref().is_some_and(|permit| permit.num_permits() > 1)
    }
}
