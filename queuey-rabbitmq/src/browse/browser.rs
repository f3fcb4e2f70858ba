//! A pass over the messages of a queue: an exclusive consumer on a connection of its own, which acknowledges what is to be
//! removed and nothing else. The rest is returned by closing the channel, which keeps its order; a nack does not on 3.10. To a quorum
//! queue a closed channel is a crash of its consumer, and counts towards its delivery limit. From 4.3 on a nack does not count, and keeps
//! the order (observed on 3.10, 4.0 and 4.3).
//!
//! What is read stays unacknowledged, so a limit on that would end the pass, and without one the client would take in the whole
//! queue at once. So it is consumed in windows: once one is full, its consumer is cancelled, which keeps what it holds, and
//! another one goes on. The broker returns what a channel has held consumer by consumer in the order of their tags, as long as
//! there are no more than 32 (observed on 3.10 and 4.3, classic and quorum).
//!
//! Quorum queues don't know exclusive consumers, and there is a moment between two windows. So whoever reads `q` also has the queue
//! `q.scan`, which belongs to his connection alone and ends with it.

use std::{sync::Arc, time::Duration};

use futures_util::StreamExt;
use lapin::{
    options::{
        BasicAckOptions, BasicCancelOptions, BasicConsumeOptions, BasicNackOptions, BasicQosOptions,
        QueueDeclareOptions,
    },
    types::{AMQPValue, FieldTable, ShortString},
};
use queuey_core::{
    BoxFuture, Error, Result,
    operate::{Read, Reading},
};
use tokio::time::Instant;

use super::{
    message::from_amqp,
    queue_level::{level, operator_error},
};
use crate::{
    amqp::{
        channels::Channel,
        connection::{Dialler, LiveConnection},
        message::short_name,
    },
    error::{ACCESS_REFUSED, PRECONDITION_FAILED, RESOURCE_LOCKED, Refusal, failure},
    message::delivery_count,
    topology::{ARG_CONSUMER_TIMEOUT, headers::HEADER_ACQUIRED_COUNT},
};

/// How many windows a pass has at most.
const MAX_WINDOWS: usize = 30;

/// How many messages the first window has: enough for most queues, and little enough where each is large.
const FIRST_WINDOW_SIZE: u16 = 1_000;

/// About how many bytes a window may have, once the size of the messages is known.
pub(crate) const MAX_WINDOW_BYTES: u64 = 32 * 1024 * 1024;

/// How long a pass may have a message in hand, in milliseconds: a day. From 4.3 on a quorum queue takes back what it has not been answered for
/// after half an hour, or what it says itself, and tells nobody whose answer comes later.
const CONSUMER_TIMEOUT_MS: i64 = 24 * 3_600_000;

/// How long a pass may seem to go on whose connection is closed: the broker cleans up after it a moment later.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// How long nothing comes before the pass looks whether there is anything left: others may have deleted it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct QueueBrowser {
    live: Arc<LiveConnection>,
    channel: Channel,
    queue: ShortString,
    ready: u64,
    delivered: u64,
    bytes: u64,
    windows: usize,
    window: Window,
    /// What its consumers ask for.
    arguments: FieldTable,
    /// A message that was looked at before it was wanted.
    first: Option<Read>,
    /// Whether the broker tells what was returned from what a crash has left, as one does that says how often a message was acquired.
    nack_is_uncounted: bool,
}

struct Window {
    consumer: lapin::Consumer,
    /// How many messages it can hold.
    size: u16,
    /// How many it holds.
    unacked: u16,
    /// The number of its first message at least.
    first: u64,
}

impl QueueBrowser {
    /// Begins a pass.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`], [`Error::InUse`], or why there is no connection.
    pub(crate) async fn open(dialler: &Dialler, queue: &str) -> Result<Self> {
        let (queue, live) = (short_name(queue)?, LiveConnection::new(dialler.dial().await?));
        let until = Instant::now() + LOCK_TIMEOUT;
        let browser = loop {
            match Self::open_on(live.clone(), queue.clone()).await {
                Err(Error::InUse { .. }) if Instant::now() < until => {
                    tokio::time::sleep(LOCK_TIMEOUT / 20).await;
                }
                browser => break browser,
            }
        };
        if browser.is_err() {
            live.close().await;
        }
        browser
    }

    async fn open_on(live: Arc<LiveConnection>, queue: ShortString) -> Result<Self> {
        lock_queue(&live, &queue).await?;
        let ready = level(&live, &queue).await?.ready;
        let mut arguments = FieldTable::default();
        arguments.insert(ARG_CONSUMER_TIMEOUT.into(), AMQPValue::LongLongInt(CONSUMER_TIMEOUT_MS));
        let open = async |arguments: &FieldTable| {
            let channel = live.channel().await?;
            let window = Window::open(&channel, &queue, 0, FIRST_WINDOW_SIZE, arguments).await?;
            Ok((channel, window))
        };
        let mut opened = open(&arguments).await;
        if let Err(error) = &opened
            && Refusal::of(error).is_some_and(|refusal| refusal.code == PRECONDITION_FAILED)
        {
            // A classic queue of 4.3 knows no such limit, and refuses whoever names one.
            arguments = FieldTable::default();
            opened = open(&arguments).await;
        }
        let (channel, window) = opened.map_err(|error| consume_error(&error, &queue))?;
        Ok(QueueBrowser {
            live,
            channel,
            queue,
            ready,
            delivered: 0,
            bytes: 0,
            windows: 1,
            window,
            arguments,
            first: None,
            nack_is_uncounted: false,
        })
    }

    /// How often the broker has counted that the first message came back.
    pub(crate) async fn first_delivery_count(&mut self) -> Result<u32> {
        let (first, count) = self.receive().await?.unzip();
        self.first = first;
        Ok(count.unwrap_or(0))
    }

    pub(crate) async fn read(&mut self) -> Result<Option<Read>> {
        match self.first.take() {
            Some(first) => Ok(Some(first)),
            None => Ok(self.receive().await?.map(|(read, _)| read)),
        }
    }

    /// The next message, and how often it came back.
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
                    let count = delivery_count(&delivery.properties).unwrap_or(0);
                    let message = from_amqp(&delivery.properties, delivery.data);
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

    /// Opens the next window, unless there were as many as a pass can have.
    async fn open_next_window(&mut self) -> Result<bool> {
        if self.windows == MAX_WINDOWS {
            return Ok(false);
        }
        let tag = self.window.consumer.tag();
        let cancelled = self.channel.basic_cancel(tag, BasicCancelOptions::default()).await;
        cancelled.map_err(|error| operator_error(&error, &self.queue))?;
        let average = (self.bytes / self.delivered.max(1)).max(1);
        let size = (MAX_WINDOW_BYTES / average).clamp(FIRST_WINDOW_SIZE.into(), u16::MAX.into());
        let size = u16::try_from(size).unwrap_or(u16::MAX);
        let opening = Window::open(&self.channel, &self.queue, self.windows, size, &self.arguments);
        self.window = opening.await.map_err(|error| consume_error(&error, &self.queue))?;
        self.window.first = self.delivered + 1;
        self.windows += 1;
        Ok(true)
    }

    pub(crate) async fn remove(&mut self, numbers: &[u64]) -> Result<()> {
        for number in numbers {
            let removed = self.channel.basic_ack(*number, BasicAckOptions::default()).await;
            removed.map_err(|error| operator_error(&error, &self.queue))?;
            if *number >= self.window.first {
                self.window.unacked -= 1;
            }
        }
        // The broker does one thing after the other on a channel: once this is answered, they are removed.
        let sync = self.channel.basic_qos(self.window.size, BasicQosOptions { global: false }).await;
        sync.map_err(|error| operator_error(&error, &self.queue))
    }

    /// Returns what is left, and resolves once it is back.
    pub(crate) async fn end(self) {
        let tag = self.window.consumer.tag();
        if self.nack_is_uncounted
            && self.channel.basic_cancel(tag, BasicCancelOptions::default()).await.is_ok()
        {
            let all = BasicNackOptions { multiple: true, requeue: true };
            // Where this fails, closing does the same.
            let _ = self.channel.basic_nack(0, all).await;
        }
        // The broker answers once it has done all that came before.
        self.channel.close().await;
        self.live.close().await;
    }
}

/// Makes sure that nobody else reads the queue.
///
/// # Errors
///
/// [`Error::InUse`] where somebody does, or the state of the connection.
async fn lock_queue(live: &Arc<LiveConnection>, queue: &ShortString) -> Result<()> {
    let options = QueueDeclareOptions { exclusive: true, ..QueueDeclareOptions::default() };
    let declare = async {
        let channel = live.channel().await?;
        channel.queue_declare(lock_queue_name(queue), options, FieldTable::default()).await?;
        channel.close().await;
        Ok(())
    };
    let Err(error) = declare.await else { return Ok(()) };
    match Refusal::of(&error) {
        Some(Refusal { code: RESOURCE_LOCKED, .. }) => Err(Error::InUse { queue: queue.to_string() }),
        // Whoever may only read goes without it.
        Some(Refusal { code: ACCESS_REFUSED, .. }) => Ok(()),
        _ => Err(operator_error(&error, queue)),
    }
}

/// The name of the lock; that of a queue may be as long as names can be.
fn lock_queue_name(queue: &ShortString) -> ShortString {
    let (name, suffix) = (queue.as_str(), ".scan");
    let end = (0..=name.len().min(255 - suffix.len())).rev().find(|end| name.is_char_boundary(*end));
    ShortString::from(format!("{}{suffix}", &name[..end.unwrap_or(0)]))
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
        Ok(Window { consumer, size, unacked: 0, first: 0 })
    }
}

/// Why a window could not be opened.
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

    fn end(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin((*self).end())
    }
}

impl Drop for QueueBrowser {
    /// A connection without an owner is a crash to the broker, which returns what it held.
    fn drop(&mut self) {
        self.live.abort();
    }
}
