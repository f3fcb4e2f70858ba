//! The outbox in the command line and in the dashboard.

mod commands;
mod queues;
mod dashboard;
mod statuses;
mod lists;
mod limits;
mod backlogs;
mod desk;
mod delayed;
mod each_version;
mod incidents;
mod outages;
mod red_states;
mod second_operator;
mod signals;
pub(crate) mod selections;
