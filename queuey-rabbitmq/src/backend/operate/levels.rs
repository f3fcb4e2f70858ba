//! The confirmed levels of one operation, whose empty queues share a connection.

use std::sync::Arc;

use queuey_core::{
    BoxFuture, Result,
    operate::{ConfirmedLevels, Level, Operate},
};
use tokio::{runtime::Handle, sync::Mutex};

use crate::{
    amqp::{connection::LiveConnection, message::short_name},
    backend::RabbitMqBackend,
    browse::{confirm, unconfirmed},
};

pub(super) struct Levels<'a> {
    backend: &'a RabbitMqBackend,
    /// Empty until a queue seems empty. A failed confirmation ends it.
    connection: Mutex<Option<Confirming>>,
}

enum Confirming {
    Own(Arc<LiveConnection>),
    /// The backend's connection, if the broker allows no further one.
    Borrowed(Arc<LiveConnection>),
}

impl<'a> Levels<'a> {
    pub(super) fn new(backend: &'a RabbitMqBackend) -> Self {
        Levels { backend, connection: Mutex::default() }
    }

    async fn connect(&self) -> Result<Confirming> {
        let shared = &self.backend.0;
        if let Ok(live) = shared.dialler.named("count").dial().await {
            return Ok(Confirming::Own(live));
        }
        let borrowing = async { shared.consume_connection().await?.live().await };
        self.backend.with_timeout(borrowing).await.map(Confirming::Borrowed)
    }
}

impl ConfirmedLevels for Levels<'_> {
    fn level<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Level>> {
        Box::pin(async move {
            let found = self.backend.level(queue).await?;
            let mut connection = self.connection.lock().await;
            // A scan may follow, and need the room at the broker's connection limit.
            if found.ready > 0
                && let Some(Confirming::Own(live)) = connection.take()
            {
                live.close().await;
            }
            if found != Level::default() {
                return Ok(found);
            }
            let (Confirming::Own(live) | Confirming::Borrowed(live)) = match &mut *connection {
                Some(connected) => connected,
                unconnected => unconnected.insert(self.connect().await?),
            };
            if live.is_connected() {
                confirm(live, &short_name(queue)?).await
            } else {
                Err(unconfirmed(queue))
            }
        })
    }
}

impl Drop for Levels<'_> {
    fn drop(&mut self) {
        if let (Some(Confirming::Own(live)), Ok(runtime)) =
            (self.connection.get_mut().take(), Handle::try_current())
        {
            runtime.spawn(async move { live.close().await });
        }
    }
}
