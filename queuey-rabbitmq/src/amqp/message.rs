//! An outgoing AMQP message: its route, properties and body.

use std::sync::Arc;

use lapin::{
    BasicProperties,
    types::{AMQPValue, ShortString},
};
use queuey_core::{Error, Result};
use uuid::Uuid;

use super::sendable::sendable;

/// A message to publish.
#[derive(Clone)]
pub(crate) struct Message {
    /// The exchange of a delay level or an event, or empty for the default exchange.
    pub(crate) exchange: ShortString,
    /// Routing key: the queue name, or the route through the delay levels.
    pub(crate) key: ShortString,
    /// Job id, for error messages. Nil for a message that another program wrote.
    pub(crate) id: Uuid,
    /// Attempt number for logs. A message that replaces a delivery has the number of that delivery. Other
    /// jobs have the number in their envelope.
    pub(crate) attempt: u32,
    pub(crate) purpose: Purpose,
    /// Builds the properties for one publish. lapin consumes them, and a stored copy for republishing would
    /// double their allocations.
    pub(crate) build_properties: Arc<dyn Fn() -> BasicProperties + Send + Sync>,
    pub(crate) body: Arc<[u8]>,
}

/// The destination that a message must reach.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// One queue.
    Queue,
    /// Any queue that is bound to its exchange.
    Event,
    /// Only its exchange.
    OptionalEvent,
    /// None. This suits a reply: the asker may be gone, and older brokers return even a reply that they have delivered.
    Optional,
}

impl Message {
    /// Creates a message for `queue` with the body unchanged, and with the properties as far as lapin can send them.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidQueue`] for a name that is too long.
    pub(crate) fn raw(queue: &str, properties: BasicProperties, body: Vec<u8>) -> Result<Self> {
        let properties = sendable(properties);
        Ok(Message {
            exchange: ShortString::default(),
            key: short_name(queue)?,
            id: job_id(&properties),
            attempt: 0,
            purpose: Purpose::Queue,
            build_properties: Arc::new(move || properties.clone()),
            body: body.into(),
        })
    }

    /// Creates a message whose only property is `id`, by which the publisher matches a returned message.
    /// Fails as [`Self::raw`] does.
    pub(crate) fn with_id(queue: &str, id: Uuid, body: Vec<u8>) -> Result<Self> {
        Self::raw(queue, BasicProperties::default().with_message_id(id.to_string().into()), body)
    }

    /// Creates a message that the broker drops if `address` is unknown. Fails as [`Self::raw`] does.
    pub(crate) fn optional(address: &str, id: Uuid, body: Vec<u8>) -> Result<Self> {
        Ok(Message { purpose: Purpose::Optional, ..Self::with_id(address, id, body)? })
    }

    pub(crate) fn properties(&self) -> BasicProperties {
        (self.build_properties)()
    }

    /// Applies `change` to the properties of each publish.
    pub(crate) fn map_properties(
        self,
        change: impl Fn(BasicProperties) -> BasicProperties + Send + Sync + 'static,
    ) -> Self {
        let build = self.build_properties;
        Message { build_properties: Arc::new(move || change(build())), ..self }
    }

    /// Overrides the AMQP priority. The envelope is unchanged.
    pub(crate) fn with_priority(self, priority: u8) -> Self {
        self.map_properties(move |properties| properties.with_priority(priority))
    }

    /// Lowers the priority on the broker to `max`, if it is higher. The body is unchanged.
    pub(crate) fn with_priority_at_most(self, max: u8) -> Self {
        self.map_properties(move |properties| {
            let priority = properties.priority().unwrap_or(0).min(max);
            properties.with_priority(priority)
        })
    }

    /// Sets a header. The header must be short, because its size isn't checked.
    pub(crate) fn with_header(self, name: &'static str, value: AMQPValue) -> Self {
        self.map_properties(move |properties| {
            let mut headers = properties.headers().clone().unwrap_or_default();
            headers.insert(name.into(), value.clone());
            properties.with_headers(headers)
        })
    }

    /// Returns the destination queue. The exchange of a delay level routes to the queue of the same name.
    pub(crate) fn queue(&self) -> &ShortString {
        if self.exchange.as_str().is_empty() { &self.key } else { &self.exchange }
    }

    /// Returns true if the message has no job id, so another program may have written its properties and
    /// body.
    pub(crate) fn is_foreign(&self) -> bool {
        self.id.is_nil()
    }

    /// Returns the error for a nack. Each queue of an exchange takes or refuses a message by itself.
    pub(crate) fn refused(&self) -> Error {
        let is_shared = self.purpose != Purpose::Queue && !self.exchange.as_str().is_empty();
        Error::Refused {
            job_id: self.id,
            queue: if is_shared { format!("exchange:{}", self.exchange) } else { self.queue().to_string() },
        }
    }

    /// Returns the error for a missing destination queue.
    pub(crate) fn unroutable(&self) -> Error {
        let queue = match self.purpose {
            Purpose::Queue | Purpose::Optional => self.queue().to_string(),
            Purpose::Event | Purpose::OptionalEvent => format!("exchange:{}", self.exchange),
        };
        Error::Unroutable { job_id: self.id, queue }
    }
}

/// Reads the job id from the property `message_id`. Returns nil if the property is missing or not a UUID.
pub(crate) fn job_id(properties: &BasicProperties) -> Uuid {
    properties.message_id().as_ref().and_then(|id| Uuid::parse_str(id.as_str()).ok()).unwrap_or_default()
}

/// Converts a queue name to an AMQP short string.
///
/// # Errors
///
/// [`Error::InvalidQueue`] for more than 255 bytes, or for a NUL.
pub(crate) fn short_name(name: &str) -> Result<ShortString> {
    let invalid = |why: &str| Error::InvalidQueue { name: name.to_owned(), why: why.to_owned() };
    if name.contains('\0') {
        return Err(invalid("a name or a routing key can't contain a NUL"));
    }
    ShortString::try_new(name).map_err(|_| invalid("a name has at most 255 bytes"))
}
