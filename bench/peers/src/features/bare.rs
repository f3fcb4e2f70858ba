//! The turns of a program on lapin that only makes the publishes and acks of a feature, on quorum queues.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use lapin::{
    BasicProperties, Channel, Confirmation, Connection, ConnectionProperties, Consumer,
    message::Delivery,
    options::{BasicPublishOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable},
};
use queuey::Envelope;

use super::{
    jobs::Plain,
    ledger::{Ledger, Payload, Verdict, timed},
    rows::Feature,
};

const QUEUE: &str = "bare";
const DEAD: &str = "bare.dead";
const INTAKE: &str = "bare.intake";

/// The prefetch, and the limit of unconfirmed publishes.
const WINDOW: u16 = 1_000;

/// A channel with confirms, on its own connection.
struct Link {
    connection: Connection,
    channel: Channel,
}

impl Link {
    async fn open(url: &str) -> Result<Arc<Self>> {
        let connection = Connection::connect(url, ConnectionProperties::default()).await?;
        let channel = connection.create_channel().await?;
        channel.confirm_select(Default::default()).await?;
        Ok(Arc::new(Link { connection, channel }))
    }

    async fn close(&self) -> Result<()> {
        Ok(self.connection.close(200, "done".into()).await?)
    }

    /// Declares a quorum queue. With `wait`, it passes its messages on to `next` after that time, as a delay level does.
    async fn declare(&self, queue: &str, wait: Option<(u64, &str)>) -> Result<()> {
        let text = |text: &str| AMQPValue::LongString(text.into());
        let mut arguments = FieldTable::default();
        arguments.insert("x-queue-type".into(), text("quorum"));
        if let Some((seconds, next)) = wait {
            arguments.insert("x-message-ttl".into(), AMQPValue::LongLongInt(seconds as i64 * 1_000));
            arguments.insert("x-overflow".into(), text("reject-publish"));
            arguments.insert("x-dead-letter-strategy".into(), text("at-least-once"));
            arguments.insert("x-dead-letter-exchange".into(), text(""));
            arguments.insert("x-dead-letter-routing-key".into(), text(next));
        }
        self.channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), arguments).await?;
        Ok(())
    }

    /// Declares a queue for each power of two in `delay`, and returns the first.
    async fn declare_route(&self, delay: Duration) -> Result<String> {
        let (seconds, mut next) = (delay.as_secs(), QUEUE.to_owned());
        for wait in (0..u64::BITS).map(|level| 1 << level).filter(|wait| seconds & wait != 0) {
            let name = format!("{next}.after-{wait}");
            self.declare(&name, Some((wait, &next))).await?;
            next = name;
        }
        Ok(next)
    }

    async fn publish(
        &self,
        exchange: &str,
        key: &str,
        body: &[u8],
        properties: BasicProperties,
    ) -> Result<()> {
        let mandatory = BasicPublishOptions { mandatory: true, ..Default::default() };
        let sent =
            self.channel.basic_publish(exchange.into(), key.into(), mandatory, body, properties).await?;
        let confirmed = sent.await?;
        ensure!(confirmed == Confirmation::Ack(None), "not confirmed: {confirmed:?}");
        Ok(())
    }

    async fn enqueue(&self, queue: &str, payload: Payload) -> Result<()> {
        let envelope = Envelope::new(&Plain::from(payload))?;
        self.publish("", queue, &envelope.to_bytes(), properties(envelope.job_id.to_string())).await
    }

    async fn fill(&self, queue: &str, ledger: &Ledger) -> Result<()> {
        let payloads = stream::iter(ledger.payloads(0..ledger.load.jobs)).map(Ok);
        payloads.try_for_each_concurrent(usize::from(WINDOW), |payload| self.enqueue(queue, payload)).await
    }

    async fn consume(&self, queue: &str, prefetch: u16) -> Result<Consumer> {
        self.channel.basic_qos(prefetch, Default::default()).await?;
        Ok(self
            .channel
            .basic_consume(queue.into(), "".into(), Default::default(), Default::default())
            .await?)
    }

    /// Publishes a copy to `next`, if that is set, and then acks the delivery.
    async fn settle(&self, delivery: Delivery, next: Option<&str>) -> Result<()> {
        if let Some(next) = next {
            let id = delivery.properties.message_id().as_ref().context("a message has no id")?;
            self.publish("", next, &delivery.data, properties(id.to_string())).await?;
        }
        delivery.ack(Default::default()).await?;
        Ok(())
    }
}

fn properties(id: String) -> BasicProperties {
    let properties = BasicProperties::default().with_delivery_mode(2);
    properties.with_content_type("application/json".into()).with_message_id(id.into())
}

pub(super) async fn turn(url: &str, ledger: &Arc<Ledger>) -> Result<Duration> {
    let (publisher, consumer) = (Link::open(url).await?, Link::open(url).await?);
    for queue in [QUEUE, DEAD, INTAKE] {
        publisher.declare(queue, None).await?;
    }
    let time = measure(&publisher, &consumer, ledger).await?;
    consumer.close().await?;
    publisher.close().await?;
    purge(url, &[QUEUE, DEAD, INTAKE]).await?;
    Ok(time)
}

async fn measure(publisher: &Arc<Link>, consumer: &Link, ledger: &Arc<Ledger>) -> Result<Duration> {
    let (feature, jobs) = (ledger.feature, ledger.load.jobs as usize);
    let first = publisher.declare_route(feature.delay().unwrap_or_default()).await?;
    let singly = ledger.singly(|payload| publisher.enqueue(QUEUE, payload));
    match feature {
        Feature::Enqueue { is_bulk: false, .. } => timed(singly).await,
        Feature::Enqueue { is_bulk: true, .. } => timed(publisher.fill(QUEUE, ledger)).await,
        Feature::Clear => {
            publisher.fill(QUEUE, ledger).await?;
            timed(async {
                Ok(publisher.channel.queue_purge(QUEUE.into(), Default::default()).await.map(drop)?)
            })
            .await
        }
        Feature::Scan | Feature::Replay | Feature::Delete => {
            publisher.fill(DEAD, ledger).await?;
            let settle = async |delivery| match feature {
                Feature::Scan => Ok(()),
                _ => publisher.settle(delivery, (feature == Feature::Replay).then_some(QUEUE)).await,
            };
            let reading = async {
                // A scan acks nothing, so each of its consumers reads one prefetch.
                let prefetch = if feature == Feature::Scan { u16::MAX } else { WINDOW };
                let per_consumer = if feature == Feature::Scan { prefetch.into() } else { jobs };
                for first in (0..jobs).step_by(per_consumer) {
                    let letters =
                        consumer.consume(DEAD, prefetch).await?.take(per_consumer.min(jobs - first));
                    letters.err_into().try_for_each_concurrent(None, settle).await?;
                }
                Ok(())
            };
            timed(reading).await
        }
        _ => {
            let again = publisher.declare_route(feature.wait()).await?;
            let deliveries = consumer.consume(QUEUE, WINDOW).await?;
            let working = tokio::spawn(work(deliveries, publisher.clone(), ledger.clone(), again));
            let time = match feature {
                Feature::Chain => ledger.time_to_end(singly).await,
                Feature::Event => {
                    let events = consumer.consume(INTAKE, WINDOW).await?.take(jobs).err_into();
                    let moving =
                        events.try_for_each_concurrent(None, |event| publisher.settle(event, Some(QUEUE)));
                    let both = async { tokio::try_join!(publisher.fill(INTAKE, ledger), moving).map(drop) };
                    ledger.time_to_end(both).await
                }
                _ => ledger.time_to_end(publisher.fill(&first, ledger)).await,
            };
            working.abort();
            working.await.unwrap_or(Ok(())).and(time)
        }
    }
}

/// Handles the deliveries. A job that must run once more is published to `again`.
async fn work(deliveries: Consumer, publisher: Arc<Link>, ledger: Arc<Ledger>, again: String) -> Result<()> {
    let handle = |delivery: Delivery| async {
        let payload: Payload = serde_json::from_str(Envelope::from_bytes(&delivery.data)?.payload.get())?;
        let next = match ledger.run(payload.number) {
            Verdict::Succeed => None,
            Verdict::Again => Some(again.as_str()),
            Verdict::Die => Some(DEAD),
        };
        publisher.settle(delivery, next).await
    };
    deliveries.err_into().try_for_each_concurrent(None, handle).await
}

/// Publishes the payloads as another service would.
pub(super) async fn publish_events(url: &str, ledger: &Ledger) -> Result<()> {
    let link = Link::open(url).await?;
    let publish = async |payload: Payload| {
        let properties = properties(payload.number.to_string());
        link.publish("amq.direct", "features", &serde_json::to_vec(&payload)?, properties).await
    };
    let payloads = stream::iter(ledger.payloads(0..ledger.load.jobs)).map(Ok);
    payloads.try_for_each_concurrent(usize::from(WINDOW), publish).await?;
    link.close().await
}

pub(super) async fn ready(url: &str, queue: &str) -> Result<u64> {
    let link = Link::open(url).await?;
    let passive = QueueDeclareOptions { passive: true, ..Default::default() };
    let found = link.channel.queue_declare(queue.into(), passive, Default::default()).await?;
    link.close().await?;
    Ok(found.message_count().into())
}

/// Empties the queues. Messages of a closed consumer may return after the first purge.
pub(super) async fn purge(url: &str, queues: &[&str]) -> Result<()> {
    let link = Link::open(url).await?;
    for queue in queues {
        while link.channel.queue_purge((*queue).into(), Default::default()).await? > 0 {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
    link.close().await
}
