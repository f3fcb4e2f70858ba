//! Messages of the lapin baselines: a hand-written copy of queuey's format, or only the payload.

use std::time::SystemTime;

use anyhow::Result;
use lapin::{
    BasicProperties,
    types::{AMQPValue, FieldTable},
};
use queuey::prelude::*;
use uuid::Uuid;

use crate::work::Noop;

/// Message format of a lapin baseline.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    /// The envelope and properties that queuey publishes.
    Same,
    /// The payload alone, with its content type and delivery mode.
    Bare,
}

/// A message that is to be published.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) body: Vec<u8>,
    pub(crate) properties: BasicProperties,
}

/// Hand-written equivalent of queuey's envelope.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Envelope<'a> {
    job_id: Uuid,
    job_type: &'a str,
    queue: &'a str,
    pub(crate) attempt: u32,
    enqueued_at_ms: u64,
    deferrals: u32,
    priority: u8,
    pub(crate) payload: Noop,
    exact_fields: bool,
}

impl Kind {
    /// Builds the message for the first attempt of job `number`, with the job name of `J`.
    pub(crate) fn message<J: Job>(self, queue: &str, number: u64) -> Result<Message> {
        self.message_of_type(J::NAME, queue, number)
    }

    pub(crate) fn message_of_type(self, job_type: &str, queue: &str, number: u64) -> Result<Message> {
        let payload = Noop::from(number);
        match self {
            Kind::Same => Envelope::new(job_type, queue, payload)?.message(),
            Kind::Bare => Ok(Message { body: serde_json::to_vec(&payload)?, properties: persistent() }),
        }
    }

    /// Decodes the payload from a message body.
    pub(crate) fn read(self, body: &[u8]) -> Result<Noop> {
        Ok(match self {
            Kind::Same => serde_json::from_slice::<Envelope<'_>>(body)?.payload,
            Kind::Bare => serde_json::from_slice(body)?,
        })
    }
}

impl<'a> Envelope<'a> {
    fn new(job_type: &'a str, queue: &'a str, payload: Noop) -> Result<Self> {
        Ok(Envelope {
            job_id: Uuid::now_v7(),
            job_type,
            queue,
            attempt: 1,
            enqueued_at_ms: now_ms()?,
            deferrals: 0,
            priority: 0,
            payload,
            exact_fields: true,
        })
    }

    pub(crate) fn message(&self) -> Result<Message> {
        let mut headers = FieldTable::default();
        headers.insert("x-attempt".into(), AMQPValue::LongUInt(self.attempt));
        headers.insert("x-deferrals".into(), AMQPValue::LongUInt(self.deferrals));
        headers.insert("x-nonce".into(), AMQPValue::LongLongInt(self.job_id.as_u64_pair().1 as i64));
        let properties = persistent()
            .with_message_id(self.job_id.to_string().into())
            .with_type(self.job_type.into())
            .with_priority(self.priority)
            .with_timestamp(self.enqueued_at_ms / 1_000)
            .with_headers(headers);
        Ok(Message { body: serde_json::to_vec(self)?, properties })
    }
}

impl Message {
    /// Adds the header that marks the message as due in `millis` milliseconds.
    pub(crate) fn held(mut self, millis: u64) -> Result<Self> {
        let mut headers = self.properties.headers().clone().unwrap_or_default();
        headers.insert("x-available-at-ms".into(), AMQPValue::LongLongInt((now_ms()? + millis) as i64));
        self.properties = self.properties.with_headers(headers);
        Ok(self)
    }
}

fn persistent() -> BasicProperties {
    BasicProperties::default().with_delivery_mode(2).with_content_type("application/json".into())
}

fn now_ms() -> Result<u64> {
    Ok(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use queuey_broker_tests::Admin;
    use serde_json::{Map, Value};

    use super::*;
    use crate::{bare, ours, work::BenchQueue};

    type Json = Map<String, Value>;

    #[test]
    fn the_body_is_the_one_that_queuey_writes() {
        let theirs = Kind::Same.message::<Noop>(BenchQueue::Plain.name(), 7).unwrap().body;
        let mut ours = queuey::Envelope::new(&Noop::from(7)).unwrap();
        let read = queuey::Envelope::from_bytes(&theirs).unwrap();
        (ours.job_id, ours.enqueued_at_ms) = (read.job_id, read.enqueued_at_ms);
        assert_eq!(String::from_utf8(theirs), String::from_utf8(ours.to_bytes()));
        assert_eq!(read.job_id.get_version_num(), 7);
    }

    #[test]
    fn each_kind_is_read_as_it_was_written() {
        for kind in [Kind::Same, Kind::Bare] {
            let body = kind.message::<Noop>("a queue", 7).unwrap().body;
            assert_eq!(kind.read(&body).unwrap().number, 7, "{kind:?}");
        }
        let bare = Kind::Bare.message::<Noop>("a queue", 7).unwrap();
        assert_eq!(bare.body, serde_json::to_vec(&Noop::from(7)).unwrap());
        assert_eq!(bare.properties, persistent());
    }

    #[tokio::test]
    async fn on_the_broker_both_sides_have_the_same_message() {
        let url = queuey_broker_tests::shared_broker();
        let queue = format!("bench.{}", Uuid::now_v7().simple());
        let backend = ours::connect(&url).await.unwrap();
        backend
            .declare(&[QueueConfig::new(&queue)
                .kind(queuey::queue_settings::QueueKind::Classic)
                .max_priority(0)])
            .await
            .unwrap();
        let mut envelope = queuey::Envelope::new(&Noop::from(7)).unwrap();
        envelope.queue = queue.clone();
        backend.publish(&envelope, None).await.unwrap();
        let connection = bare::connect(&url).await.unwrap();
        let channel = bare::confirming(&connection).await.unwrap();
        let message = Kind::Same.message::<Noop>(&queue, 7).unwrap();
        bare::publish(&channel, queue.as_str().into(), message).await.unwrap();
        let admin = Admin::new(&url);
        let messages = admin.take_all(&queue).await;
        admin.delete_all(&queue, &[]).await;
        bare::close(&connection).await.unwrap();
        backend.close().await.unwrap();
        let [ours, theirs] = messages.try_into().unwrap();
        assert_eq!(alike(ours), alike(theirs));
    }

    /// Checks and removes the id, timestamp and nonce, so that two messages can be compared.
    fn alike(message: queuey_broker_tests::Message) -> (Json, BasicProperties) {
        let mut body: Json = serde_json::from_slice(&message.body).unwrap();
        let (id, properties) = (body.remove("job_id").unwrap(), message.properties);
        assert_eq!(properties.message_id().as_ref().map(|id| id.as_str()), id.as_str());
        let enqueued = body.remove("enqueued_at_ms").unwrap().as_u64().unwrap();
        assert_eq!(*properties.timestamp(), Some(enqueued / 1_000));
        let mut headers = properties.headers().clone().unwrap();
        assert!(matches!(headers.inner().get("x-nonce"), Some(AMQPValue::LongLongInt(_))));
        headers.insert("x-nonce".into(), AMQPValue::Void);
        (body, properties.with_message_id("".into()).with_timestamp(0).with_headers(headers))
    }
}
