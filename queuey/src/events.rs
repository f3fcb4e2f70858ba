//! Messages of other services: the [`Event`]s that you publish, and the [`Source`]s that you consume.

pub use queuey_core::events::{Binding, Event, ExchangeKind, ExistingQueue, Message, Source};
