//! The protocols between workers. Each has its messages, its pure rules, and the interface that backends
//! implement for it. The tasks that speak them are in `worker`.

pub mod recurring;
pub mod control;
pub mod cancel;
pub mod permits;
