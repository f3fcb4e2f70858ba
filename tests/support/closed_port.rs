//! A port without a listener.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// A port that refuses all connections. The value keeps the port bound, so no other program can listen on it.
#[derive(Debug)]
pub struct ClosedPort(TcpSocket);

impl ClosedPort {
    /// Takes a free port.
    pub fn new() -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).expect("a port is free");
        ClosedPort(socket)
    }

    /// Returns the host and the port.
    pub fn address(&self) -> String {
        self.0.local_addr().expect("the socket is bound").to_string()
    }
}

impl Default for ClosedPort {
    fn default() -> Self {
        Self::new()
    }
}
