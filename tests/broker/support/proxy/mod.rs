//! A TCP proxy between a client and its broker that injects network faults.

mod frame;
mod record;
mod inflow;
mod connection;

use std::{
    net::Ipv4Addr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use tokio::{net::TcpListener, sync::watch, task::JoinHandle};

pub use frame::{Direction, Frame, NoFrame};
pub use record::Fault;

use crate::port::PortReservation;
use connection::Line;
use record::Record;

/// Time limit for listening again on the port of a proxy.
const REBIND_TIMEOUT: Duration = Duration::from_secs(30);

/// A fault-injecting TCP proxy for a broker. Dropping it resets all its connections.
///
/// The proxy runs on the runtime that started it. If the broker is unreachable, the proxy accepts connections
/// and resets them.
#[derive(Debug)]
pub struct Proxy {
    shared: Arc<Shared>,
    url: String,
    port: u16,
    _reservation: PortReservation,
    door: Mutex<Option<JoinHandle<()>>>,
}

#[derive(Debug)]
struct Shared {
    /// Host and port of the broker.
    broker: String,
    record: Record,
    cuts: watch::Sender<()>,
    /// Resets that only the broker sees.
    broker_cuts: watch::Sender<()>,
    stalled: watch::Sender<bool>,
    /// True during an imitated alarm.
    alarm: watch::Sender<bool>,
    /// Latency of each [`Direction`].
    latencies: [watch::Sender<Duration>; 2],
    /// True while new connections are closed right after they are accepted.
    closing: AtomicBool,
    /// True while acks wait for the next other frame of their connection.
    gathers_acks: AtomicBool,
    taken: AtomicUsize,
    open: AtomicUsize,
}

impl Proxy {
    /// Starts a proxy to the broker of an AMQP URL.
    pub async fn start(broker: &str) -> Self {
        let (before, address, after) = split(broker);
        let shared = Arc::new(Shared {
            broker: address,
            record: Record::default(),
            cuts: watch::Sender::default(),
            broker_cuts: watch::Sender::default(),
            stalled: watch::Sender::default(),
            alarm: watch::Sender::default(),
            latencies: Default::default(),
            closing: AtomicBool::new(false),
            gathers_acks: AtomicBool::new(false),
            taken: AtomicUsize::new(0),
            open: AtomicUsize::new(0),
        });
        let (listener, port, reservation) = listen().await;
        let url = format!("{before}127.0.0.1:{port}{after}");
        let door = Mutex::new(Some(tokio::spawn(attend(listener, Arc::clone(&shared)))));
        Proxy { shared, url, port, _reservation: reservation, door }
    }

    /// Returns the broker's URL with the host and port of this proxy.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the number of connections accepted so far, including those closed immediately.
    pub fn connections(&self) -> usize {
        self.shared.taken.load(Ordering::SeqCst)
    }

    /// Returns the number of currently open connections.
    pub fn open(&self) -> usize {
        self.shared.open.load(Ordering::SeqCst)
    }

    /// Resets all open connections on both sides. Later connections are unaffected.
    pub fn cut(&self) {
        self.shared.cuts.send_replace(());
    }

    /// Resets all open connections on the broker's side only. Their clients hear nothing until the next
    /// [`cut`](Self::cut). Later connections are unaffected.
    pub fn cut_at_broker(&self) {
        self.shared.broker_cuts.send_replace(());
    }

    /// Delays all later traffic in one direction, on all connections. The throughput stays the same.
    pub fn set_latency(&self, direction: Direction, latency: Duration) {
        self.shared.latencies[direction as usize].send_replace(latency);
    }

    /// Holds each later ack of a client back until another kind of frame follows, so that the broker gets them together.
    pub fn gather_acks(&self) {
        self.shared.gathers_acks.store(true, Ordering::SeqCst);
    }

    /// Begins or ends the imitation of a broker's alarm. During the alarm, an AMQP 0-9-1 connection that
    /// publishes receives `connection.blocked`, and the proxy stops reading from it.
    pub fn set_alarm(&self, on: bool) {
        self.shared.alarm.send_replace(on);
    }

    /// Stops forwarding in both directions but keeps the connections open, like a network outage. New
    /// connections also stall.
    pub fn stall(&self) {
        self.shared.stalled.send_replace(true);
    }

    /// Resumes forwarding, starting with the data received during the stall.
    pub fn resume(&self) {
        self.shared.stalled.send_replace(false);
    }

    /// Closes new connections right after accepting them. Open connections are unaffected.
    pub fn close_new(&self) {
        self.shared.closing.store(true, Ordering::SeqCst);
    }

    /// Stops listening, so that new connections are refused. Open connections are unaffected.
    pub async fn refuse_new(&self) {
        let door = self.door.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(door) = door {
            door.abort();
            let _ = door.await;
        }
    }

    /// Undoes [`close_new`](Self::close_new) and [`refuse_new`](Self::refuse_new).
    pub async fn accept_new(&self) {
        self.shared.closing.store(false, Ordering::SeqCst);
        self.refuse_new().await;
        let listener = listen_again(self.port).await;
        let door = tokio::spawn(attend(listener, Arc::clone(&self.shared)));
        *self.door.lock().unwrap_or_else(PoisonError::into_inner) = Some(door);
    }

    /// Returns the frames seen so far, in order. Only the first 100,000 are recorded.
    pub fn frames(&self) -> Vec<Frame> {
        self.shared.record.frames()
    }

    /// Schedules `fault` to be injected once, when `frame` arrives.
    pub fn plan(&self, frame: Frame, fault: Fault) {
        self.shared.record.plan(frame, fault);
    }

    /// Returns the faults injected so far.
    pub fn struck(&self) -> Vec<(Frame, Fault)> {
        self.shared.record.struck()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        if let Some(door) = self.door.get_mut().unwrap_or_else(PoisonError::into_inner) {
            door.abort();
        }
        self.cut();
    }
}

/// Accepts connections until the task is aborted.
async fn attend(listener: TcpListener, shared: Arc<Shared>) {
    loop {
        let Ok((client, _)) = listener.accept().await else {
            // Probably out of file descriptors. Yield, so that other tasks can release some.
            tokio::task::yield_now().await;
            continue;
        };
        let number = shared.taken.fetch_add(1, Ordering::SeqCst) + 1;
        if !shared.closing.load(Ordering::SeqCst) {
            tokio::spawn(Line::new(Arc::clone(&shared), number).run(client));
        }
    }
}

/// Binds a port below the ephemeral range. Within that range, a client could take the port or connect to
/// itself while the proxy is not listening.
async fn listen() -> (TcpListener, u16, PortReservation) {
    for _ in 0..1000 {
        let port = fastrand::u16(10_000..20_000);
        let Some(reservation) = PortReservation::new(port) else { continue };
        if let Ok(listener) = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await {
            return (listener, port, reservation);
        }
    }
    panic!("no free port");
}

/// Binds the port of a closed listener. Retries, because a child process that another test is starting has a
/// copy of that listener until its `exec`.
async fn listen_again(port: u16) -> TcpListener {
    let started = Instant::now();
    loop {
        match TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await {
            Ok(listener) => return listener,
            Err(error) => assert!(started.elapsed() < REBIND_TIMEOUT, "cannot bind port {port}: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Splits a URL into prefix, `host:port` and suffix. A missing port is replaced by the default.
pub(crate) fn split(url: &str) -> (&str, String, &str) {
    let start = url.find("://").unwrap_or_else(|| panic!("no URL: {url:?}")) + 3;
    let end = url[start..].find(['/', '?']).map_or(url.len(), |path| start + path);
    let start = url[start..end].rfind('@').map_or(start, |at| start + at + 1);
    let host = &url[start..end];
    let port = if url.starts_with("amqps") { 5671 } else { 5672 };
    let address = if host.contains(':') { host.to_owned() } else { format!("{host}:{port}") };
    (&url[..start], address, &url[end..])
}

#[cfg(test)]
mod tests {
    use super::{PortReservation, Proxy, split};
    use crate::ClosedPort;

    #[tokio::test]
    async fn a_proxy_keeps_its_port_reserved_while_it_refuses_connections() {
        let broker = ClosedPort::new();
        let proxy = Proxy::start(&format!("amqp://{}", broker.address())).await;
        proxy.refuse_new().await;
        assert!(PortReservation::new(proxy.port).is_none());
        proxy.accept_new().await;
    }

    #[test]
    fn host_and_port_are_found_in_a_url() {
        for (url, before, address, after) in [
            ("amqp://a:b@h:5/%2f?x=1", "amqp://a:b@", "h:5", "/%2f?x=1"),
            ("amqp://h", "amqp://", "h:5672", ""),
            ("amqps://a:p%40q@h/v", "amqps://a:p%40q@", "h:5671", "/v"),
            ("amqp://h:7?x=a@b", "amqp://", "h:7", "?x=a@b"),
        ] {
            assert_eq!(split(url), (before, address.to_owned(), after));
        }
    }
}
