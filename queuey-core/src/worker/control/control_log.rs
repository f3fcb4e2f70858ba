//! The control log of a worker: the stream that carries control messages to all workers.

use std::sync::OnceLock;

use crate::{clock, control::SetNames};

/// The logs that a worker follows, and the worker's id in them.
#[derive(Debug)]
pub(crate) struct ControlLog {
    /// Random id by which control messages address this worker.
    pub(crate) worker_id: String,
    /// Time at which the worker was built, in milliseconds since the Unix epoch.
    pub(crate) started_ms: u64,
    /// Name of the control log. It is empty until the logs exist, and stays empty if the worker has opted out.
    pub(crate) name: OnceLock<String>,
    /// The set whose logs the worker waits for. `None` if they existed at the start, or if the worker has opted out.
    pub(crate) awaited: Option<SetNames>,
    /// True if the worker recreates a missing control log.
    pub(crate) declares_control_log: bool,
    /// True if the worker recreates a missing cancel log.
    pub(crate) declares_cancel_log: bool,
    /// True if marker queues pause the worker too.
    pub(crate) polls_markers: bool,
}

impl ControlLog {
    /// Creates the value for a worker that follows no log.
    pub(crate) fn new(polls_markers: bool) -> Self {
        ControlLog {
            worker_id: format!("{:08x}", fastrand::u32(..)),
            started_ms: clock::now_ms(),
            name: OnceLock::new(),
            awaited: None,
            declares_control_log: false,
            declares_cancel_log: false,
            polls_markers,
        }
    }

    /// Returns `true` if the worker follows the logs, or will once they exist.
    pub(crate) fn is_followed(&self) -> bool {
        self.name.get().is_some() || self.awaited.is_some()
    }
}
