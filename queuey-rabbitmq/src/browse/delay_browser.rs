//! Scans a delay queue on a dedicated connection, by the [rules](super::delay_rules) that keep its due times.
//!
//! The scan takes all messages at once, so that even a crash returns them together: a part would return behind the messages
//! of an earlier scan (observed on 4.3). The pace of the socket bounds its memory.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures_util::{FutureExt, StreamExt, future::select_all};
use lapin::{
    Consumer,
    message::Delivery,
    options::{BasicAckOptions, BasicCancelOptions, BasicConsumeOptions, BasicNackOptions, BasicQosOptions},
    types::{FieldTable, ShortString},
};
use queuey_core::{
    BoxFuture, Error, Result,
    operate::{Read, Reading},
};
use queuey_syntax::auxiliary::Auxiliary;
use tokio::time::{Instant, sleep, timeout};

use super::{
    browser::{POLL_INTERVAL, lock_queue, unless_lost},
    delay_rules::{Expiries, Method, Nack, wait_below},
    message::from_amqp,
    queue_level::{level, operator_error},
};
use crate::{
    amqp::{channels::Channel, connection::LiveConnection},
    error::failure,
    message::ReceivedHeaders,
};

/// The largest prefetch. Without one, a quorum queue delivers only 2,000 messages.
const PREFETCH: u16 = u16::MAX;

/// Maximum number of messages in a level that is read. The broker keeps them all in memory meanwhile.
const MAX_MESSAGES: u64 = 500_000;

/// The bytes that each delivery counts for the pace besides its body. They keep about a thousand deliveries in memory.
const DELIVERY_OVERHEAD: usize = 8 << 10;

/// Time without a delivery after which the missing messages count as expired. Each of them adds a millisecond.
const IDLE_TIMEOUT: Duration = Duration::from_millis(300);

/// Maximum wait for a queue that is in use. It exceeds one pass of a run with a rate.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

/// Time limit for a level to take back its messages.
const RETURN_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) struct DelayBrowser {
    live: Arc<LiveConnection>,
    channel: Channel,
    queue: ShortString,
    method: Method,
    /// All except the last have a full prefetch.
    consumers: Vec<Consumer>,
    ready: u64,
    unread: u64,
    expiries: Expiries,
}

impl DelayBrowser {
    /// Locks a delay queue. The first read takes its messages. `version` is that of the connection's node.
    pub(crate) async fn open(
        live: Arc<LiveConnection>,
        queue: ShortString,
        version: Option<(u32, u32)>,
        delivery_limit: Option<i64>,
    ) -> Result<Self> {
        let opening = async {
            let ready = await_turn(&live, &queue).await?;
            let method = Method::choose(queue.as_str(), version, delivery_limit).map_err(failure)?;
            if method != Method::Hold && ready > MAX_MESSAGES {
                return Err(failure(format!(
                    "a level with more than {MAX_MESSAGES} jobs is too large to read"
                )));
            }
            live.pace.overhead.store(DELIVERY_OVERHEAD, Relaxed);
            live.pace.enable();
            let channel = live.channel().await.map_err(|error| operator_error(&error, &queue))?;
            let expiries = Expiries::default();
            Ok(DelayBrowser {
                live: live.clone(),
                channel,
                queue,
                method,
                consumers: Vec::new(),
                ready,
                unread: ready,
                expiries,
            })
        };
        let browser = unless_lost(&live, opening).await;
        if browser.is_err() {
            live.close().await;
        }
        browser
    }

    async fn receive(&mut self) -> Result<Option<Delivery>> {
        let mut was_idle = false;
        if self.consumers.is_empty() && self.unread > 0 {
            // The reader may have waited since the first count.
            self.unread = level(&self.live, &self.queue).await?.ready;
            let consuming = consume(&self.channel, &self.queue, self.method, self.unread).await;
            self.consumers = consuming.map_err(|error| operator_error(&error, &self.queue))?;
        }
        while self.unread > 0 {
            let patience = IDLE_TIMEOUT + Duration::from_millis(self.unread);
            let next = select_all(self.consumers.iter_mut().map(StreamExt::next)).map(|(next, ..)| next);
            match timeout(patience, next).await {
                Ok(Some(Ok(delivery))) => {
                    self.unread -= 1;
                    self.record(&delivery);
                    return Ok(Some(delivery));
                }
                Ok(Some(Err(error))) => return Err(operator_error(&error, &self.queue)),
                Ok(None) => return Err(failure(format!("the broker has ended the scan of {}", self.queue))),
                Err(_) if was_idle => self.unread = 0,
                Err(_) => was_idle = level(&self.live, &self.queue).await?.ready == 0,
            }
        }
        Ok(None)
    }

    fn record(&mut self, delivery: &Delivery) {
        self.live.pace.on_taken(delivery.data.len());
        if let Method::Nack(level) = self.method {
            let due_ms = ReceivedHeaders::of(&delivery.properties).available_at_ms;
            let expires_ms =
                due_ms.map(|ms| ms.saturating_sub(wait_below(level, delivery.routing_key.as_str())));
            self.expiries.add(delivery.delivery_tag, delivery.properties.priority().unwrap_or(0), expires_ms);
        }
    }

    async fn ack(&mut self, tags: &[u64]) -> lapin::Result<()> {
        // An ack would let a full consumer take a new message, which a close returns ahead of older ones.
        self.cancel_all_but(1).await?;
        for tag in tags {
            self.channel.basic_ack(*tag, BasicAckOptions::default()).await?;
            if let Method::Nack(_) = self.method {
                self.expiries.remove(*tag);
            }
        }
        self.sync().await
    }

    /// Cancels the first consumers, and records the messages that have arrived during the scan.
    async fn cancel_all_but(&mut self, kept: usize) -> lapin::Result<()> {
        while self.consumers.len() > kept {
            let mut consumer = self.consumers.remove(0);
            self.channel.basic_cancel(consumer.tag(), BasicCancelOptions::default()).await?;
            while let Some(Some(Ok(delivery))) = consumer.next().now_or_never() {
                self.record(&delivery);
            }
        }
        Ok(())
    }

    /// Waits until the broker's channel has handled all earlier frames.
    async fn sync(&self) -> lapin::Result<()> {
        self.channel.basic_qos(PREFETCH, BasicQosOptions::default()).await
    }

    /// Prepares the close of the channel, which requeues whatever is left.
    async fn requeue(&mut self) -> lapin::Result<()> {
        if self.consumers.is_empty() {
            return Ok(());
        }
        while let Ok(Some(_)) = self.receive().await {}
        if self.method == Method::Hold {
            return Ok(());
        }
        self.cancel_all_but(0).await?;
        if self.method == Method::Close {
            return Ok(());
        }
        for Nack { tag, multiple } in std::mem::take(&mut self.expiries).into_nacks() {
            self.channel.basic_nack(tag, BasicNackOptions { multiple, requeue: true }).await?;
        }
        // A close would drop the nacks that the level has yet to apply. Until then, it counts their consumers.
        loop {
            self.channel.basic_nack(0, BasicNackOptions { multiple: true, requeue: true }).await?;
            self.sync().await?;
            if !level(&self.live, &self.queue).await.is_ok_and(|level| level.consumers > 0) {
                return Ok(());
            }
            sleep(POLL_INTERVAL / 10).await;
        }
    }
}

/// Locks the queue, waits until an earlier scan has returned its messages, and counts them.
async fn await_turn(live: &Arc<LiveConnection>, queue: &ShortString) -> Result<u64> {
    let until = Instant::now() + LOCK_TIMEOUT;
    while Instant::now() < until {
        match lock_queue(live, queue, Auxiliary::Scan).await {
            Ok(_) => {
                let level = level(live, queue).await?;
                if level.consumers == 0 {
                    return Ok(level.ready);
                }
            }
            Err(Error::InUse { .. }) => {}
            Err(error) => return Err(error),
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(Error::InUse { queue: queue.to_string() })
}

/// Starts enough consumers for all messages. A close returns their messages in the order of their tags.
async fn consume(
    channel: &Channel,
    queue: &ShortString,
    method: Method,
    ready: u64,
) -> lapin::Result<Vec<Consumer>> {
    let mut last = 0;
    if method != Method::Hold {
        channel.basic_qos(PREFETCH, BasicQosOptions::default()).await?;
        last = ready / u64::from(PREFETCH);
    }
    let mut consumers = Vec::new();
    for index in 0..=last {
        // A reply would wait behind the messages of the first consumer.
        let options = BasicConsumeOptions { nowait: last > 0, ..BasicConsumeOptions::default() };
        let tag = ShortString::from(format!("scan-{index:02}"));
        consumers.push(channel.basic_consume(queue.clone(), tag, options, FieldTable::default()).await?);
    }
    Ok(consumers)
}

impl Reading for DelayBrowser {
    fn ready(&self) -> u64 {
        self.ready
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Read>>> {
        Box::pin(async {
            let delivery = unless_lost(&self.live.clone(), self.receive()).await?;
            Ok(delivery.map(|it| Read::new(it.delivery_tag, from_amqp(&it.properties, it.data))))
        })
    }

    fn remove<'a>(&'a mut self, numbers: &'a [u64]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async {
            let live = self.live.clone();
            unless_lost(&live, async {
                self.ack(numbers).await.map_err(|error| operator_error(&error, &self.queue))
            })
            .await
        })
    }

    fn end(mut self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let live = self.live.clone();
            live.while_connected(async {
                // After a failure, the close requeues the messages.
                let _ = timeout(RETURN_TIMEOUT, self.requeue()).await;
                self.channel.close().await;
            })
            .await;
            live.close().await;
        })
    }
}

impl Drop for DelayBrowser {
    fn drop(&mut self) {
        self.live.abort();
    }
}
