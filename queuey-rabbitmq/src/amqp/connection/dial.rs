//! Opens a connection, with one timeout for name resolution, TCP, TLS and login.
//!
//! This module opens the socket and keeps a handle, so that a connection can end without the broker's reply.

use std::{
    collections::HashSet,
    io,
    net::{Shutdown, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use lapin::{Connection, ConnectionProperties, tcp::AsyncTcpStream, uri::AMQPScheme};
use parking_lot::Mutex;
use queuey_core::{Error, Result};
use socket2::{SockRef, Socket as RawSocket};
use tokio::net::lookup_host;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    LiveConnection, OpenConnections,
    inbound::{self, Inbound},
    pace::Pace,
    peer::Peer,
    repair::{Intercepted, Repair},
};
use crate::{
    address::Address,
    amqp::{channel_limit::ChannelLimit, new_queues::NewQueues},
    credentials::{Credentials, CredentialsSource},
    error::{combine_dial_errors, dial_error, failure, format_error_chain, tls_dial_error},
};

/// Opens connections to one of the configured broker addresses.
#[derive(Debug, Clone)]
pub(crate) struct Dialler {
    pub(crate) addresses: Arc<[Address]>,
    /// Source of user and password. `None` if the login in the addresses is used.
    pub(crate) credentials: Option<CredentialsSource>,
    /// Connection name that the broker displays.
    pub(crate) name: String,
    /// Time limit for each configured address, and for fetching credentials.
    pub(crate) timeout: Duration,
    /// Heartbeat interval in seconds.
    pub(crate) heartbeat: u16,
    pub(crate) last: LastAddress,
    pub(crate) failed: FailedAddresses,
    pub(crate) unresponsive: Unresponsive,
    pub(crate) open: OpenConnections,
    pub(crate) channel_limit: ChannelLimit,
    pub(crate) new_queues: NewQueues,
    /// The tasks that close connections without a supervisor. They end soon after the backend is closed.
    pub(crate) closers: TaskTracker,
}

/// Socket addresses that did not connect, in the order of their last failure. A host name may have several
/// addresses.
#[derive(Debug, Clone, Default)]
pub(crate) struct FailedAddresses(Arc<Mutex<Vec<SocketAddr>>>);

impl FailedAddresses {
    /// Moves the addresses that failed behind the others, so that each attempt begins with another address.
    fn sort(&self, addresses: &mut [SocketAddr]) {
        let failed = self.0.lock();
        addresses
            .sort_by_key(|address| failed.iter().position(|failed| failed == address).map(|index| index + 1));
    }

    /// Moves `address` to the end of the list of failed addresses, or removes it if `has_failed` is false.
    pub(super) fn record(&self, address: SocketAddr, has_failed: bool) {
        /// Maximum number of remembered addresses. Names in a cloud get new addresses over time.
        const MAX_FAILED_ADDRESSES: usize = 64;
        let mut failed = self.0.lock();
        failed.retain(|other| *other != address);
        if has_failed {
            failed.push(address);
            let extra = failed.len().saturating_sub(MAX_FAILED_ADDRESSES);
            failed.drain(..extra);
        }
    }
}

/// The address whose node was last found unresponsive, with the time. All connections of a backend try it last.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unresponsive(Arc<Mutex<Option<(Address, Instant)>>>);

impl Unresponsive {
    /// Time after which the node gets new connections again.
    const AVOID_FOR: Duration = Duration::from_secs(120);

    pub(super) fn record(&self, address: &Address) {
        *self.0.lock() = Some((address.clone(), Instant::now()));
    }

    fn is_recent(&self, address: &Address) -> bool {
        self.0.lock().as_ref().is_some_and(|(own, at)| {
            own.host_and_port() == address.host_and_port() && at.elapsed() < Self::AVOID_FOR
        })
    }
}

/// Index of the address that connected last. `None` before the first connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct LastAddress(Arc<Mutex<Option<usize>>>);

impl Dialler {
    /// Tries each address until one connects. The first call starts at a random address, to spread programs
    /// over all nodes. Later calls start after the last used address, whose node may be down.
    ///
    /// # Errors
    ///
    /// Fails if the credentials can't be fetched, or with the combined errors of all addresses.
    pub(crate) async fn dial(&self) -> Result<Arc<LiveConnection>> {
        let credentials = self.current_credentials().await?;
        let mut errors = Vec::new();
        let last = || self.last.0.lock();
        let all = self.addresses.len();
        let first = last().map_or_else(|| fastrand::usize(..all.max(1)), |last| last + 1);
        let mut order = Vec::from_iter((first..first + all).map(|index| index % all));
        order.sort_by_key(|index| self.unresponsive.is_recent(&self.addresses[*index]));
        for index in order {
            match self.dial_one(&self.addresses[index].with_credentials(credentials.as_ref())).await {
                Ok(dialled) => {
                    *last() = Some(index);
                    let login = credentials.and_then(Credentials::into_expiring_login);
                    let live = Arc::new(LiveConnection { login, ..dialled });
                    self.open.add(&live);
                    return Ok(live);
                }
                Err(error) => errors.push(error),
            }
        }
        Err(combine_dial_errors(errors))
    }

    /// Connects to one node. The connection is missing from `open`, and its password is never renewed.
    pub(super) async fn dial_peer(&self, peer: &Peer) -> Result<LiveConnection> {
        let address = peer.address.with_credentials(self.current_credentials().await?.as_ref());
        self.dial_socket(&address, peer.socket_address, self.timeout).await
    }

    /// Returns the socket addresses of all configured addresses that resolve.
    pub(super) async fn peers(&self) -> Vec<Peer> {
        let mut peers = Vec::new();
        for address in self.addresses.iter() {
            let sockets = self.resolve(address).await.unwrap_or_default().into_iter();
            peers.extend(sockets.map(|socket_address| Peer { address: address.clone(), socket_address }));
        }
        peers
    }

    /// Asks the application for user and password. `None` if the login in the addresses is used.
    pub(crate) async fn current_credentials(&self) -> Result<Option<Credentials>> {
        match &self.credentials {
            Some(source) => source.get(self.timeout).await.map(Some),
            None => Ok(None),
        }
    }

    /// Returns a copy with `purpose` appended to its connection name.
    pub(crate) fn named(&self, purpose: &str) -> Self {
        Dialler { name: format!("{} ({purpose})", self.name), last: LastAddress::default(), ..self.clone() }
    }

    /// Returns the hosts of all addresses, for errors and logs.
    pub(crate) fn display_host(&self) -> String {
        self.addresses.iter().map(Address::display_host).collect::<Vec<_>>().join(" or ")
    }

    /// Resolves one configured address and connects to it.
    async fn dial_one(&self, address: &Address) -> Result<LiveConnection> {
        let started_at = Instant::now();
        self.dial_all(address, self.resolve(address).await?, started_at).await
    }

    /// Tries each socket address of a host in turn.
    async fn dial_all(
        &self,
        address: &Address,
        mut all: Vec<SocketAddr>,
        started_at: Instant,
    ) -> Result<LiveConnection> {
        self.failed.sort(&mut all);
        let mut errors: Vec<Error> = Vec::new();
        for (index, socket) in all.iter().enumerate() {
            let part = attempt_timeout(self.timeout.saturating_sub(started_at.elapsed()), all.len() - index);
            let dialled = self.dial_socket(address, *socket, part).await;
            self.failed.record(*socket, dialled.is_err());
            match dialled {
                // The other addresses would refuse the login too.
                Err(error @ Error::AccessRefused { .. }) => return Err(error),
                Err(error) => errors.push(error),
                Ok(dialled) => {
                    let node_address = Some(*socket).filter(|socket| has_other_nodes(*socket, &all));
                    return Ok(LiveConnection { node_address, ..dialled });
                }
            }
        }
        // `localhost` has two addresses, which usually fail with the same error.
        errors.dedup_by_key(|error| format_error_chain(error));
        Err(combine_dial_errors(errors))
    }

    /// Resolves the host name to its socket addresses.
    async fn resolve(&self, address: &Address) -> Result<Vec<SocketAddr>> {
        let failed = |why: &str| {
            failure(format!("could not connect to the broker at {}: {why}", address.display_host()))
        };
        let resolving = tokio::time::timeout(self.timeout, lookup_host(address.host_and_port()));
        let resolved = resolving
            .await
            .map_err(|_| failed(&format!("its name was not resolved within {:?}", self.timeout)))?;
        let mut all: Vec<SocketAddr> =
            resolved.map_err(|error| failed(&format_error_chain(&error)))?.collect();
        let mut known = HashSet::new();
        all.retain(|socket| known.insert(*socket));
        if all.is_empty() { Err(failed("its name has no address")) } else { Ok(all) }
    }

    /// Connects and logs in at one socket address.
    async fn dial_socket(
        &self,
        address: &Address,
        socket_address: SocketAddr,
        timeout: Duration,
    ) -> Result<LiveConnection> {
        let tokio = async_rs::Tokio::current();
        let pace = Arc::<Pace>::default();
        let properties = ConnectionProperties::default().with_connection_name(self.name.as_str().into());
        let tls = address.read_tls_config().await?;
        let socket = Socket::default();
        let intercepted = Arc::<Intercepted>::default();
        let opened = socket.clone();
        let paced = pace.clone();
        let shared = intercepted.clone();
        let guard = ShutdownOnDrop(Some(socket));
        let uri = address.uri(self.heartbeat);
        let dialling = Connection::connector(
            uri,
            inbound::runtime(tokio.clone()),
            async move |uri, _| {
                let host = uri.authority.host;
                let repair = Repair::new(shared.clone());
                let opening = async {
                    let stream = AsyncTcpStream::connect(&tokio, socket_address).await?;
                    if let AsyncTcpStream::Plain(plain) = &stream {
                        opened.keep(SockRef::from(plain.get_ref()).try_clone()?)?;
                    }
                    match uri.scheme {
                        AMQPScheme::AMQP => Ok(stream),
                        AMQPScheme::AMQPS => stream.into_tls(&host, tls.as_ref()).await,
                    }
                };
                tokio::select! {
                    stream = opening => Ok(AsyncTcpStream::Plain(Inbound::new(stream?, paced.clone(), repair))),
                    () = opened.shutdown.cancelled() => Err(io::Error::from(io::ErrorKind::TimedOut).into()),
                }
            },
            properties,
        );
        match tokio::time::timeout(timeout, dialling).await {
            Ok(Ok(connection)) => {
                let peer = Peer { address: address.clone(), socket_address };
                Ok(LiveConnection {
                    pace,
                    intercepted,
                    ..LiveConnection::new(connection, guard.disarm(), peer, self)
                })
            }
            Ok(Err(error)) if address.uses_tls() => Err(tls_dial_error(&address.display_host(), &error)),
            Ok(Err(error)) => Err(dial_error(&address.display_host(), &error)),
            Err(_) => Err(failure(format!(
                "could not connect to the broker at {}: no answer within {:?}",
                address.display_host(),
                timeout
            ))),
        }
    }
}

/// Returns the timeout for the next of `addresses` remaining addresses: half of `left`, or all of it for the
/// last address. A node that is down may never answer, but a login after a restart may take seconds.
fn attempt_timeout(left: Duration, addresses: usize) -> Duration {
    if addresses > 1 { left / 2 } else { left }
}

/// Returns true if `all` has another address of the same IP version as `address`. An address of the other IP
/// version may belong to the same node.
fn has_other_nodes(address: SocketAddr, all: &[SocketAddr]) -> bool {
    all.iter().any(|other| *other != address && other.is_ipv4() == address.is_ipv4())
}

/// Handle for shutting a connection's socket down independently of lapin.
#[derive(Clone, Default)]
pub(crate) struct Socket {
    raw: Arc<Mutex<Option<RawSocket>>>,
    shutdown: CancellationToken,
}

impl Socket {
    /// Stores the connected socket. Fails if `shutdown` was already called.
    fn keep(&self, raw: RawSocket) -> io::Result<()> {
        let mut kept = self.raw.lock();
        if self.shutdown.is_cancelled() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        *kept = Some(raw);
        Ok(())
    }

    /// Drops this handle of the socket, which then closes when lapin drops its own.
    pub(super) fn leave_to_lapin(&self) {
        *self.raw.lock() = None;
    }

    /// Shuts the socket down immediately, or aborts the connect in progress.
    pub(crate) fn shutdown(&self) {
        self.shutdown.cancel();
        if let Some(raw) = self.raw.lock().take() {
            // The socket may be closed already.
            let _ = raw.shutdown(Shutdown::Both);
        }
    }
}

/// Guard that shuts the socket down if the dial fails or is cancelled.
struct ShutdownOnDrop(Option<Socket>);

impl ShutdownOnDrop {
    fn disarm(mut self) -> Socket {
        self.0.take().unwrap_or_default()
    }
}

impl Drop for ShutdownOnDrop {
    fn drop(&mut self) {
        if let Some(socket) = &self.0 {
            socket.shutdown();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_that_does_not_answer_leaves_time_for_the_others() {
        // The system accepts connections for both listeners, but no program answers.
        let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free"));
        let all =
            listeners.iter().map(|unresponsive| unresponsive.local_addr().expect("it is bound")).collect();
        let timeout = Duration::from_millis(400);
        let address = Address::parse("amqp://several").expect("an address");
        let dialler = Dialler {
            closers: TaskTracker::new(),
            addresses: vec![address.clone()].into(),
            credentials: None,
            name: "test".to_owned(),
            timeout,
            heartbeat: 1,
            last: LastAddress::default(),
            failed: FailedAddresses::default(),
            unresponsive: Unresponsive::default(),
            open: OpenConnections::default(),
            channel_limit: ChannelLimit::default(),
            new_queues: NewQueues::default(),
        };
        let error = dialler.dial_all(&address, all, Instant::now()).await.err().expect("no answer");
        assert!(error.to_string().contains("several:5672: no answer within"), "{error}");
        for unresponsive in listeners {
            unresponsive.set_nonblocking(true).expect("it can be asked");
            assert!(unresponsive.accept().is_ok(), "each was tried");
        }
    }

    #[test]
    fn a_slow_login_has_time_however_many_addresses_there_are() {
        let mut left = Duration::from_secs(8);
        let steps = [4, 3, 2, 1].map(|addresses| {
            let part = attempt_timeout(left, addresses);
            left -= part;
            part.as_secs()
        });
        assert_eq!(steps, [4, 2, 1, 1]);
    }

    #[test]
    fn the_addresses_of_one_ip_version_are_nodes() {
        let is_one_of_several = |all: &[&str]| {
            let all: Vec<SocketAddr> = all.iter().map(|text| text.parse().expect("an address")).collect();
            has_other_nodes(all[0], &all)
        };
        assert!(!is_one_of_several(&["10.0.0.1:1"]) && !is_one_of_several(&["127.0.0.1:1", "[::1]:1"]));
        assert!(is_one_of_several(&["10.0.0.1:1", "[::1]:1", "10.0.0.2:1"]));
    }

    #[test]
    fn the_next_attempt_begins_at_another_address() {
        let all = ["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"].map(|text| text.parse().expect("an address"));
        let failed = FailedAddresses::default();
        let order = || {
            let mut sorted = all;
            failed.sort(&mut sorted);
            sorted.map(|address: SocketAddr| all.iter().position(|one| *one == address).expect("one of them"))
        };
        assert_eq!(order(), [0, 1, 2]);
        failed.record(all[0], true);
        assert_eq!(order(), [1, 2, 0]);
        failed.record(all[1], true);
        failed.record(all[2], true);
        assert_eq!(order(), [0, 1, 2]);
        failed.record(all[0], true);
        failed.record(all[2], false);
        assert_eq!(order(), [2, 1, 0]);
    }
}
