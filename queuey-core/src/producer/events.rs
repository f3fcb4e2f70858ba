//! Publishes events for other services.

use uuid::Uuid;

use super::{EnqueueOptions, Producer, options::PublishMode};
use crate::{
    BoxFuture, Error, QueueSet, Result,
    job::binding::{Event, ExchangeKind},
};

impl<Q: QueueSet> Producer<Q> {
    /// Publishes an event as plain, persistent JSON. Returns its `message-id` when the broker has confirmed it.
    ///
    /// The producer's hooks also see events. Errors name `exchange:{name}` in place of a queue.
    ///
    /// The property `timestamp` is the time of the call or the end of its delay, in Unix seconds. The headers may have 32 KiB
    /// together, and lack the metadata whose keys start with `queuey.`.
    ///
    /// # Errors
    ///
    /// [`Error::Unroutable`] if its exchange is missing, or if no queue gets it and its type doesn't allow that.
    /// [`Error::TooLarge`] above 8 MiB. After [`Error::Refused`], the other subscribers may have the event. The other errors are those of [`enqueue`](Self::enqueue).
    pub fn publish<E: Event>(&self, event: &E) -> BoxFuture<'static, Result<Uuid>> {
        self.publish_with(event, EnqueueOptions::now())
    }

    /// Publishes an event with an exchange, an id, a correlation id, a cause, a priority, or metadata as headers.
    /// The broker reserves the headers `CC` and `BCC`.
    ///
    /// # Errors
    ///
    /// See [`publish`](Self::publish). [`Error::InvalidOption`] for any other option.
    pub fn publish_with<E: Event>(
        &self,
        event: &E,
        options: EnqueueOptions,
    ) -> BoxFuture<'static, Result<Uuid>> {
        let envelope = options.into_event(event, &self.publisher.hooks).and_then(|(envelope, delay)| {
            let why =
                "only the outbox can delay an event; call `store.publish_with`, or enqueue a delayed job \
                       that publishes it"
                    .to_owned();
            if delay.is_zero() {
                Ok(envelope)
            } else {
                Err(Error::InvalidOption { job_type: envelope.job_type, why })
            }
        });
        self.publisher.clone().publish(envelope, PublishMode::Now)
    }

    /// Creates a durable exchange for events, unless an exchange has that name.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`], or a connection error.
    pub async fn declare_exchange(&self, name: &str, kind: ExchangeKind) -> Result<()> {
        self.publisher.backend.intake_transport().declare_exchange(name, kind).await
    }
}
