//! The protocols between workers. Each has its messages, its pure rules, and the interface that backends
//! implement for it. The tasks that speak them are in `worker`.

pub mod recurring;
pub(crate) mod control_log;
pub(crate) mod cancel_log;
pub(crate) mod former_names;
pub mod permits;
