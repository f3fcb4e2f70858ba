//! Consuming over AMQP 1.0, whose outcome `modified` returns a message to a quorum queue with a due time and
//! new annotations.
//!
//! Types and framing come from `ramqp-core`. Sessions and links are driven here, because the clients `ramqp`
//! and `fe2o3-amqp` hide two frames that a worker needs: the echo of a flow, which shows that the queue has
//! applied the earlier settlements, and the disposition that reports an acknowledgement timeout.
//!
//! The [`Renewer`] uses a link without credit, which AMQP 0-9-1 lacks.
//!
//! Each connection belongs to an AMQP 0-9-1 connection to the same address, and ends with it. So
//! reconnecting, failover and health need no code here. A connection that fails alone starts a [`fallback`].

mod handshake;
mod session;
mod management;
mod fallback;
mod connection;
mod sections;
mod credit;
mod link;
mod attach;
mod renewer;

pub(crate) use attach::attach;
pub(crate) use connection::Connections;
pub(crate) use fallback::Failure;
pub(crate) use handshake::OpenError;
pub(crate) use link::{LinkReceiver, LinkSender};
pub(crate) use management::{QueueFacts, RequestError};
pub(crate) use renewer::Renewer;
pub(crate) use sections::{dead_letter_outcome, return_outcome};
