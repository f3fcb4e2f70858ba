//! The signals that ask a process to end, also before a worker runs.

use std::{io, process};

use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::task::unconstrained;

/// The signals of process 1 since its first connect.
static EARLY_SIGNALS: Mutex<EarlySignals> = Mutex::new(EarlySignals::Unwatched);

enum EarlySignals {
    Unwatched,
    Watched(StopSignals),
    Received,
}

/// Makes process 1, as in a container, remember a stop signal from now on. Linux drops a signal to that process unless it has a
/// handler. Any other process keeps ending at the signal. The runtime must have its I/O driver.
pub fn watch_early_signals() {
    if process::id() != 1 {
        return;
    }
    let mut early = EARLY_SIGNALS.lock();
    // A worker reports the failure when it listens itself.
    if matches!(*early, EarlySignals::Unwatched)
        && let Ok(signals) = StopSignals::listen()
    {
        *early = EarlySignals::Watched(signals);
    }
}

/// Returns `true` if a stop signal has followed [`watch_early_signals`].
pub(crate) fn has_early_signal() -> bool {
    let mut early = EARLY_SIGNALS.lock();
    if let EarlySignals::Watched(signals) = &mut *early
        && unconstrained(signals.next()).now_or_never().is_some()
    {
        *early = EarlySignals::Received;
    }
    matches!(*early, EarlySignals::Received)
}

/// A listener for the signals that ask a process to end.
#[cfg(unix)]
pub(crate) struct StopSignals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
}

#[cfg(unix)]
impl StopSignals {
    pub(crate) fn listen() -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        Ok(StopSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Resolves on the next SIGINT or SIGTERM.
    pub(crate) async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// A listener for the signals that ask a process to end.
#[cfg(not(unix))]
pub(crate) struct StopSignals;

#[cfg(not(unix))]
impl StopSignals {
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(StopSignals)
    }

    /// Resolves on the next Ctrl-C.
    pub(crate) async fn next(&mut self) {
        if tokio::signal::ctrl_c().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
