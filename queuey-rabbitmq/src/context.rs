//! State that all parts of a backend share.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::{
    amqp::connection::{ConnectionContext, EventReporter},
    options::RabbitMqOptions,
    topology::Topology,
};

/// Options, declared queues, event reporter and close signal of a backend.
#[derive(Debug, Clone)]
pub(crate) struct BackendContext {
    pub(crate) options: Arc<RabbitMqOptions>,
    pub(crate) topology: Arc<Topology>,
    pub(crate) reporter: EventReporter,
    /// Fires when the backend is closed.
    pub(crate) closed: CancellationToken,
}

impl BackendContext {
    /// Returns the part of the context that a connection needs.
    pub(crate) fn for_connection(&self) -> ConnectionContext {
        let BackendContext { options, topology, reporter, closed } = self.clone();
        ConnectionContext { options, topology, reporter, closed }
    }
}
