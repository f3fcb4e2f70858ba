//! Messages of other services: events, existing queues and Celery tasks.
//!
//! A worker wraps each message in an envelope, and publishes that to the queue of its job. From there on, it is an
//! ordinary job.

mod body;
mod celery;
mod reading;
mod source;
pub(crate) mod unread;

pub use crate::{
    backend::intake::Message,
    envelope::event::CAUSE_KEY,
    job::binding::{Binding, Event, ExchangeKind},
};
pub use body::MAX_BODY_BYTES;
pub use reading::{EXCHANGE_KEY, HEADER_PREFIX, ROUTING_KEY};
pub(crate) use reading::{Failure, JobReader, JobReaders, Program, Reader};
pub(crate) use source::ErasedSource;
pub use source::{ExistingQueue, Source};
