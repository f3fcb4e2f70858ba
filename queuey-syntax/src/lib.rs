//! The notation of queuey's settings.
//!
//! The macros check a setting at compile time, and the runtime checks the same setting in a configuration.
//! Both use this crate, which has no dependencies. Each words its own errors, because a compile error points
//! at a token and suggests Rust code.

pub mod duration;
pub mod rate;
pub mod retry;
pub mod auxiliary;
pub mod queue;
pub mod cron;
