//! Recurring jobs: when they come round, and what the workers of a queue tell one another about it.
//!
//! Applications need [`Schedule`] and [`Missed`]; the rest is for backends.

mod recurrence;
mod missed;
mod firing;
mod listing;
mod subscription;
mod leader;
mod schedule;
mod scheduled;

pub use firing::{Firing, Notice, Told};
pub use listing::Listing;
pub use missed::Missed;
pub use schedule::{Schedule, Tick};
pub use scheduled::{JobSchedule, ScheduleRegistration};
pub use subscription::{Notices, Received, Seat, Seated, TakingSeat};

pub(crate) use leader::{Leader, LeaderAction, LeaderPoll, ScheduleRule, UnconfirmedJob};
pub(crate) use scheduled::ScheduledJob;
