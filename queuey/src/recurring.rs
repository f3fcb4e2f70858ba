//! The schedules of recurring jobs.

pub use queuey_core::recurring::{JobSchedule, Missed, Schedule, Tick};
