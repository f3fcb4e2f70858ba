//! One connection that lives on: dialled, watched, and rebuilt when it is lost.

use std::{
    future::Future,
    net::SocketAddr,
    sync::{Arc, atomic::AtomicUsize},
    time::{Duration, Instant, SystemTime},
};

use queuey_core::{BoxFuture, Error, Reconnecting, Result, observe::ConnectionState};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

mod report;
mod dial;
mod outage;
mod password_renewal;
mod liveness;
mod supervise;

pub(crate) use dial::{Dialler, FailedAddresses, LastAddress};
pub(crate) use report::EventReporter;
pub(crate) use supervise::MIN_HEALTHY_UPTIME;

use crate::{
    amqp::channels::{Channel, Channels},
    event::ConnectionEvent,
    options::RabbitMqOptions,
    reconnect::GivenUp,
};
use dial::{DialledConnection, Socket};

/// Time limit for closing a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Time limit for closing a connection while the broker blocks publishers. The broker then reads nothing from a
/// connection that has published.
const BLOCKED_CLOSE_TIMEOUT: Duration = Duration::from_millis(300);

/// Hook that restores the queues of the upper layer after a reconnect.
pub(crate) trait Redeclare: Send + Sync {
    /// Declares all known queues on a new connection. Fails only if that connection breaks.
    fn redeclare<'a>(&'a self, channels: &'a Channels) -> BoxFuture<'a, lapin::Result<()>>;
}

/// Options, hooks and close signal that a connection gets from its backend.
pub(crate) struct ConnectionContext {
    pub(crate) options: Arc<RabbitMqOptions>,
    pub(crate) topology: Arc<dyn Redeclare>,
    pub(crate) reporter: EventReporter,
    /// Fires when the backend is closed.
    pub(crate) closed: CancellationToken,
}

/// A connection of one purpose, over all its rebuilds. Cheap to clone: every publish does.
#[derive(Clone)]
pub(crate) struct ConnectionHandle {
    label: &'static str,
    context: Arc<ConnectionContext>,
    dialler: Arc<Dialler>,
    state: watch::Sender<ConnectionStatus>,
}

/// How a link stands.
#[derive(Clone, Default)]
pub(crate) struct ConnectionStatus {
    pub(crate) live: Option<Arc<LiveConnection>>,
    /// Why the broker takes no messages.
    pub(crate) blocked: Option<String>,
    pub(crate) reconnecting: Option<Reconnecting>,
    /// Time since which the broker does not answer, and the reason to report. `None` if the broker answers.
    pub(crate) unresponsive: Option<(SystemTime, String)>,
    /// The connection before this one broke on something that can't be read. Some queue holds that, and will hand it
    /// out again.
    pub(crate) lost_to_parse_error: bool,
    /// No more attempts are made.
    pub(crate) ended: bool,
    /// Why not, unless the backend was closed.
    pub(crate) given_up: Option<GivenUp>,
}

impl ConnectionStatus {
    /// Returns why the connection can't be used now: it is being rebuilt, or the broker does not answer. `None` if the
    /// connection can be used.
    pub(crate) fn outage(&self) -> Option<Reconnecting> {
        let unresponsive =
            || self.unresponsive.as_ref().map(|(since, reason)| Reconnecting::new(*since, 0, reason.clone()));
        self.reconnecting.clone().or_else(unresponsive)
    }
}

/// A connection while it lives.
pub(crate) struct LiveConnection {
    pub(crate) channels: Channels,
    /// Fires when it is lost. What was received over it will be handed out again.
    pub(crate) lost: CancellationToken,
    /// Fires when another one has taken its place. What is under way on it comes to its end there.
    pub(crate) replaced: CancellationToken,
    /// How many deliveries that came over it are in hand.
    pub(crate) in_flight: Arc<AtomicUsize>,
    /// Has a clone for each publish with a large body that is not confirmed.
    pub(crate) large_publishes: Arc<()>,
    socket: Socket,
    since: Instant,
    /// The socket address, if its host name leads to other nodes, too. `None` if it doesn't.
    node_address: Option<SocketAddr>,
    /// Time for which the password was valid when the connection was made. `None` if the password does not expire.
    valid_for: Option<Duration>,
}

impl LiveConnection {
    pub(crate) fn new(dialled: DialledConnection) -> Arc<Self> {
        let DialledConnection { connection, socket, node_address, valid_for } = dialled;
        Arc::new(LiveConnection {
            channels: Channels::new(connection),
            lost: CancellationToken::new(),
            replaced: CancellationToken::new(),
            in_flight: Arc::default(),
            large_publishes: Arc::default(),
            socket,
            since: Instant::now(),
            node_address,
            valid_for,
        })
    }

    pub(crate) async fn channel(&self) -> lapin::Result<Channel> {
        tokio::select! {
            channel = self.channels.open() => channel,
            () = self.lost.cancelled() => Err(not_connected()),
        }
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.channels.connection.status().connected()
    }

    /// Whether messages can be written. The client library knows of a block before the event has come through.
    fn accepts_publishes(&self) -> bool {
        self.is_connected() && !self.channels.connection.status().blocked()
    }

    /// Returns true if an answer may be late although the broker is well: it blocks publishers, or a large body is written before the question.
    fn is_busy(&self) -> bool {
        !self.accepts_publishes() || Arc::strong_count(&self.large_publishes) > 1
    }

    pub(crate) async fn close(&self) {
        let closing = self.channels.close();
        let timeout = if self.accepts_publishes() { CLOSE_TIMEOUT } else { BLOCKED_CLOSE_TIMEOUT };
        let _ = tokio::time::timeout(timeout, closing).await;
        self.abort();
    }

    pub(crate) fn abort(&self) {
        self.lost.cancel();
        self.socket.shutdown();
    }
}

/// The error of what happens on a connection that is gone.
pub(crate) fn not_connected() -> lapin::Error {
    lapin::ErrorKind::InvalidConnectionState(lapin::ConnectionState::Closed).into()
}

impl ConnectionHandle {
    /// Dials, and from then on keeps the connection alive until the backend is closed.
    ///
    /// # Errors
    ///
    /// When the first dial fails: that is not tried again.
    pub(crate) async fn open(
        label: &'static str,
        context: ConnectionContext,
        dialler: Dialler,
    ) -> Result<Self> {
        let first = tokio::select! {
            dialled = dialler.dial() => LiveConnection::new(dialled?),
            () = context.closed.cancelled() => return Err(Error::ShutDown),
        };
        let (state, _) =
            watch::channel(ConnectionStatus { live: Some(first.clone()), ..ConnectionStatus::default() });
        let connection =
            ConnectionHandle { label, context: Arc::new(context), dialler: Arc::new(dialler), state };
        connection.observe(ConnectionState::Up { again: false });
        connection.spawn_password_renewal(&first);
        tokio::spawn(connection.clone().supervise(first));
        Ok(connection)
    }

    pub(crate) fn state(&self) -> ConnectionStatus {
        self.state.borrow().clone()
    }

    /// Resolves when it has ended: the backend was closed, or the connection given up.
    pub(crate) async fn closed(&self) {
        let mut states = self.state.subscribe();
        // The link itself holds the sender, so that it can't be gone.
        let _ = states.wait_for(|state| state.ended).await;
    }

    /// Why nothing can be done any more, once it has ended.
    pub(crate) fn close_reason(&self) -> Error {
        let given_up = self.state.borrow().given_up.clone();
        given_up.filter(|_| !self.context.closed.is_cancelled()).map_or(Error::ShutDown, Error::from)
    }

    /// Resolves when it is connected, and has channels left.
    ///
    /// # Errors
    ///
    /// When it never will be again.
    pub(crate) async fn live(&self) -> Result<Arc<LiveConnection>> {
        self.wait_for(|state| state.live.clone().filter(|live| !live.channels.are_exhausted())).await
    }

    /// Resolves when it is connected, has channels left, and the broker takes messages.
    ///
    /// # Errors
    ///
    /// When it never will be again.
    pub(crate) async fn ready(&self) -> Result<Arc<LiveConnection>> {
        let ready = |live: &Arc<LiveConnection>| live.accepts_publishes() && !live.channels.are_exhausted();
        self.wait_for(|state| state.live.clone().filter(|_| state.blocked.is_none()).filter(ready)).await
    }

    /// Whether it is connected and the broker takes messages.
    pub(crate) fn accepts_publishes(&self) -> bool {
        let state = self.state.borrow();
        state.blocked.is_none() && state.live.as_ref().is_some_and(|live| live.accepts_publishes())
    }

    async fn wait_for<T>(&self, pick: impl Fn(&ConnectionStatus) -> Option<T>) -> Result<T> {
        /// How often to look for what is told by no event.
        const STATUS_POLL_INTERVAL: Duration = Duration::from_millis(100);
        let mut states = self.state.subscribe();
        loop {
            {
                let state = states.borrow_and_update();
                if self.context.closed.is_cancelled() {
                    return Err(Error::ShutDown);
                }
                if let Some(picked) = pick(&state) {
                    return Ok(picked);
                }
                if state.ended {
                    drop(state);
                    return Err(self.close_reason());
                }
            }
            tokio::select! {
                _ = states.changed() => {}
                () = self.context.closed.cancelled() => {}
                () = tokio::time::sleep(STATUS_POLL_INTERVAL) => {}
            }
        }
    }

    /// Whether the broker takes no messages at present.
    pub(crate) fn is_blocked(&self) -> bool {
        self.state.borrow().blocked.is_some()
    }

    /// What a caller is told who has waited for long enough, and whose message was not sent.
    pub(crate) fn timeout_reason(&self) -> Error {
        match self.state.borrow().blocked.clone() {
            Some(reason) => Error::Blocked { reason },
            None => Error::NotConnected,
        }
    }

    /// How long a publish is waited for, and how long in an alarm.
    pub(crate) fn timeouts(&self) -> (Duration, Option<Duration>) {
        (self.context.options.publish_timeout, self.context.options.blocked_timeout)
    }

    /// Resolves when a caller has waited long enough, with the reason: `publish_timeout` of the time in which the
    /// broker takes messages, or `blocked_timeout` at one stretch in which it does not.
    pub(crate) fn caller_timeout(&self) -> impl Future<Output = Error> + Send + use<> {
        let connection = self.clone();
        async move {
            let options = &connection.context.options;
            let mut states = connection.state.subscribe();
            let mut left = options.publish_timeout;
            loop {
                let blocked = states.borrow_and_update().blocked.clone();
                let start = Instant::now();
                let limit = if blocked.is_some() { options.blocked_timeout } else { Some(left) };
                tokio::select! {
                    _ = states.changed() => {}
                    () = connection.context.closed.cancelled() => return Error::ShutDown,
                    () = sleep_or_pend(limit) => return match blocked {
                        Some(reason) => Error::Blocked { reason },
                        None => Error::NotConnected,
                    },
                }
                if blocked.is_none() {
                    left = left.saturating_sub(start.elapsed());
                }
            }
        }
    }

    fn report(&self, event: ConnectionEvent, reason: &str) {
        self.context.reporter.report(self.label, event, reason);
    }
}

async fn sleep_or_pend(limit: Option<Duration>) {
    match limit {
        Some(limit) => tokio::time::sleep(limit).await,
        None => std::future::pending().await,
    }
}
