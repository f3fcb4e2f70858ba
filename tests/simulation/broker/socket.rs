//! A proxy for the Unix socket of a database server.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{UnixListener, UnixStream, unix},
    sync::Notify,
    task::JoinSet,
};
use tokio_util::sync::CancellationToken;

use crate::Watched;

/// The way of one process to its server.
pub(super) struct Socket {
    /// Closes all present connections.
    pub(super) cut: Arc<Notify>,
    /// Closes all connections, and refuses new ones.
    pub(super) killed: CancellationToken,
    /// True while no traffic passes.
    pub(super) is_frozen: Watched<bool>,
}

impl Socket {
    /// Listens in a new folder, and returns the URL that leads through the proxy. `url` ends with the server's socket,
    /// or for PostgreSQL with its folder.
    pub(super) fn listen(self, url: &str, folder: &Path) -> String {
        const POSTGRES_SOCKET: &str = ".s.PGSQL.5432";
        fs::create_dir(folder).unwrap();
        let ((before, server), own) = (url.rsplit_once('=').unwrap(), folder.join(POSTGRES_SOCKET));
        let (server, named) = match Path::new(server) {
            server if server.is_dir() => (server.join(POSTGRES_SOCKET), folder),
            server => (server.to_owned(), &*own),
        };
        tokio::spawn(self.serve(UnixListener::bind(&own).unwrap(), server));
        format!("{before}={}", named.display())
    }

    async fn serve(self, listener: UnixListener, server: PathBuf) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                biased;
                () = self.killed.cancelled() => return,
                () = self.cut.notified() => connections.abort_all(),
                accepted = listener.accept() => {
                    connections.spawn(connect(accepted.unwrap().0, server.clone(), self.is_frozen.clone()));
                }
            }
        }
    }
}

async fn connect(mut client: UnixStream, server: PathBuf, is_frozen: Watched<bool>) {
    let Ok(mut server) = UnixStream::connect(server).await else { return };
    let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
    tokio::select! {
        () = forward(from_client, to_server, &is_frozen) => {}
        () = forward(from_server, to_client, &is_frozen) => {}
    }
}

async fn forward(mut from: unix::ReadHalf<'_>, mut to: unix::WriteHalf<'_>, is_frozen: &Watched<bool>) {
    let mut buffer = vec![0; 8_192];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        is_frozen.wait_for(|is_frozen| !is_frozen).await;
        if to.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
}
