//! Shared test support: unique queue sets, background workers, log capture, polling and job accounting.

#![allow(clippy::missing_panics_doc, reason = "a test support library panics where a test fails")]

mod ledger;
mod closed_port;
mod recording_observer;
mod hooked_backend;
mod http;
mod log;
mod own_process;
mod queues;
mod requirements;
mod running_worker;
mod scraped_metrics;
mod start_times;
mod world;

use std::{
    env,
    future::Future,
    time::{Duration, Instant},
};

pub use closed_port::ClosedPort;
pub use hooked_backend::{Hooked, Hooks};
pub use http::get;
pub use ledger::Ledger;
pub use log::{Captured, captured, captured_at, line_that_shows};
pub use own_process::{in_own_process, in_own_process_with};
pub use queues::{configure, default_kind, set_default_kind, simple_queue, unique};
pub use recording_observer::Heard;
pub use requirements::require;
pub use running_worker::Running;
pub use scraped_metrics::Scraped;
pub use start_times::{Starts, shared_rate};
pub use world::{DeadBody, Operator, World};

/// Returns true if `QUEUEY_TEST_LONG` is set, which selects the long variants of tests.
pub fn is_long() -> bool {
    env::var_os("QUEUEY_TEST_LONG").is_some()
}

/// Polls `condition` until it holds, backing off to limit the load. Use it instead of a fixed sleep.
///
/// Panics after two minutes of real time, because hours may have to pass on a paused clock.
pub async fn eventually<F, Fut>(what: &str, condition: F)
where
    F: Fn() -> Fut,
    Fut: Future<Output = bool>,
{
    let start = Instant::now();
    while !condition().await {
        assert!(start.elapsed() < Duration::from_secs(120), "never came true: {what}");
        let pause = start.elapsed() / 20;
        tokio::time::sleep(pause.clamp(Duration::from_millis(5), Duration::from_millis(100))).await;
    }
}

/// Polls a synchronous condition like [`eventually`].
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    eventually(what, || std::future::ready(condition())).await;
}
