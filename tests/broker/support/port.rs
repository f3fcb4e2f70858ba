//! Reservations of TCP ports among the tests of all processes.

use std::net::{Ipv4Addr, UdpSocket};

/// A guard that keeps other tests from choosing a TCP port, even while the port has no listener.
///
/// The guard binds the UDP port with the same number, which leaves the TCP port free for its owner.
#[derive(Debug)]
pub(crate) struct PortReservation {
    _socket: UdpSocket,
}

impl PortReservation {
    /// Reserves `port`. Returns `None` if the port is already reserved.
    pub(crate) fn new(port: u16) -> Option<Self> {
        UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok().map(|socket| PortReservation { _socket: socket })
    }
}
