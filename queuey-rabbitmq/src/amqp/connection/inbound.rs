//! The socket as lapin sees it. Its bytes pass this layer after their decryption.

use std::{
    future::ready,
    io::{self, IoSlice},
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

use async_rs::{Runtime, Tokio, traits::Reactor, util::RuntimeParts};
use futures_util::{AsyncRead, AsyncWrite, Stream};
use lapin::tcp::AsyncTcpStream;

use super::{
    pace::{Frames, Pace},
    repair::Repair,
};

type Socket = AsyncTcpStream<<Tokio as Reactor>::TcpStream>;

pub(super) struct Inbound {
    socket: Socket,
    frames: Frames,
    pace: Arc<Pace>,
    repair: Repair,
}

impl Inbound {
    pub(super) fn new(socket: Socket, pace: Arc<Pace>, repair: Repair) -> Self {
        Inbound { socket, frames: Frames::default(), pace, repair }
    }
}

impl AsyncRead for Inbound {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            if let size @ 1.. = self.repair.take(buffer) {
                return Poll::Ready(Ok(size));
            }
            let size = ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;
            let overhead = self.pace.overhead.load(Relaxed);
            if let bodies @ 1.. = self.frames.count_bodies(&buffer[..size], overhead) {
                self.pace.on_read(bodies);
            }
            if size == 0 {
                return Poll::Ready(Ok(0));
            }
            self.repair.add(&buffer[..size]);
        }
    }
}

impl AsyncWrite for Inbound {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx)
    }
}

/// Returns the current runtime in a form with which lapin accepts an [`Inbound`].
pub(super) fn runtime(tokio: Tokio) -> Runtime<RuntimeParts<Tokio, Timers>> {
    Runtime::new(RuntimeParts::new(tokio.clone(), Timers(tokio)))
}

/// A reactor that only names the type of the socket, and runs timers. The dialler opens the socket.
#[derive(Debug, Clone)]
pub(super) struct Timers(Tokio);

impl Reactor for Timers {
    type TcpStream = Inbound;
    type Sleep = <Tokio as Reactor>::Sleep;

    fn register<H>(&self, _: H) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        Err::<Inbound, _>(io::ErrorKind::Unsupported.into())
    }

    fn sleep(&self, duration: Duration) -> Self::Sleep {
        self.0.sleep(duration)
    }

    fn interval(&self, period: Duration) -> impl Stream<Item = Instant> + Send + 'static {
        self.0.interval(period)
    }

    fn tcp_connect_addr(&self, _: SocketAddr) -> impl Future<Output = io::Result<Inbound>> + Send + 'static {
        ready(Err(io::ErrorKind::Unsupported.into()))
    }
}
