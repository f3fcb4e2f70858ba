//! Control messages for all workers of a queue set, and the task that applies them to this worker.

pub(crate) mod control_log;
pub(crate) mod run_notes;
pub(crate) mod state;
pub(crate) mod listener;
