//! The confirmed levels of one operation, whose empty queues share a connection.

use std::sync::Arc;

use queuey_core::{
    BoxFuture, Result,
    operate::{ConfirmedLevels, Level, Operate},
};
use tokio::{runtime::Handle, sync::OnceCell};

use crate::{
    amqp::{connection::LiveConnection, message::short_name},
    backend::RabbitMqBackend,
    browse::{confirm, unconfirmed},
};

pub(super) struct Levels<'a> {
    backend: &'a RabbitMqBackend,
    /// Empty until a queue seems empty. A failed confirmation ends it.
    connection: OnceCell<Arc<LiveConnection>>,
}

impl<'a> Levels<'a> {
    pub(super) fn new(backend: &'a RabbitMqBackend) -> Self {
        Levels { backend, connection: OnceCell::new() }
    }
}

impl ConfirmedLevels for Levels<'_> {
    fn level<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Level>> {
        Box::pin(async move {
            let found = self.backend.level(queue).await?;
            if found != Level::default() {
                return Ok(found);
            }
            let queue = short_name(queue)?;
            let dialler = self.backend.0.dialler.named("count");
            let live = self.connection.get_or_try_init(|| dialler.dial()).await?;
            if live.is_connected() { confirm(live, &queue).await } else { Err(unconfirmed(&queue)) }
        })
    }
}

impl Drop for Levels<'_> {
    fn drop(&mut self) {
        if let (Some(live), Ok(runtime)) = (self.connection.take(), Handle::try_current()) {
            runtime.spawn(async move { live.close().await });
        }
    }
}
