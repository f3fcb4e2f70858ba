//! The network between an application and its database.

use std::{
    future::pending,
    io,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpStream, UnixStream},
    sync::{OwnedRwLockWriteGuard, RwLock},
    task::JoinHandle,
};
use tokio_util::sync::CancellationToken;

use crate::DatabaseServer;

/// A TCP address that leads to a database server. It runs on the test's runtime, and closes its connections on drop.
///
/// A silent connection forwards nothing in either direction, and hides a close by one side from the other. So the server
/// keeps the session with its transaction and its locks. Silence is permanent.
#[derive(Debug)]
pub struct DatabaseProxy {
    port: u16,
    state: Arc<Mutex<State>>,
    accepting: JoinHandle<()>,
}

#[derive(Debug)]
struct State {
    /// The Unix socket for new connections. With `None`, they are silent.
    target: Option<String>,
    connections: Vec<Connection>,
    requests: Arc<Requests>,
}

#[derive(Debug, Default)]
struct Requests {
    /// Each request passes this lock.
    passage: Arc<RwLock<()>>,
    others: AtomicUsize,
    pings: AtomicUsize,
}

#[derive(Debug)]
struct Connection {
    silence: CancellationToken,
    listens: Arc<AtomicBool>,
    task: JoinHandle<()>,
}

impl DatabaseProxy {
    /// Starts a proxy to `server` on a free port.
    pub async fn start(server: &DatabaseServer) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let port = listener.local_addr().expect("the listener is bound").port();
        let state = Arc::new(Mutex::new(State {
            target: Some(server.socket()),
            connections: Vec::new(),
            requests: Arc::default(),
        }));
        let accepting = tokio::spawn(accept(listener, state.clone()));
        DatabaseProxy { port, state, accepting }
    }

    /// Returns the URL that leads through the proxy, for a result of [`DatabaseServer::url`].
    pub fn url(&self, direct: &str) -> String {
        let (url, _) = direct.split_once('?').expect("the URL names a socket");
        url.replace("@localhost", &format!("@127.0.0.1:{}", self.port))
    }

    /// Leads new connections to `server`. Open connections stay as they are.
    pub fn redirect(&self, server: &DatabaseServer) {
        lock(&self.state).target = Some(server.socket());
    }

    /// Closes the open connections on both sides.
    pub fn cut(&self) {
        lock(&self.state).connections.clear();
    }

    /// Silences the open connections.
    pub fn silence_open(&self) {
        lock(&self.state).connections.iter().for_each(|connection| connection.silence.cancel());
    }

    /// Silences the open connections, and each new one until the next [`redirect`](Self::redirect).
    pub fn silence_all(&self) {
        lock(&self.state).target = None;
        self.silence_open();
    }

    /// Silences the open connections that have sent `LISTEN`.
    pub fn silence_listeners(&self) {
        let state = lock(&self.state);
        state.connections.iter().filter(|it| it.is_listener()).for_each(|it| it.silence.cancel());
    }

    /// Holds back all requests until the guard is dropped. They then arrive, even if their client has gone.
    pub async fn stall(&self) -> OwnedRwLockWriteGuard<()> {
        let passage = lock(&self.state).requests.passage.clone();
        passage.write_owned().await
    }

    /// Counts the requests so far, except for the pings of a pool. A request above 64 kB may count more than once.
    pub fn round_trips(&self) -> usize {
        lock(&self.state).requests.others.load(SeqCst)
    }

    /// Counts the pings to PostgreSQL so far.
    pub fn pings(&self) -> usize {
        lock(&self.state).requests.pings.load(SeqCst)
    }

    /// Counts the working connections that have sent `LISTEN`.
    pub fn listeners(&self) -> usize {
        lock(&self.state).connections.iter().filter(|it| it.is_listener()).count()
    }
}

impl Drop for DatabaseProxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn accept(listener: TcpListener, state: Arc<Mutex<State>>) {
    loop {
        let (client, _) = listener.accept().await.expect("the proxy accepts a connection");
        let mut state = lock(&state);
        let connection = Connection::start(client, state.target.clone(), state.requests.clone());
        state.connections.retain(|connection| !connection.task.is_finished());
        state.connections.push(connection);
    }
}

impl Connection {
    fn start(client: TcpStream, target: Option<String>, requests: Arc<Requests>) -> Self {
        let silence = CancellationToken::new();
        let listens = Arc::new(AtomicBool::new(false));
        let task = tokio::spawn(serve(client, target, silence.clone(), listens.clone(), requests));
        Connection { silence, listens, task }
    }

    fn is_listener(&self) -> bool {
        self.listens.load(SeqCst) && !self.silence.is_cancelled() && !self.task.is_finished()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(
    mut client: TcpStream,
    target: Option<String>,
    silence: CancellationToken,
    listens: Arc<AtomicBool>,
    requests: Arc<Requests>,
) {
    let Some(target) = target else { return pending().await };
    let Ok(mut server) = UnixStream::connect(target).await else { return };
    tokio::select! {
        biased;
        () = silence.cancelled() => pending().await,
        _ = forward(&mut client, &mut server, &listens, &requests) => {}
    }
}

/// Copies in both directions until one side closes.
async fn forward(
    client: &mut TcpStream,
    server: &mut UnixStream,
    listens: &AtomicBool,
    requests: &Requests,
) -> io::Result<()> {
    const LISTEN: &[u8] = b"listen ";
    const PING: &[u8] = b"S\0\0\0\x04";
    client.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let sending = async {
        let mut bytes = Vec::with_capacity(65_536);
        while from_client.read_buf(&mut bytes).await? > 0 {
            let count = if bytes == PING { &requests.pings } else { &requests.others };
            count.fetch_add(1, SeqCst);
            drop(requests.passage.read().await);
            to_server.write_all(&bytes).await?;
            if bytes.windows(LISTEN.len()).any(|word| word.eq_ignore_ascii_case(LISTEN)) {
                listens.store(true, SeqCst);
            }
            bytes.clear();
        }
        Ok(())
    };
    tokio::select! {
        result = sending => result,
        result = copy(&mut from_server, &mut to_client) => result.map(drop),
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("the proxy has not panicked")
}
