//! Waits for Ctrl-C, SIGTERM and SIGHUP.

use crate::{Failure, Result};

/// Runs `work`, but cancels it and fails on a signal. `work` must be cancel safe.
pub(crate) async fn unless_interrupted<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        biased;
        done = work => done,
        () = shutdown_signal() => Err(Failure::interrupted()),
    }
}

/// Waits for Ctrl-C, SIGTERM, or the hangup of the terminal.
#[cfg(unix)]
pub(crate) async fn shutdown_signal() {
    use tokio::signal::unix::{SignalKind, signal};

    let receive = async |kind| match signal(kind) {
        Ok(mut signals) => drop(signals.recv().await),
        Err(_) => std::future::pending().await,
    };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        () = receive(SignalKind::terminate()) => {}
        () = receive(SignalKind::hangup()), if !ignores_hangups() => {}
    }
}

/// Waits for Ctrl-C.
#[cfg(not(unix))]
pub(crate) async fn shutdown_signal() {
    let _ = tokio::signal::ctrl_c().await;
}

/// Returns `true` under `nohup`, whose setting a handler would replace. Outside Linux, only the redirected output shows it.
#[cfg(unix)]
fn ignores_hangups() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored =
        status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    ignored.map_or_else(|| !std::io::IsTerminal::is_terminal(&std::io::stderr()), |signals| signals & 1 == 1)
}
