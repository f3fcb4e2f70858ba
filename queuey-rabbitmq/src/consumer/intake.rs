//! The subscription to an intake queue. A task takes each delivery at once, so that large bodies can wait in a file.

use std::{io, sync::Arc, time::Duration};

use futures_util::StreamExt;
use lapin::{
    Consumer,
    message::Delivery,
    options::{BasicAckOptions, BasicCancelOptions, BasicNackOptions},
    types::ShortString,
};
use queuey_core::{
    __private::{BodyPlace, Spill},
    BoxFuture, Error, Result,
    backend::{INTAKE_PREFETCH, IntakeConsumer},
    events::Message,
};
use tokio::{sync::mpsc, time::timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    amqp::{channels::Channel, connection::Side},
    error::{describe, failure},
    message::read_foreign,
};

/// Maximum number of messages in a group. The broker delivers the next group while a worker moves this one.
const MAX_GROUP: usize = INTAKE_PREFETCH as usize / 2;

/// Size from which a group takes no further message.
const MAX_GROUP_BYTES: usize = 512 << 10;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The delivery tag that stands for all unacknowledged messages of a channel.
const ALL_DELIVERIES: u64 = 0;

/// A delivery with the place of its body, or the reason for the end of the consumer.
type IntakeDelivery = Result<(Delivery, BodyPlace), String>;

pub(crate) struct IntakeSubscription {
    queue: String,
    arrivals: mpsc::UnboundedReceiver<IntakeDelivery>,
    /// The task that owns the consumer, and ends with it.
    task: AbortOnDropHandle<()>,
    channel: Channel,
    side: Arc<Side>,
    bodies: Arc<Spill>,
    /// The group whose bodies are being read. It outlasts a cancelled `receive`.
    reading: Option<BoxFuture<'static, io::Result<Vec<Delivery>>>>,
    /// Tag of the last message that was returned and awaits its ack.
    last_tag: Option<u64>,
    /// Tag of the consumer if its messages are nacked before the close. `None` if the close returns them.
    nacking_consumer: Option<ShortString>,
}

impl IntakeSubscription {
    pub(crate) fn new(
        queue: &str,
        mut consumer: Consumer,
        channel: Channel,
        side: Arc<Side>,
        bodies: &Arc<Spill>,
    ) -> Self {
        let (sender, arrivals) = mpsc::unbounded_channel();
        let live = side.live.clone();
        let name = queue.to_owned();
        let spill = bodies.clone();
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let why = loop {
                let mut delivery = match live.lost.run_until_cancelled(consumer.next()).await {
                    Some(Some(Ok(delivery))) => delivery,
                    Some(Some(Err(error))) => break describe(&error),
                    Some(None) => break "the broker has cancelled it".to_owned(),
                    None => break "the connection is lost".to_owned(),
                };
                let place = spill.add(&name, &delivery.data);
                live.pace.on_taken(delivery.data.len());
                if place.moved_bytes() > 0 {
                    delivery.data = Vec::new();
                    spill.wait_for_room().await;
                }
                let _ = sender.send(Ok((delivery, place)));
            };
            let _ = sender.send(Err(why));
        }));
        let queue = queue.to_owned();
        let bodies = bodies.clone();
        IntakeSubscription {
            queue,
            arrivals,
            task,
            channel,
            side,
            bodies,
            reading: None,
            last_tag: None,
            nacking_consumer: None,
        }
    }

    /// Makes the close nack the messages of this consumer. RabbitMQ 4.3 counts no nack towards a delivery limit, unlike a closed channel.
    pub(crate) fn nack_at_close(&mut self, consumer: ShortString) {
        self.nacking_consumer = Some(consumer);
    }

    /// Returns the unacknowledged messages to their queue, and closes the channel.
    async fn return_messages(&mut self) {
        // The cancel comes first, because the broker would deliver the nacked messages again.
        if let Some(tag) = &self.nacking_consumer
            && self.channel.basic_cancel(tag.clone(), BasicCancelOptions::default()).await.is_ok()
        {
            self.channel.remove_barrier_of(tag);
            let all = BasicNackOptions { multiple: true, requeue: true };
            let _ = self.channel.basic_nack(ALL_DELIVERIES, all).await;
        }
        self.channel.close().await;
    }

    /// Waits for a delivery, and returns those that have arrived. Cancel safe.
    async fn next_group(&mut self) -> Result<Vec<(Delivery, BodyPlace)>> {
        let mut arrival = self.arrivals.recv().await.unwrap_or_else(|| Err("its task has ended".to_owned()));
        let mut group = Vec::new();
        let mut bytes = 0;
        loop {
            let (delivery, place) = arrival.map_err(|why| self.ended(&why))?;
            bytes += delivery.data.len() + place.moved_bytes();
            group.push((delivery, place));
            if group.len() >= MAX_GROUP || bytes >= MAX_GROUP_BYTES {
                return Ok(group);
            }
            let Ok(next) = self.arrivals.try_recv() else { return Ok(group) };
            arrival = next;
        }
    }

    fn ended(&self, why: &str) -> Error {
        failure(format!("the consumer of queue `{}` has ended: {why}", self.queue))
    }
}

/// Puts the bodies that are in a file back into their deliveries.
async fn restore_bodies(group: Vec<(Delivery, BodyPlace)>) -> io::Result<Vec<Delivery>> {
    let mut deliveries = Vec::with_capacity(group.len());
    for (mut delivery, place) in group {
        if let Some(body) = place.read().await? {
            delivery.data = body;
        }
        deliveries.push(delivery);
    }
    Ok(deliveries)
}

impl IntakeConsumer for IntakeSubscription {
    fn receive(&mut self) -> BoxFuture<'_, Result<Vec<Message>>> {
        Box::pin(async {
            let reading = match &mut self.reading {
                Some(reading) => reading,
                None => {
                    let group = self.next_group().await?;
                    self.reading.insert(Box::pin(restore_bodies(group)))
                }
            };
            let read = reading.await;
            self.reading = None;
            let deliveries =
                read.map_err(|error| self.ended(&format!("its temporary file fails: {error}")))?;
            self.last_tag = deliveries.last().map(|delivery| delivery.delivery_tag);
            Ok(deliveries.into_iter().map(read_foreign).collect())
        })
    }

    fn ack(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let Some(tag) = self.last_tag.take() else { return };
            let acking = self.channel.basic_ack(tag, BasicAckOptions { multiple: true });
            self.side.live.lost.run_until_cancelled(acking).await;
        })
    }

    fn is_lost(&self) -> bool {
        self.task.is_finished() || self.side.live.lost.is_cancelled() || !self.channel.status().connected()
    }

    fn problem(&self) -> Option<String> {
        self.bodies.failure()
    }

    fn close(mut self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let lost = self.side.live.lost.clone();
            // lapin cancels a consumer on drop, after which the next consumer would overtake this one's messages.
            let _ = timeout(CLOSE_TIMEOUT, lost.run_until_cancelled(self.return_messages())).await;
            drop(self);
        })
    }
}
