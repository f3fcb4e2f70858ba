//! Proxies between the nodes of a cluster, for network partitions.
//!
//! An Erlang node asks its port mapper (epmd) for the port of each peer. Here each node has a port mapper of
//! its own, which replies with the port of a proxy.

use std::{
    collections::HashMap,
    io,
    net::Ipv4Addr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::watch,
    task::JoinSet,
    time::timeout,
};

/// Codes of the port mapper's protocol.
const NAMES_REQUEST: u8 = 110;
const REGISTER_REPLY: u8 = 118;
const PORT_REPLY: u8 = 119;
const REGISTER_REQUEST: u8 = 120;
const PORT_REQUEST: u8 = 122;

/// Position of the name's length in a registration, which begins with the port.
const NAME_LENGTH_AT: usize = 8;

/// Time for which a proxy waits for its connection. A node also asks for ports that it doesn't use.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(30);

/// The port mappers and proxies of a cluster. They run on the runtime that started them.
#[derive(Debug)]
pub(crate) struct Network {
    /// Port of each node's port mapper.
    pub(crate) ports: Vec<u16>,
    shared: Arc<Shared>,
    _mappers: JoinSet<()>,
}

#[derive(Debug, Default)]
struct Shared {
    registrations: Mutex<HashMap<String, Vec<u8>>>,
    /// Name of the node that is cut off, if any.
    cut_off: watch::Sender<Option<String>>,
}

impl Network {
    pub(crate) async fn start(nodes: Vec<String>) -> Self {
        let (shared, mut ports, mut mappers) = (Arc::<Shared>::default(), Vec::new(), JoinSet::new());
        for node in nodes {
            let (listener, port) = listen().await.expect("a port is free");
            let shared = shared.clone();
            ports.push(port);
            mappers.spawn(async move {
                while let Ok((client, _)) = listener.accept().await {
                    tokio::spawn(shared.clone().reply(node.clone(), client));
                }
            });
        }
        Network { ports, shared, _mappers: mappers }
    }

    /// Stops all traffic between `node` and its peers, without closing a connection. `None` resumes it.
    pub(crate) fn cut_off(&self, node: Option<&str>) {
        self.shared.cut_off.send_replace(node.map(str::to_owned));
    }
}

impl Shared {
    /// Replies to one request to the port mapper of `node`.
    async fn reply(self: Arc<Self>, node: String, mut client: TcpStream) -> io::Result<()> {
        let mut request = vec![0; client.read_u16().await?.into()];
        client.read_exact(&mut request).await?;
        let reply = match &request[..] {
            [REGISTER_REQUEST, registration @ ..] => return self.register(registration, client).await,
            [PORT_REQUEST, peer @ ..] => self.look_up([node, String::from_utf8_lossy(peer).into()]).await?,
            [NAMES_REQUEST] => {
                let line =
                    |(name, it): (&String, &Vec<u8>)| format!("name {name} at port {}\n", u16_at(it, 0));
                let lines: String = self.registrations().iter().map(line).collect();
                [&u32::from(client.local_addr()?.port()).to_be_bytes(), lines.as_bytes()].concat()
            }
            _ => Vec::new(),
        };
        client.write_all(&reply).await
    }

    /// Keeps a registration until its connection closes.
    async fn register(&self, registration: &[u8], mut client: TcpStream) -> io::Result<()> {
        let name = &registration[NAME_LENGTH_AT + 2..][..u16_at(registration, NAME_LENGTH_AT).into()];
        let name = String::from_utf8_lossy(name).into_owned();
        self.registrations().insert(name.clone(), registration.to_vec());
        let incarnation = fastrand::u32(4..).to_be_bytes();
        client.write_all(&[&[REGISTER_REPLY, 0][..], &incarnation].concat()).await?;
        let _ = client.read_u8().await;
        self.registrations().remove(&name);
        Ok(())
    }

    /// Returns the reply with the port at which the first of `ends` reaches the second.
    async fn look_up(self: Arc<Self>, ends: [String; 2]) -> io::Result<Vec<u8>> {
        let Some(registration) = self.registrations().get(&ends[1]).cloned() else {
            return Ok(vec![PORT_REPLY, 1]);
        };
        let mut port = u16_at(&registration, 0);
        if ends[0] != ends[1] {
            let (listener, proxy_port) = listen().await?;
            tokio::spawn(self.proxy(ends, listener, port));
            port = proxy_port;
        }
        Ok([&[PORT_REPLY, 0], &port.to_be_bytes(), &registration[2..]].concat())
    }

    /// Forwards one connection to `port`.
    async fn proxy(self: Arc<Self>, ends: [String; 2], listener: TcpListener, port: u16) -> io::Result<()> {
        let (mut near, _) = timeout(ACCEPT_TIMEOUT, listener.accept()).await??;
        let mut far = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;
        let ((from_near, to_near), (from_far, to_far)) = (near.split(), far.split());
        tokio::select! {
            () = self.forward(&ends, from_near, to_far) => Ok(()),
            () = self.forward(&ends, from_far, to_near) => Ok(()),
        }
    }

    /// Copies bytes until a socket closes. A partition also delays the news of that close.
    async fn forward(&self, ends: &[String; 2], mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) {
        let (mut buffer, mut cut_off) = (vec![0; 65_536], self.cut_off.subscribe());
        loop {
            let length = from.read(&mut buffer).await.unwrap_or(0);
            let _ = cut_off.wait_for(|node| node.as_ref().is_none_or(|node| !ends.contains(node))).await;
            if length == 0 || to.write_all(&buffer[..length]).await.is_err() {
                return;
            }
        }
    }

    fn registrations(&self) -> MutexGuard<'_, HashMap<String, Vec<u8>>> {
        self.registrations.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn listen() -> io::Result<(TcpListener, u16)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let port = listener.local_addr()?.port();
    Ok((listener, port))
}

fn u16_at(bytes: &[u8], index: usize) -> u16 {
    u16::from_be_bytes([bytes[index], bytes[index + 1]])
}
