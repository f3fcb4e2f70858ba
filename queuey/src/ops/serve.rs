//! A standalone HTTP server for health probes.

use std::{fmt::Debug, future::Future, io, net::SocketAddr, time::Duration};

use axum::Router;
use tokio::{
    net::{TcpListener, ToSocketAddrs},
    sync::oneshot,
    task::JoinHandle,
};

use super::{Probed, router};
use crate::{Error, Result};

/// Time limit for in-flight requests at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// A handle to the server started by [`serve`]. Dropping the handle leaves the server running.
#[derive(Debug)]
pub struct Probes {
    address: SocketAddr,
    stop: oneshot::Sender<()>,
    serving: JoinHandle<()>,
}

/// Serves health probes in a background task, on an address such as `"0.0.0.0:9000"`.
///
/// The server runs until [`Probes::stop`] is called or the probed worker has stopped. It keeps responding
/// during the worker's graceful shutdown.
///
/// # Errors
///
/// Returns [`Error::Backend`] with the address if binding fails, for example because the port is in use.
pub async fn serve(address: impl ToSocketAddrs + Debug, probed: impl Into<Probed>) -> Result<Probes> {
    let probed = probed.into();
    let bind_error = |error: io::Error| {
        let address = format!("{address:?}").replace('"', "");
        Error::backend(format!("cannot serve probes on {address}: {error}"))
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

/// Serves until `shutdown` resolves, then waits up to `SHUTDOWN_TIMEOUT` for in-flight requests.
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
    /// Returns the bound address, including the assigned port if port 0 was requested.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops the server and frees the port. Waits up to one second for in-flight requests.
    pub async fn stop(self) {
        let _ = self.stop.send(());
        let _ = self.serving.await;
    }
}
