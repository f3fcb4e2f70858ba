//! The other end of a connection, for opening a second socket to the same node.

use std::{io, net::SocketAddr};

use lapin::tcp::AsyncTcpStream;
use queuey_core::Result;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_util::compat::{FuturesAsyncReadCompatExt, TokioAsyncReadCompatExt};

use crate::{address::Address, error::dial_error};

/// A configured address, and the socket address at which it was reached.
#[derive(Clone)]
pub(crate) struct Peer {
    pub(crate) address: Address,
    pub(crate) socket_address: SocketAddr,
}

impl Peer {
    /// Opens a socket. TLS uses the same library and certificates as lapin.
    pub(crate) async fn connect(&self) -> Result<impl AsyncRead + AsyncWrite + Unpin + Send + use<>> {
        let tls = self.address.read_tls_config().await?;
        let connecting = async {
            let socket = TcpStream::connect(self.socket_address).await?;
            socket.set_nodelay(true)?;
            let mut stream = AsyncTcpStream::Plain(socket.compat());
            if self.address.uses_tls() {
                stream = stream.into_tls(self.address.host_and_port().0, tls.as_ref()).await?;
            }
            Ok(stream.compat())
        };
        connecting.await.map_err(|error: io::Error| dial_error(&self.address.display_host(), &error.into()))
    }
}
