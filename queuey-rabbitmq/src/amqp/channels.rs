//! Opens and closes the channels of a connection.
//!
//! A process may need more channels than the broker allows on one connection. A connection with few free channels is
//! therefore replaced. Consumers stay on the old connection until they end; publishes move to the new connection.
//!
//! lapin closes a channel on drop. If the connection is closing at the same time, lapin logs a
//! connection error at ERROR level. So this module closes every channel before its connection.

use std::{
    ops::Deref,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Instant,
};

use futures_util::future::join_all;
use lapin::{
    BasicProperties, Confirmation, Connection, Consumer, ErrorKind, Queue,
    options::{
        BasicAckOptions, BasicConsumeOptions, BasicPublishOptions, BasicQosOptions, QueueDeclareOptions,
    },
    types::{AMQPValue, FieldTable, ShortString, generation::GenError},
};
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{Notify, OnceCell},
};

use super::{
    barrier::{Barrier, MAX_PENDING_COMMANDS},
    channel_limit::{ChannelCheck, ChannelLimit},
    message::Message,
    new_queues::NewQueues,
    sendable::fits_frame,
};

/// RabbitMQ's direct reply-to pseudo-queue. Replies arrive on the channel that sent the request, and each
/// reply address begins with this name.
pub(crate) const DIRECT_REPLY_TO: &str = "amq.rabbitmq.reply-to";

/// Consumer argument for the start position in a stream, and header with the position of a message.
pub(crate) const STREAM_OFFSET: &str = "x-stream-offset";

/// Minimum number of channels reserved for use while a connection is being replaced. The reserve never
/// exceeds half of the broker's limit.
const RESERVED_CHANNELS: u16 = 64;

/// A connection, and the channels on it.
pub(crate) struct Channels {
    pub(crate) connection: Connection,
    check: ChannelCheck,
    new_queues: NewQueues,
    /// Wakes the supervisor after each new channel.
    opened: Notify,
    /// Channels to close before the connection.
    open: Mutex<Vec<Arc<OpenChannel>>>,
    /// Channels that the next declares reuse.
    idle: Mutex<Vec<Channel>>,
}

/// A shared channel. It is closed when the last clone is dropped, or before its connection closes.
#[derive(Clone)]
pub(crate) struct Channel(Arc<CloseOnDrop>);

/// Guard that closes the channel in a background task on drop.
struct CloseOnDrop(Arc<OpenChannel>);

/// A lapin channel that is closed at most once.
struct OpenChannel {
    channel: lapin::Channel,
    /// Size of the largest frame on its connection.
    frame_max: usize,
    new_queues: NewQueues,
    /// Number of acks so far.
    acks: AtomicUsize,
    barrier: Mutex<Option<Barrier>>,
    /// Consumers that end with the channel.
    consumers: Mutex<Vec<Consumer>>,
    closed: OnceCell<()>,
}

impl Channels {
    pub(crate) fn new(connection: Connection, check: ChannelCheck, new_queues: NewQueues) -> Self {
        Channels {
            connection,
            check,
            new_queues,
            opened: Notify::new(),
            open: Mutex::default(),
            idle: Mutex::default(),
        }
    }

    /// Returns the backend's knowledge of the limit on the channels of its user or its node.
    pub(crate) fn shared_limit(&self) -> &ChannelLimit {
        &self.check.limit
    }

    /// Takes an idle channel for the declares of one queue. `None` if there is none.
    pub(crate) fn take_idle(&self) -> Option<Channel> {
        self.idle.lock().pop()
    }

    /// Keeps an open channel for the declares of the next queue. All its declares must have completed,
    /// because the reply to an abandoned declare may close the channel.
    pub(crate) fn keep_idle(&self, channel: Option<Channel>) {
        if let Some(channel) = channel
            && channel.status().connected()
        {
            self.idle.lock().push(channel);
        }
    }

    /// Closes the idle channels.
    pub(crate) fn close_idle(&self) {
        let idle = std::mem::take(&mut *self.idle.lock());
        drop(idle);
    }

    /// Returns how many declares may run at the same time, each on a channel of its own: at most `limit`, and
    /// at most a quarter of the channels that are left. The other channels are needed afterwards. Returns 1 after
    /// the broker has refused a channel.
    pub(crate) fn declare_concurrency(&self, limit: usize) -> usize {
        if self.shared_limit().is_near() {
            return 1;
        }
        (self.left() / 4).clamp(1, limit)
    }

    /// Returns the number of channels that the connection can still open.
    fn left(&self) -> usize {
        let mut open = self.open.lock();
        open.retain(|open| open.is_alive());
        usize::from(self.channel_max()).saturating_sub(open.len())
    }

    /// Returns true if only the reserved channels are left, so that the connection should be replaced.
    pub(crate) fn are_low(&self) -> bool {
        self.left() <= reserve(self.channel_max())
    }

    /// Waits until the channels [are low](Self::are_low). Only one task may wait.
    pub(crate) async fn run_low(&self) {
        while !self.are_low() {
            self.opened.notified().await;
        }
    }

    /// Returns the maximum number of channels on the connection.
    pub(crate) fn channel_max(&self) -> u16 {
        self.connection.configuration().channel_max()
    }

    /// Returns true if so few channels are left that callers should wait for the next connection.
    pub(crate) fn are_exhausted(&self) -> bool {
        self.left() <= reserve(self.channel_max()) / 4
    }

    /// Returns true if the broker allows fewer than [`RESERVED_CHANNELS`] channels per connection.
    pub(crate) fn has_low_limit(&self) -> bool {
        self.channel_max() < RESERVED_CHANNELS
    }

    /// Opens a channel.
    ///
    /// # Errors
    ///
    /// Fails if the connection is broken, or if the connection, its user or its node has no channel left.
    pub(crate) async fn open(&self) -> lapin::Result<Channel> {
        let _turn = Box::pin(self.check.pass()).await?;
        self.open_without_trial().await.inspect_err(|error| self.shared_limit().note(error))
    }

    /// Opens a channel like [`open`](Self::open), although a refusal may close the connection.
    pub(crate) async fn open_without_trial(&self) -> lapin::Result<Channel> {
        let sent = Instant::now();
        let channel = self.connection.create_channel().await?;
        self.new_queues.note_round_trip(sent.elapsed());
        let frame_max = self.connection.configuration().frame_max() as usize;
        let new = Arc::new(OpenChannel {
            channel,
            frame_max,
            new_queues: self.new_queues.clone(),
            acks: AtomicUsize::new(0),
            barrier: Mutex::default(),
            consumers: Mutex::default(),
            closed: OnceCell::new(),
        });
        let mut open = self.open.lock();
        open.retain(|open| open.is_alive());
        open.push(new.clone());
        self.opened.notify_one();
        Ok(Channel(Arc::new(CloseOnDrop(new))))
    }

    /// Closes all channels, then the connection.
    ///
    /// # Errors
    ///
    /// Fails if the close handshake of the connection fails.
    pub(crate) async fn close(&self) -> lapin::Result<()> {
        let open = std::mem::take(&mut *self.open.lock());
        join_all(open.iter().map(|open| open.close())).await;
        self.connection.close(200, "closed by the application".into()).await
    }
}

/// Returns the number of channels reserved for use while a connection is being replaced.
fn reserve(max: u16) -> usize {
    (max / 8).max(RESERVED_CHANNELS).min(max / 2).into()
}

impl Channel {
    /// Publishes a message and waits for its confirm. The first poll fixes the order of the publishes. With
    /// `mandatory`, the broker returns an unroutable message.
    pub(crate) async fn publish(&self, message: &Message, mandatory: bool) -> lapin::Result<Confirmation> {
        let Message { exchange, key, body, .. } = message;
        let options = BasicPublishOptions { mandatory, immediate: false };
        let properties = message.properties();
        let frame_max = self.0.0.frame_max;
        if !fits_frame(&properties, frame_max) {
            return Err(ErrorKind::SerialisationError(Arc::new(GenError::BufferTooSmall(frame_max))).into());
        }
        self.basic_publish(exchange.clone(), key.clone(), options, body, properties).await?.await
    }

    /// Publishes the reply to a request. Ignores errors, because the requester may be gone.
    pub(crate) async fn reply(&self, reply_to: &str, body: Vec<u8>) {
        if let Ok(reply) = Message::raw(reply_to, BasicProperties::default(), body) {
            let _ = self.publish(&reply, false).await;
        }
    }

    /// Sets the prefetch and starts a consumer whose deliveries need an ack. The broker chooses the tag if
    /// `tag` is empty.
    pub(crate) async fn consume(
        &self,
        queue: &str,
        tag: &str,
        prefetch: u16,
        arguments: FieldTable,
    ) -> lapin::Result<Consumer> {
        self.basic_qos(prefetch, BasicQosOptions::default()).await?;
        self.basic_consume(queue.into(), tag.into(), BasicConsumeOptions::default(), arguments).await
    }

    /// Sets the prefetch and consumes a stream from `offset`.
    pub(crate) async fn consume_stream(
        &self,
        stream: &ShortString,
        prefetch: u16,
        offset: AMQPValue,
    ) -> lapin::Result<Consumer> {
        let mut arguments = FieldTable::default();
        arguments.insert(STREAM_OFFSET.into(), offset);
        Ok(self.keep_until_close(self.consume(stream.as_str(), "", prefetch, arguments).await?))
    }

    /// Consumes the replies to this channel's requests. A channel can have only one such consumer.
    pub(crate) async fn consume_replies(&self) -> lapin::Result<Consumer> {
        let options = BasicConsumeOptions { no_ack: true, ..BasicConsumeOptions::default() };
        let replies = self.basic_consume(DIRECT_REPLY_TO.into(), "".into(), options, FieldTable::default());
        Ok(self.keep_until_close(replies.await?))
    }

    /// Keeps lapin from cancelling `consumer` on drop. A cancel that meets the close of its channel ends the connection.
    pub(crate) fn keep_until_close(&self, consumer: Consumer) -> Consumer {
        self.0.0.consumers.lock().push(consumer.clone());
        consumer
    }

    /// Returns the counts of a queue without creating the queue. A refusal closes the channel.
    pub(crate) async fn declare_passive(&self, queue: ShortString) -> lapin::Result<Queue> {
        let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
        self.queue_declare(queue, passive, FieldTable::default()).await
    }

    /// Returns the backend's record of the quorum queues that it may have just created.
    pub(crate) fn new_queues(&self) -> &NewQueues {
        &self.0.0.new_queues
    }

    /// Acknowledges a delivery. The first poll queues the frame.
    pub(crate) async fn basic_ack(&self, tag: u64, options: BasicAckOptions) -> lapin::Result<()> {
        self.0.0.acks.fetch_add(1, Relaxed);
        self.0.0.channel.basic_ack(tag, options).await
    }

    /// Sets the request that protects the last acks before the close. A new channel has none.
    pub(crate) fn set_barrier(&self, barrier: Option<Barrier>) {
        *self.0.0.barrier.lock() = barrier;
    }

    /// Removes the barrier if it cancels the consumer with this tag. The barrier of a later consumer stays.
    pub(crate) fn remove_barrier_of(&self, tag: &ShortString) {
        self.0.0.barrier.lock().take_if(|barrier| matches!(barrier, Barrier::Cancel(own) if own == tag));
    }

    /// Closes the channel for all clones.
    pub(crate) async fn close(&self) {
        self.0.0.close().await;
    }
}

impl Deref for Channel {
    type Target = lapin::Channel;

    fn deref(&self) -> &lapin::Channel {
        &self.0.0.channel
    }
}

impl OpenChannel {
    /// Returns true if the channel is open or still closing.
    fn is_alive(&self) -> bool {
        let status = self.channel.status();
        status.connected() || status.closing()
    }

    /// Closes the channel. Concurrent calls wait for the first call.
    async fn close(&self) {
        let close = || async {
            // Nacks and rejects count as commands too.
            let may_drop_acks = self.acks.load(Relaxed) > MAX_PENDING_COMMANDS / 2;
            let barrier = self.barrier.lock().take();
            let _consumer = match barrier {
                Some(barrier) if may_drop_acks => Some(barrier.pass(&self.channel).await),
                _ => None,
            };
            // The channel may be closed already.
            let _ = self.channel.close(200, "done".into()).await;
            self.consumers.lock().clear();
        };
        self.closed.get_or_init(close).await;
    }
}

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        if self.0.is_alive()
            && let Ok(runtime) = Handle::try_current()
        {
            let open = self.0.clone();
            runtime.spawn(async move { open.close().await });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_is_at_most_half_of_the_channels() {
        assert_eq!([2047, 128, 8, 1].map(reserve), [255, 64, 4, 0]);
    }
}
