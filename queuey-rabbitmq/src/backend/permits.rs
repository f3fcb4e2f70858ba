//! Implements [`PermitTransport`].

use std::time::Duration;

use queuey_core::{
    BoxFuture, Error, QueueConfig, Result,
    operate::Operate,
    permits::{PERMIT_QUEUE_SUFFIX, PermitTransport, Subscription},
};

use super::RabbitMqBackend;
use crate::{permits::join_permits, topology::PERMIT_QUEUE_EXPIRY};

impl PermitTransport for RabbitMqBackend {
    fn prepare_permits<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.0.prepare_permits(queues))
    }

    fn may_have_lost_records<'a>(&'a self, queue: &'a str, period: Duration) -> BoxFuture<'a, bool> {
        let name = format!("{queue}{PERMIT_QUEUE_SUFFIX}");
        Box::pin(async move {
            // During an alarm, `lacks_queue` would get no answer.
            period > PERMIT_QUEUE_EXPIRY && matches!(self.level(&name).await, Err(Error::NoQueue(_)))
        })
    }

    fn join_permits<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Subscription>> {
        Box::pin(self.with_timeout(join_permits(&self.0.rates, queue, &self.0.context.options)))
    }
}
