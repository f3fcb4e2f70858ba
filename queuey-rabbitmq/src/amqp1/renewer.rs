//! Resets the expiry of queues without taking a message.
//!
//! Only a consumer or a `basic.get` renews a quorum queue. Over AMQP 0-9-1, both take a message, whose return can change
//! its position and counts towards the delivery limit before RabbitMQ 4.3. A link without credit takes none.

use std::{sync::Arc, time::Duration};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use ramqp_core::types::{
    definitions::{Role, SenderSettleMode},
    messaging::Source,
    performatives::{Attach, Detach, Performative},
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{
    connection::Connector,
    handshake::MANAGEMENT,
    management::{RequestError, has_binding},
    session::{Session, Sessions},
};
use crate::{
    amqp::connection::{Dialler, LiveConnection},
    topology::LevelBinding,
};

/// Handle of the only link of a session.
const HANDLE: u32 = 0;

/// Time limit of one request. A quorum queue without a leader may never answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// A connection for renewals, which opens at the first request and closes on drop.
pub(crate) struct Renewer {
    connector: Connector,
    live: Arc<LiveConnection>,
    /// The latest connect. After a failure, no further one is tried.
    connected: Option<Result<Arc<Sessions>, String>>,
    closed: CancellationToken,
}

impl Renewer {
    /// Creates a renewer for the node of `live`. Returns `None` unless that is RabbitMQ 4.0 or later.
    pub(crate) fn new(dialler: &Dialler, live: Arc<LiveConnection>) -> Option<Self> {
        let is_rabbitmq = live.node_property("product")?.contains("RabbitMQ");
        (is_rabbitmq && live.node_version()? >= MANAGEMENT).then(|| Renewer {
            connector: Connector::new(dialler, "renewal"),
            closed: live.lost.child_token(),
            connected: None,
            live,
        })
    }

    /// Returns `true` if a delay level exists. The broker logs every other question about a missing queue.
    pub(crate) async fn has_level(&mut self, level: &LevelBinding) -> Result<bool, RequestError> {
        let session = self.session().await?;
        limited(has_binding(session, &level.exchange, &level.queue, &level.key)).await
    }

    /// Renews a queue, which counts one more consumer for a round trip.
    pub(crate) async fn renew(&mut self, queue: &str) -> Result<(), RequestError> {
        let session = self.session().await?;
        limited(attach_and_detach(session, queue)).await
    }

    /// Begins a session. A broken queue can end the connection, and must not keep the next queues from their renewal.
    async fn session(&mut self) -> Result<Session, String> {
        let connected = match self.connected.take() {
            Some(Ok(sessions)) if sessions.is_closed() => self.connect().await,
            Some(connected) => connected,
            None => self.connect().await,
        };
        let sessions = self.connected.insert(connected).clone()?;
        sessions.begin().ok_or_else(|| "the broker allows no further session".to_owned())
    }

    async fn connect(&self) -> Result<Arc<Sessions>, String> {
        let connecting = self.connector.connect(&self.live, self.closed.child_token());
        let why = match timeout(REQUEST_TIMEOUT, connecting).await {
            Ok(Ok(sessions)) => return Ok(sessions),
            Ok(Err(why)) => why,
            Err(_) => format!("no answer within {REQUEST_TIMEOUT:?}"),
        };
        Err(format!("cannot connect over AMQP 1.0: {why}"))
    }
}

impl Drop for Renewer {
    fn drop(&mut self) {
        self.closed.cancel();
    }
}

async fn limited<T>(request: impl Future<Output = Result<T, RequestError>>) -> Result<T, RequestError> {
    timeout(REQUEST_TIMEOUT, request).await.map_err(|_| format!("no answer within {REQUEST_TIMEOUT:?}"))?
}

/// Adds and removes a consumer without credit. The removal resets the expiry.
async fn attach_and_detach(mut session: Session, queue: &str) -> Result<(), RequestError> {
    let attach = Attach {
        name: "renewal".to_owned(),
        handle: HANDLE,
        role: Role::Receiver,
        snd_settle_mode: SenderSettleMode::Unsettled,
        source: Some(Source::new(format!("/queues/{}", utf8_percent_encode(queue, NON_ALPHANUMERIC)))),
        ..Attach::default()
    };
    session.queue(&Performative::Attach(attach), None);
    loop {
        session.send();
        match session.receive().await?.0 {
            // A refusal is an `attach` without a source, followed by a `detach` with an error.
            Performative::Attach(Attach { source: Some(_), .. }) => {
                let detach = Detach { handle: HANDLE, closed: true, error: None };
                session.queue(&Performative::Detach(detach), None);
            }
            Performative::Detach(Detach { error: None, .. }) => return Ok(()),
            Performative::Detach(detach) => return Err(RequestError::of(detach.error)),
            Performative::End(end) => return Err(RequestError::of(end.error)),
            _ => {}
        }
    }
}
