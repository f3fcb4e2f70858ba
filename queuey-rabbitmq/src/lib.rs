//! The RabbitMQ backend of queuey: the only crate of the project that talks to a broker.
//!
//! The crate has two layers. `amqp` keeps connections alive, publishes with confirms and writes
//! acknowledgements. The modules above it handle jobs: `message` encodes a job, `delay` delays it, `consumer`
//! receives it and `delivery` settles it. [`topology`] describes the queues on the broker.

mod error;
mod reconnect;
mod address;
mod credentials;
mod event;
mod options;
mod amqp;
pub mod topology;
mod context;
mod message;
mod blocked_settlements;
mod amqp1;
mod delay;
mod delivery;
mod consumer;
mod schedules;
mod streams;
mod control;
mod permits;
mod replies;
mod browse;
mod backend;

pub use backend::RabbitMqBackend;
pub use credentials::Credentials;
pub use event::ConnectionEvent;
pub use options::{DeadLetterMode, Holds, RabbitMqOptions, TopologyMode};
pub use reconnect::{Attempt, BackoffPolicy, Rebuilding, ReconnectPolicy};
