//! The lower layer: connections, channels, confirmed publishes and acknowledgements.
//!
//! This layer handles AMQP messages and delivery tags. Envelopes, queue configurations and settlements belong
//! to the modules above it.

pub(crate) mod sendable;
pub(crate) mod message;
pub(crate) mod barrier;
pub(crate) mod channel_limit;
pub(crate) mod new_queues;
pub(crate) mod channels;
pub(crate) mod connection;
pub(crate) mod publisher;
pub(crate) mod acks;
