//! Short connections with AMQP 1.0, for two requests that AMQP 0-9-1 lacks: the [`Renewer`] attaches a link without
//! credit, and the [`Connector`] asks the management address for the settings of queues.
//!
//! Types and framing come from `ramqp-core`. Each connection belongs to an AMQP 0-9-1 connection to the same address,
//! and ends with it. So reconnecting, failover and health need no code here.

mod handshake;
mod session;
mod management;
mod connection;
mod renewer;

pub(crate) use connection::Connector;
pub(crate) use management::{QueueFacts, RequestError};
pub(crate) use renewer::Renewer;
