//! Scans a queue with an exclusive consumer on a dedicated connection.
//!
//! Only messages to remove are acked. Closing the channel requeues the rest in order, whereas a nack changes
//! the order on RabbitMQ 3.10. A quorum queue treats the close as a consumer crash, and counts it towards its
//! delivery limit. From 4.3 on, a nack keeps the order and isn't counted, so the scan nacks there (observed
//! on 3.10, 4.0 and 4.3). On 4.0 to 4.2, a scan of jobs therefore starts with small windows, and reports each
//! job's count, so that its caller can stop in time.
//!
//! Scanned messages stay unacknowledged. A fixed prefetch would therefore stop the scan, and an unlimited
//! prefetch would load the whole queue at once. So the scan uses *windows*: when a consumer's prefetch is
//! full, the consumer is cancelled and a new consumer continues. The cancelled consumer's messages stay
//! unacknowledged. The broker requeues messages in the order of their consumer tags, for up to 32 consumers
//! (observed on 3.10 and 4.3, classic and quorum).
//!
//! Quorum queues ignore the exclusive flag of consumers, and there is a gap between two windows. So a scan of
//! `q` also declares the exclusive queue `q.scan` as a lock, which the broker deletes with the connection.
//! A scan that waits for the lock declares the exclusive queue `q.next.scan`, by which the holder learns of it.

use std::{sync::Arc, time::Duration};

use futures_util::StreamExt;
use lapin::{
    options::{
        BasicAckOptions, BasicCancelOptions, BasicConsumeOptions, BasicNackOptions, BasicQosOptions,
        QueueDeclareOptions, QueueDeleteOptions,
    },
    types::{AMQPValue, FieldTable, ShortString},
};
use queuey_core::{
    BoxFuture, Error, Result,
    operate::{Read, Reading},
};
use queuey_syntax::auxiliary::Auxiliary;
use tokio::time::Instant;

use super::{
    confirmation::confirmed_level,
    message::from_amqp,
    queue_level::{level, operator_error},
    windows::{CAUTIOUS_WINDOW_SIZES, FIRST_WINDOW_SIZE, MAX_WINDOWS, count_following, next_window_size},
};
use crate::{
    amqp::{
        barrier::Barrier,
        channels::Channel,
        connection::{Dialler, LiveConnection},
        message::short_name,
    },
    error::{ACCESS_REFUSED, PRECONDITION_FAILED, RESOURCE_LOCKED, Refusal, failure, has_code},
    message::{ReceivedHeaders, truncate},
    topology::{ARG_CONSUMER_TIMEOUT, headers::HEADER_ACQUIRED_COUNT},
};

/// Time for which a scan may leave a message unacknowledged: one day. From RabbitMQ 4.3 on, a quorum queue
/// otherwise requeues the message after its own timeout (default 30 minutes), and silently ignores a later
/// ack.
const CONSUMER_TIMEOUT_MS: i64 = 24 * 3_600_000;

/// Maximum wait for a queue that is in use. The broker releases a lock shortly after its connection closes, and
/// a rate-limited replay shortly after it has noticed the waiting scan.
pub(super) const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum wait for the requeue at the end of a scan. It leaves a waiting scan time to get the lock.
const RETURN_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause between two tries to lock a queue, and between two counts of its messages.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Time without a delivery after which the scan checks whether another client has emptied the queue.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Property in which a cautious scan reports the earlier deliveries of a job, if it has any. A publish ignores it.
const DELIVERY_COUNT_PROPERTY: &str = "delivery-count";

/// One scan of a queue from its head. Messages stay in the queue unless they are removed.
pub(crate) struct QueueBrowser {
    live: Arc<LiveConnection>,
    channel: Channel,
    queue: ShortString,
    /// Number of ready messages when the scan began. The scan reads at most this many.
    ready: u64,
    /// True if the scan holds the lock of a dead-letter queue that had no consumer. A queue of jobs may gain a worker
    /// at any time.
    is_only_reader: bool,
    delivered: u64,
    /// Number of the first messages of the scan that are all removed.
    removed_front: u64,
    /// Total body size of the delivered messages.
    bytes: u64,
    /// Number of consumers started so far.
    windows: usize,
    window: Window,
    /// Arguments for the consumer of each window.
    arguments: FieldTable,
    /// The message that `first_delivery_count` read ahead.
    first: Option<Read>,
    /// True if a nack doesn't count towards the delivery limit. Detected by [`HEADER_ACQUIRED_COUNT`].
    nack_is_uncounted: bool,
    /// True for a queue of jobs on RabbitMQ 4.0 to 4.2, where each prefetched job gains a redelivery.
    is_cautious: bool,
    /// Channel of [`probe_waiting`](Self::probe_waiting), because a refusal closes its channel.
    probes: Option<Channel>,
    /// False once a probe has failed, for example for lack of permission.
    may_probe: bool,
}

/// One consumer of a scan. When its prefetch is full, a new consumer continues the scan.
struct Window {
    consumer: lapin::Consumer,
    /// Prefetch of the consumer.
    size: u16,
    /// Number of messages read from this consumer and not removed.
    unacked: u16,
    /// Lower bound of this window's delivery tags.
    first: u64,
}

impl QueueBrowser {
    /// Connects, locks the queue and starts a scan. `has_jobs` is `false` for a dead-letter queue.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`], [`Error::InUse`], or a permission or connection error.
    pub(crate) async fn open(dialler: &Dialler, queue: &str, has_jobs: bool) -> Result<Self> {
        let queue = short_name(queue)?;
        let live = dialler.dial().await?;
        let until = Instant::now() + LOCK_TIMEOUT;
        let mut has_waited = false;
        let browser = loop {
            match unless_lost(&live, Self::open_on(live.clone(), queue.clone(), has_waited, has_jobs)).await {
                Err(Error::InUse { .. }) if Instant::now() < until => {
                    // This fails if another scan already waits, which has the same effect.
                    live.while_connected(lock_queue(&live, &queue, Auxiliary::NextScan)).await;
                    tokio::time::sleep(POLL_INTERVAL).await;
                    has_waited = true;
                }
                browser => break browser,
            }
        };
        if browser.is_err() {
            live.close().await;
        }
        browser
    }

    /// Locks the queue and starts a scan on an existing connection.
    async fn open_on(
        live: Arc<LiveConnection>,
        queue: ShortString,
        has_waited: bool,
        has_jobs: bool,
    ) -> Result<Self> {
        let is_cautious = has_jobs && matches!(live.node_version(), Some((4, 0..=2)));
        let has_lock = lock_queue(&live, &queue, Auxiliary::Scan).await?;
        let mut found = confirmed_level(&live, &queue).await?;
        // The broker may still be requeuing the messages of the previous scan.
        let until = Instant::now() + LOCK_TIMEOUT;
        while has_waited && Instant::now() < until {
            tokio::time::sleep(POLL_INTERVAL).await;
            let before = found.ready;
            found = level(&live, &queue).await?;
            if found.ready == before {
                break;
            }
        }
        let mut arguments = FieldTable::default();
        arguments.insert(ARG_CONSUMER_TIMEOUT.into(), AMQPValue::LongLongInt(CONSUMER_TIMEOUT_MS));
        let size = if is_cautious { CAUTIOUS_WINDOW_SIZES[0] } else { FIRST_WINDOW_SIZE };
        let open = async |arguments: &FieldTable| {
            let channel = live.channel().await?;
            let window = Window::open(&channel, &queue, 0, size, arguments).await?;
            Ok((channel, window))
        };
        let mut opened = open(&arguments).await;
        if opened.as_ref().is_err_and(|error| has_code(error, PRECONDITION_FAILED)) {
            // Classic queues of RabbitMQ 4.3 refuse the consumer timeout argument.
            arguments = FieldTable::default();
            opened = open(&arguments).await;
        }
        let (channel, window) = opened.map_err(|error| consume_error(&error, &queue))?;
        Ok(QueueBrowser {
            live,
            channel,
            queue,
            ready: found.ready,
            is_only_reader: has_lock && !has_jobs && found.consumers == 0,
            delivered: 0,
            removed_front: 0,
            bytes: 0,
            windows: 1,
            window,
            arguments,
            first: None,
            nack_is_uncounted: false,
            is_cautious,
            probes: None,
            may_probe: true,
        })
    }

    /// Returns the broker's delivery count of the first message, or 0 if the queue is empty. Call this at
    /// most once, before `read`.
    pub(crate) async fn first_delivery_count(&mut self) -> Result<u32> {
        let (first, count) = unless_lost(&self.live.clone(), self.receive()).await?.unzip();
        self.first = first;
        Ok(count.unwrap_or(0))
    }

    /// Returns the next message. `None` at the end of the scan.
    pub(crate) async fn read(&mut self) -> Result<Option<Read>> {
        match self.first.take() {
            Some(first) => Ok(Some(first)),
            None => Ok(unless_lost(&self.live.clone(), self.receive()).await?.map(|(read, _)| read)),
        }
    }

    /// Receives the next message with its delivery count. `None` after `ready` messages, after
    /// [`MAX_WINDOWS`] consumers, or if the queue is empty.
    async fn receive(&mut self) -> Result<Option<(Read, u32)>> {
        while self.delivered < self.ready {
            if self.window.unacked == self.window.size && !self.open_next_window().await? {
                return Ok(None);
            }
            match tokio::time::timeout(IDLE_TIMEOUT, self.window.consumer.next()).await {
                Ok(Some(Ok(delivery))) => {
                    self.window.unacked += 1;
                    self.delivered += 1;
                    self.bytes += delivery.data.len() as u64;
                    let headers = delivery.properties.headers().as_ref();
                    self.nack_is_uncounted |=
                        headers.is_some_and(|headers| headers.contains_key(HEADER_ACQUIRED_COUNT));
                    let count = ReceivedHeaders::of(&delivery.properties).delivery_count.unwrap_or(0);
                    let mut message = from_amqp(&delivery.properties, delivery.data);
                    if self.is_cautious && count > 0 {
                        message.properties.insert(DELIVERY_COUNT_PROPERTY.to_owned(), count.into());
                    }
                    return Ok(Some((Read::new(delivery.delivery_tag, message), count)));
                }
                Ok(Some(Err(error))) => return Err(operator_error(&error, &self.queue)),
                Ok(None) => return Err(failure(format!("the broker has ended the scan of {}", self.queue))),
                Err(_) if level(&self.live, &self.queue).await?.ready == 0 => return Ok(None),
                Err(_) => {}
            }
        }
        Ok(None)
    }

    /// Cancels the consumer and starts the next one. Returns false if [`MAX_WINDOWS`] is reached.
    async fn open_next_window(&mut self) -> Result<bool> {
        if self.windows == MAX_WINDOWS {
            return Ok(false);
        }
        let tag = self.window.consumer.tag();
        let cancelled = self.channel.basic_cancel(tag, BasicCancelOptions::default()).await;
        cancelled.map_err(|error| operator_error(&error, &self.queue))?;
        let size = match CAUTIOUS_WINDOW_SIZES.get(self.windows) {
            Some(&size) if self.is_cautious => size,
            _ => next_window_size(
                self.windows,
                self.ready - self.delivered,
                self.bytes / self.delivered.max(1),
            ),
        };
        let opening = Window::open(&self.channel, &self.queue, self.windows, size, &self.arguments);
        self.window = opening.await.map_err(|error| consume_error(&error, &self.queue))?;
        self.window.first = self.delivered + 1;
        self.windows += 1;
        Ok(true)
    }

    /// Acks the messages with these delivery tags, and waits until the broker has received the acks.
    pub(crate) async fn remove(&mut self, numbers: &[u64]) -> Result<()> {
        unless_lost(&self.live.clone(), self.ack(numbers)).await
    }

    async fn ack(&mut self, numbers: &[u64]) -> Result<()> {
        // One ack for a whole batch costs the broker far less, but it would also remove any earlier message.
        let (front, others) = numbers.split_at(count_following(self.removed_front, numbers));
        let acks = front.last().map(|last| (last, true)).into_iter();
        for (number, multiple) in acks.chain(others.iter().map(|number| (number, false))) {
            let removed = self.channel.basic_ack(*number, BasicAckOptions { multiple }).await;
            removed.map_err(|error| operator_error(&error, &self.queue))?;
        }
        self.removed_front += front.len() as u64;
        self.window.unacked -= numbers.iter().filter(|number| **number >= self.window.first).count() as u16;
        // The broker handles a channel's frames in order, so this reply comes after the acks.
        let sync = self.channel.basic_qos(self.window.size, BasicQosOptions { global: false }).await;
        sync.map_err(|error| operator_error(&error, &self.queue))
    }

    /// Fails with `RESOURCE_LOCKED` if another scan waits. Unlike a passive declare, deleting a missing queue is
    /// no error, so the broker logs nothing. The delete also removes this scan's own announcement.
    async fn probe_waiting(&mut self) -> lapin::Result<()> {
        let channel = match self.probes.take() {
            Some(channel) => channel,
            None => self.live.channel().await?,
        };
        let options = QueueDeleteOptions { if_unused: true, if_empty: true, nowait: false };
        channel.queue_delete(lock_queue_name(&self.queue, Auxiliary::NextScan), options).await?;
        self.probes = Some(channel);
        Ok(())
    }

    /// Requeues the remaining messages, waits for the broker, and closes the connection.
    pub(crate) async fn end(self) {
        self.live.while_connected(self.requeue_rest()).await;
        if self.is_only_reader {
            self.live.while_connected(tokio::time::timeout(RETURN_TIMEOUT, self.until_returned())).await;
        }
        self.live.close().await;
    }

    async fn requeue_rest(&self) {
        let tag = self.window.consumer.tag();
        if self.nack_is_uncounted
            && self.channel.basic_cancel(tag, BasicCancelOptions::default()).await.is_ok()
        {
            self.channel.set_barrier(None);
            let all = BasicNackOptions { multiple: true, requeue: true };
            // If the nack fails, closing the channel requeues the messages.
            let _ = self.channel.basic_nack(0, all).await;
        }
        self.channel.close().await;
    }

    /// A quorum queue counts the scan's consumers until it has written their requeue to its disk.
    async fn until_returned(&self) {
        while level(&self.live, &self.queue).await.is_ok_and(|level| level.consumers > 0) {
            tokio::time::sleep(POLL_INTERVAL / 10).await;
        }
    }
}

/// Runs a step of a scan. A scan has no time limit, so the step must end with the connection.
pub(super) async fn unless_lost<T>(
    live: &LiveConnection,
    step: impl Future<Output = Result<T>>,
) -> Result<T> {
    live.while_connected(step).await.unwrap_or_else(|| Err(failure("the scan has lost its connection")))
}

/// Declares the exclusive queue of this kind. Returns `false` if the user may not declare it.
///
/// # Errors
///
/// [`Error::InUse`] if another scan holds the lock, or a connection error.
pub(super) async fn lock_queue(
    live: &Arc<LiveConnection>,
    queue: &ShortString,
    kind: Auxiliary<'_>,
) -> Result<bool> {
    let options = QueueDeclareOptions { exclusive: true, ..QueueDeclareOptions::default() };
    let declare = async {
        let channel = live.channel().await?;
        channel.queue_declare(lock_queue_name(queue, kind), options, FieldTable::default()).await?;
        channel.close().await;
        Ok(())
    };
    let Err(error) = declare.await else { return Ok(true) };
    match Refusal::of(&error) {
        Some(Refusal { code: RESOURCE_LOCKED, .. }) => Err(Error::InUse { queue: queue.to_string() }),
        // A user with only read permission scans without the lock.
        Some(Refusal { code: ACCESS_REFUSED, .. }) => Ok(false),
        _ => Err(operator_error(&error, queue)),
    }
}

/// Returns the name of a lock, with the queue name truncated so that the result fits in 255 bytes.
fn lock_queue_name(queue: &ShortString, kind: Auxiliary<'_>) -> ShortString {
    ShortString::from(kind.name(truncate(queue.as_str(), 255 - kind.name("").len())))
}

impl Window {
    async fn open(
        channel: &Channel,
        queue: &ShortString,
        index: usize,
        size: u16,
        arguments: &FieldTable,
    ) -> lapin::Result<Self> {
        channel.basic_qos(size, BasicQosOptions { global: false }).await?;
        let exclusive = BasicConsumeOptions { exclusive: true, ..BasicConsumeOptions::default() };
        let tag = ShortString::from(format!("scan-{index:02}"));
        let consumer = channel.basic_consume(queue.clone(), tag, exclusive, arguments.clone()).await?;
        channel.set_barrier(Some(Barrier::Cancel(consumer.tag())));
        Ok(Window { consumer, size, unacked: 0, first: 0 })
    }
}

/// Converts an error of `basic.consume`. A conflict with another consumer becomes [`Error::InUse`].
fn consume_error(error: &lapin::Error, queue: &ShortString) -> Error {
    match Refusal::of(error) {
        Some(Refusal { code: ACCESS_REFUSED, text }) if text.contains("exclusive") => {
            Error::InUse { queue: queue.to_string() }
        }
        _ => operator_error(error, queue),
    }
}

impl Reading for QueueBrowser {
    fn ready(&self) -> u64 {
        self.ready
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Read>>> {
        Box::pin(self.read())
    }

    fn remove<'a>(&'a mut self, numbers: &'a [u64]) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.remove(numbers))
    }

    fn is_awaited(&mut self) -> BoxFuture<'_, bool> {
        Box::pin(async {
            if !self.may_probe {
                return false;
            }
            let live = self.live.clone();
            let Some(Err(error)) = live.while_connected(self.probe_waiting()).await else { return false };
            self.may_probe = has_code(&error, RESOURCE_LOCKED);
            self.may_probe
        })
    }

    fn end(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin((*self).end())
    }
}

impl Drop for QueueBrowser {
    /// Aborts the connection. The broker treats that as a crash, and requeues the unacknowledged messages.
    fn drop(&mut self) {
        self.live.abort();
    }
}
