//! An outgoing AMQP message: its route, properties and body.

use std::sync::Arc;

use lapin::{
    BasicProperties,
    message::BasicReturnMessage,
    types::{AMQPValue, ShortString},
};
use queuey_core::{Error, Result};
use uuid::Uuid;

/// A message that is to be published.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    /// Over the default exchange, unless it waits in levels.
    pub(crate) exchange: ShortString,
    /// The queue it goes to, or its way through the levels.
    pub(crate) key: ShortString,
    /// The id that errors name. Nil for a message that another program wrote.
    pub(crate) id: Uuid,
    /// The attempt that the log tells of: that of the delivery whose place this takes, else the one to come.
    pub(crate) attempt: u32,
    pub(crate) properties: BasicProperties,
    pub(crate) body: Arc<[u8]>,
}

impl Message {
    /// A message as it was, whatever it is.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidQueue`] for a name that is too long.
    pub(crate) fn raw(queue: &str, properties: BasicProperties, body: Vec<u8>) -> Result<Self> {
        // Jobs have theirs there. What has none is published alone, for anything may be wrong with it.
        let id = properties.message_id().as_ref().and_then(|id| Uuid::parse_str(id.as_str()).ok());
        Ok(Message {
            exchange: ShortString::default(),
            key: short_name(queue)?,
            id: id.unwrap_or_default(),
            attempt: 0,
            properties,
            body: body.into(),
        })
    }

    /// The same at another place in its queue than its envelope says.
    pub(crate) fn with_priority(mut self, priority: u8) -> Self {
        self.properties = self.properties.with_priority(priority);
        self
    }

    /// The same with one more header, which must be short.
    pub(crate) fn with_header(mut self, name: &str, value: AMQPValue) -> Self {
        let mut headers = self.properties.headers().clone().unwrap_or_default();
        headers.insert(name.into(), value);
        self.properties = self.properties.with_headers(headers);
        self
    }

    /// The queue that takes it: at the exchange of a level it waits in the queue of the same name.
    pub(crate) fn queue(&self) -> &ShortString {
        if self.exchange.as_str().is_empty() { &self.key } else { &self.exchange }
    }

    /// Whether this is what the broker returned.
    pub(crate) fn matches_return(&self, returned: &BasicReturnMessage) -> bool {
        returned.properties.message_id() == self.properties.message_id() && returned.routing_key == self.key
    }

    /// Whether it is no job, so that all of it but the id may be anybody's.
    pub(crate) fn is_foreign(&self) -> bool {
        self.id.is_nil()
    }

    /// The error for a queue that is not there.
    pub(crate) fn unroutable(&self) -> Error {
        Error::Unroutable { job_id: self.id, queue: self.queue().to_string() }
    }
}

/// A name as it goes over the wire.
///
/// # Errors
///
/// [`Error::InvalidQueue`] for more than 255 bytes.
pub(crate) fn short_name(name: &str) -> Result<ShortString> {
    ShortString::try_new(name).map_err(|_| Error::InvalidQueue {
        name: name.to_owned(),
        why: "a name has at most 255 bytes".to_owned(),
    })
}
