//! A port of its own for the probes.

use std::{fmt::Debug, future::Future, io, net::SocketAddr, time::Duration};

use axum::Router;
use tokio::{
    net::{TcpListener, ToSocketAddrs},
    sync::oneshot,
    task::JoinHandle,
};

use super::{Probed, router};
use crate::{Error, Result};

/// How long an answer may take that is under way at the end.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// What [`serve`] has begun. Dropping this changes nothing.
#[derive(Debug)]
pub struct Probes {
    address: SocketAddr,
    stop: oneshot::Sender<()>,
    serving: JoinHandle<()>,
}

/// Answers probes on an address such as `"0.0.0.0:9000"`, in a task of its own: from now until the worker has ended, so during
/// its drain too. For a backend that is until [`Probes::stop`], or the end of the process.
///
/// # Errors
///
/// [`Error::Backend`] that names the address, where nobody can listen on it: another program has the port, say.
pub async fn serve(address: impl ToSocketAddrs + Debug, probed: impl Into<Probed>) -> Result<Probes> {
    let probed = probed.into();
    let bind_error = |error: io::Error| {
        let address = format!("{address:?}").replace('"', "");
        Error::backend(format!("probes can't be answered on {address}: {error}"))
    };
    let listener = TcpListener::bind(&address).await.map_err(bind_error)?;
    let address = listener.local_addr().map_err(bind_error)?;
    let (stop, stopped) = oneshot::channel();
    let shutdown = (probed.ended)();
    let shutdown = async move {
        tokio::select! {
            () = shutdown => {}
            Ok(()) = stopped => {}
        }
    };
    let serving = tokio::spawn(serve_until(listener, router(probed), shutdown));
    Ok(Probes { address, stop, serving })
}

/// Until it is over, and a moment longer for those who have asked by then.
async fn serve_until(
    listener: TcpListener,
    router: Router,
    shutdown: impl Future<Output = ()> + Send + 'static,
) {
    let (shutdown_sender, shutdown_started) = oneshot::channel::<()>();
    let serving = axum::serve(listener, router).with_graceful_shutdown(async move {
        shutdown.await;
        drop(shutdown_sender);
    });
    let deadline = async {
        let _ = shutdown_started.await;
        tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
    };
    tokio::select! {
        _ = serving.into_future() => {}
        () = deadline => {}
    }
}

impl Probes {
    /// Where they are answered: with the port that was chosen, where 0 was asked for.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers no more, and frees the port.
    pub async fn stop(self) {
        let _ = self.stop.send(());
        let _ = self.serving.await;
    }
}
