//! A supervised broker connection that reconnects when it is lost.
//!
//! [`ConnectionHandle`] stays valid across reconnects, and limits how long callers wait for the broker.
//! [`LiveConnection`] is one AMQP connection behind that handle.

use std::{
    net::SocketAddr,
    sync::{Arc, Weak, atomic::AtomicUsize},
    time::{Duration, Instant, SystemTime},
};

use futures_util::{Stream, StreamExt, stream::BoxStream};
use lapin::options::ConfirmSelectOptions;
use queuey_core::{BoxFuture, Error, Reconnecting, Result, observe::ConnectionState};
use tokio::sync::{OnceCell, watch};
use tokio_util::sync::CancellationToken;

mod report;
mod peer;
mod pace;
mod returns;
mod repair;
mod inbound;
mod dial;
mod existence;
mod greeting;
mod outage;
mod password_renewal;
mod side;
mod kept;
mod trial;
mod liveness;
mod open;
mod majority;
mod supervise;

pub(crate) use dial::{Dialler, FailedAddresses, LastAddress, Unresponsive};
pub(crate) use majority::MajorityProbes;
pub(crate) use open::OpenConnections;
pub(crate) use report::EventReporter;
pub(crate) use side::{Side, SideConnection};
pub(crate) use supervise::MIN_HEALTHY_UPTIME;

use crate::{
    amqp::{
        channel_limit::ChannelCheck,
        channels::{Channel, Channels},
    },
    credentials::ExpiringLogin,
    error::{failure, format_error_chain, is_unreachable},
    event::ConnectionEvent,
    options::RabbitMqOptions,
    reconnect::GivenUp,
};
use dial::Socket;

/// Interval at which [`LiveConnection::while_connected`] checks the connection.
const END_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Time limit for closing a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Time limit for closing a connection while the broker blocks publishers. The broker then reads nothing from
/// a connection that has published.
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

/// Handle to the publishing or the consuming connection, valid across reconnects. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ConnectionHandle {
    /// Purpose of the connection, such as `publish`. Logged as `who`.
    label: &'static str,
    context: Arc<ConnectionContext>,
    dialler: Arc<Dialler>,
    state: watch::Sender<ConnectionStatus>,
    /// Shared by the first attempts of declares. A declare that starts again for lack of channels holds it alone,
    /// because the others would exhaust the next connection too.
    pub(crate) declare_turn: Arc<tokio::sync::RwLock<()>>,
}

/// Time limits of a publish.
#[derive(Clone, Copy)]
pub(crate) struct Timeouts {
    /// Limit of the time in which the broker doesn't block publishers.
    pub(crate) publish: Duration,
    /// Limit of each period in which the broker blocks publishers. `None` means no limit.
    pub(crate) blocked: Option<Duration>,
}

/// Current state of a [`ConnectionHandle`].
#[derive(Clone, Default)]
pub(crate) struct ConnectionStatus {
    /// The current connection. `None` while reconnecting and after `ended` is set.
    pub(crate) live: Option<Arc<LiveConnection>>,
    /// The broker's reason for blocking publishers. `None` if publishers aren't blocked.
    pub(crate) blocked: Option<String>,
    pub(crate) reconnecting: Option<Reconnecting>,
    /// True if the broker has refused the login or the virtual host of the last attempt to reconnect.
    pub(crate) is_refused: bool,
    /// Time since which the broker does not answer, and the reason to report. `None` if the broker answers.
    pub(crate) unresponsive: Option<(SystemTime, String)>,
    /// True if the connection is permanently closed.
    pub(crate) ended: bool,
    /// Reason for giving up on the connection. `None` before that, and if the backend was closed.
    pub(crate) given_up: Option<GivenUp>,
}

impl ConnectionStatus {
    /// Returns why the connection can't be used now: it is being rebuilt, or the broker does not answer.
    /// `None` if the connection can be used.
    pub(crate) fn outage(&self) -> Option<Reconnecting> {
        let unresponsive =
            || self.unresponsive.as_ref().map(|(since, reason)| Reconnecting::new(*since, 0, reason.clone()));
        self.reconnecting.clone().or_else(unresponsive)
    }
}

/// One AMQP connection, from login until it is lost or closed.
pub(crate) struct LiveConnection {
    pub(crate) channels: Channels,
    /// Fires when the connection is lost or closed. The broker redelivers its unacknowledged messages.
    pub(crate) lost: CancellationToken,
    /// Fires when a new connection has replaced this connection. In-flight work still finishes here.
    pub(crate) replaced: CancellationToken,
    /// Number of unsettled deliveries received on this connection.
    pub(crate) in_flight: Arc<AtomicUsize>,
    /// Reference count of unconfirmed publishes with a large body. Each such publish holds a clone.
    pub(crate) large_publishes: Arc<()>,
    pub(crate) peer: peer::Peer,
    pub(crate) pace: Arc<pace::Pace>,
    pub(crate) intercepted: Arc<repair::Intercepted>,
    /// The channel that all probes for missing queues share. `None` before the first.
    existence_channel: tokio::sync::Mutex<Option<Channel>>,
    kept: kept::KeptChannels,
    socket: Socket,
    since: Instant,
    closed: OnceCell<()>,
    /// Socket address of the connected node. `None` if the host name resolves to only one node.
    node_address: Option<SocketAddr>,
    /// `None` if the password does not expire.
    login: Option<ExpiringLogin>,
}

impl LiveConnection {
    fn new(connection: lapin::Connection, socket: Socket, peer: peer::Peer, dialler: &Dialler) -> Self {
        let trials = trial::NodeTrials { dialler: dialler.clone(), peer: peer.clone() };
        let check = ChannelCheck::new(dialler.channel_limit.clone(), Box::new(trials));
        LiveConnection {
            channels: Channels::new(connection, check, dialler.new_queues.clone()),
            lost: CancellationToken::new(),
            replaced: CancellationToken::new(),
            in_flight: Arc::default(),
            large_publishes: Arc::default(),
            peer,
            pace: Arc::default(),
            intercepted: Arc::default(),
            existence_channel: Default::default(),
            kept: kept::KeptChannels::default(),
            socket,
            since: Instant::now(),
            closed: OnceCell::new(),
            node_address: None,
            login: None,
        }
    }

    /// Opens a channel. Fails as soon as the connection is lost.
    pub(crate) async fn channel(&self) -> lapin::Result<Channel> {
        self.lost.run_until_cancelled(self.channels.open()).await.ok_or_else(not_connected)?
    }

    /// Returns `last` if that channel is still open. Otherwise opens a channel.
    pub(crate) async fn reuse_channel(&self, last: Option<Channel>) -> lapin::Result<Channel> {
        match last.filter(|channel| channel.status().connected()) {
            Some(channel) => Ok(channel),
            None => self.channel().await,
        }
    }

    /// Opens a channel with publisher confirms.
    pub(crate) async fn confirm_channel(&self) -> lapin::Result<Channel> {
        let channel = self.channel().await?;
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        Ok(channel)
    }

    /// Runs requests on a connection without a supervisor. Returns `None` once the connection has ended, because
    /// lapin may leave a request unanswered that it accepts while the connection fails.
    pub(crate) async fn while_connected<T>(&self, requests: impl Future<Output = T>) -> Option<T> {
        let ended = async {
            // The first pause lets lapin's own error arrive, which has the cause.
            let mut was_connected = true;
            while std::mem::replace(&mut was_connected, self.is_connected()) {
                tokio::time::sleep(END_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            result = requests => Some(result),
            () = ended => None,
        }
    }

    /// Waits until the connection is lost or replaced.
    pub(crate) async fn ended(&self) {
        tokio::select! {
            () = self.lost.cancelled() => {}
            () = self.replaced.cancelled() => {}
        }
    }

    /// Yields `items` until their first error, or until the connection is lost or replaced.
    pub(crate) fn until_ended<T: Send + 'static>(
        self: Arc<Self>,
        items: impl Stream<Item = lapin::Result<T>> + Send + 'static,
    ) -> BoxStream<'static, T> {
        let items = items.scan((), |(), item| std::future::ready(item.ok()));
        items.take_until(async move { self.ended().await }).boxed()
    }

    /// Returns the time since the login.
    pub(crate) fn age(&self) -> Duration {
        self.since.elapsed()
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.channels.connection.status().connected()
    }

    /// Returns true if connected and unblocked. Asks lapin, which knows of a block before the event arrives.
    fn accepts_publishes(&self) -> bool {
        self.is_connected() && !self.channels.connection.status().blocked()
    }

    /// Returns true if a healthy broker may reply late: publishing is blocked, or a large body is in flight.
    fn is_busy(&self) -> bool {
        !self.accepts_publishes() || Arc::strong_count(&self.large_publishes) > 1
    }

    /// Closes the connection gracefully within a time limit, and otherwise aborts it. Concurrent calls wait for the first call.
    pub(crate) async fn close(&self) {
        let close = || async {
            let timeout = if self.accepts_publishes() { CLOSE_TIMEOUT } else { BLOCKED_CLOSE_TIMEOUT };
            if self.is_connected()
                && matches!(tokio::time::timeout(timeout, self.channels.close()).await, Ok(Ok(())))
            {
                // lapin may read once more, and would log the end of the socket as an error.
                self.socket.leave_to_lapin();
            }
            self.abort();
        };
        self.closed.get_or_init(close).await;
    }

    /// Marks the connection as lost and shuts the socket down without a handshake.
    pub(crate) fn abort(&self) {
        self.lost.cancel();
        self.socket.shutdown();
    }
}

/// Returns `true` if the connection still exists and was neither lost nor closed.
pub(crate) fn is_up(live: &Weak<LiveConnection>) -> bool {
    live.upgrade().is_some_and(|live| !live.lost.is_cancelled())
}

/// Returns lapin's error for an operation on a closed connection.
pub(crate) fn not_connected() -> lapin::Error {
    lapin::ErrorKind::InvalidConnectionState(lapin::ConnectionState::Closed).into()
}

impl ConnectionHandle {
    /// Connects, and spawns the task that supervises the connection.
    ///
    /// # Errors
    ///
    /// Fails if the backend is closed or the first dial fails. With `retries`, an unreachable broker is no
    /// error, and the connection starts in the state of reconnecting.
    pub(crate) async fn open(
        label: &'static str,
        context: ConnectionContext,
        dialler: Dialler,
        retries: bool,
    ) -> Result<Self> {
        let dialled = tokio::select! {
            dialled = dialler.dial_with_renewal(label) => dialled,
            () = context.closed.cancelled() => return Err(Error::ShutDown),
        };
        let first = match dialled {
            Err(error) if retries && is_unreachable(&error) => Err(format_error_chain(&error)),
            dialled => Ok(dialled?),
        };
        let (state, _) =
            watch::channel(ConnectionStatus { live: first.clone().ok(), ..ConnectionStatus::default() });
        let connection = ConnectionHandle {
            label,
            context: Arc::new(context),
            dialler: Arc::new(dialler),
            state,
            declare_turn: Arc::default(),
        };
        if first.is_ok() {
            connection.observe(ConnectionState::Up { again: false });
        }
        tokio::spawn(connection.clone().supervise(first));
        Ok(connection)
    }

    pub(crate) fn state(&self) -> ConnectionStatus {
        self.state.borrow().clone()
    }

    /// Waits until the connection is permanently closed, by the backend or by giving up on reconnecting.
    pub(crate) async fn closed(&self) {
        let mut states = self.state.subscribe();
        // This can't fail, because `self` holds the sender.
        let _ = states.wait_for(|state| state.ended).await;
    }

    /// Returns the error for a permanently closed connection: the reason for giving up, or
    /// [`Error::ShutDown`].
    pub(crate) fn close_reason(&self) -> Error {
        let given_up = self.state.borrow().given_up.clone();
        match given_up {
            Some(given_up) if !self.context.closed.is_cancelled() => Error::from(given_up),
            _ => Error::ShutDown,
        }
    }

    /// Waits for a connection that has channels left.
    ///
    /// # Errors
    ///
    /// Fails if the connection is permanently closed.
    pub(crate) async fn live(&self) -> Result<Arc<LiveConnection>> {
        self.wait_for(|state| state.live.clone().filter(|live| !live.channels.are_exhausted())).await
    }

    /// Waits for a connection for as long as the broker is unreachable.
    ///
    /// # Errors
    ///
    /// Fails if the connection is permanently closed, or `publish_timeout` after the broker has refused the login or the
    /// virtual host. A new broker may get its users only after its start.
    pub(crate) async fn accepted(&self) -> Result<()> {
        self.wait_for(|state| (state.live.is_some() || state.is_refused).then_some(())).await?;
        match tokio::time::timeout(self.context.options.publish_timeout, self.live()).await {
            Ok(live) => live.map(drop),
            Err(_) => {
                Err(self.state().reconnecting.map_or(Error::NotConnected, |outage| failure(outage.reason)))
            }
        }
    }

    /// Waits like [`live`](Self::live), but skips a connection that has broken and is not yet reported as lost.
    ///
    /// # Errors
    ///
    /// Fails if the connection is permanently closed.
    pub(crate) async fn unbroken(&self) -> Result<Arc<LiveConnection>> {
        let is_usable = |live: &Arc<LiveConnection>| live.is_connected() && !live.channels.are_exhausted();
        self.wait_for(|state| state.live.clone().filter(is_usable)).await
    }

    /// Waits for a connection that has channels left and accepts publishes.
    ///
    /// # Errors
    ///
    /// Fails if the connection is permanently closed.
    pub(crate) async fn ready(&self) -> Result<Arc<LiveConnection>> {
        let ready = |live: &Arc<LiveConnection>| live.accepts_publishes() && !live.channels.are_exhausted();
        self.wait_for(|state| {
            if state.blocked.is_some() {
                return None;
            }
            state.live.clone().filter(ready)
        })
        .await
    }

    /// Returns true if the connection is up and the broker doesn't block publishers.
    pub(crate) fn accepts_publishes(&self) -> bool {
        let state = self.state.borrow();
        state.blocked.is_none() && state.live.as_ref().is_some_and(|live| live.accepts_publishes())
    }

    /// Waits until `pick` returns `Some`. Fails if the connection is permanently closed.
    async fn wait_for<T>(&self, pick: impl Fn(&ConnectionStatus) -> Option<T>) -> Result<T> {
        /// Interval for polling state that changes without a notification.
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

    /// Returns true if the broker has just refused a channel to the backend.
    pub(crate) fn is_near_channel_limit(&self) -> bool {
        self.dialler.channel_limit.is_near()
    }

    /// Returns true if the broker blocks publishers.
    pub(crate) fn is_blocked(&self) -> bool {
        self.state.borrow().blocked.is_some()
    }

    /// Waits until the broker blocks publishers. Never resolves once the connection is permanently closed.
    pub(crate) async fn blocked(&self) {
        if self.wait_for(|state| state.blocked.as_ref().map(drop)).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Returns the error for a publish that timed out before it was sent.
    pub(crate) fn timeout_reason(&self) -> Error {
        match self.state.borrow().blocked.clone() {
            Some(reason) => Error::Blocked { reason },
            None => Error::NotConnected,
        }
    }

    /// Returns the options `publish_timeout` and `blocked_timeout`.
    pub(crate) fn timeouts(&self) -> Timeouts {
        let options = &self.context.options;
        Timeouts { publish: options.publish_timeout, blocked: options.blocked_timeout }
    }

    /// Returns a future that resolves to an error when a caller should stop waiting: after `publish_timeout`
    /// of unblocked time, after `blocked_timeout` of continuous blocking, or when the backend is closed.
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

    /// Passes an event of this connection to the log and the `on_event` callback.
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
