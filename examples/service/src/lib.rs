//! Queues, jobs and telemetry shared by the web service and the worker.

mod jobs;
mod telemetry;

pub use jobs::{Mailer, Queue, SendReceipt};
pub use telemetry::Telemetry;

/// Reads an environment variable.
///
/// # Errors
///
/// Fails if the variable is unset or is invalid Unicode.
pub fn setting(name: &str) -> anyhow::Result<String> {
    std::env::var(name).map_err(|_| anyhow::anyhow!("set {name}"))
}
