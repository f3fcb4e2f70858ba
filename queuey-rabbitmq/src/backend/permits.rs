//! Implements [`PermitTransport`].

use queuey_core::{
    BoxFuture, QueueConfig, Result,
    permits::{PermitTransport, Subscription},
};

use super::RabbitMqBackend;
use crate::permits::join_permits;

impl PermitTransport for RabbitMqBackend {
    fn prepare_permits<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.0.ensure_open()?;
            self.0.startup_declare(&self.0.services.connection, queues).declare_permits().await
        })
    }

    fn join_permits<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Subscription>> {
        Box::pin(self.with_timeout(join_permits(&self.0.rates, queue, &self.0.context.options)))
    }
}
