//! The `queuey` binary.

mod audit_log;
mod broker_kinds;
mod broker_restrictions;
mod counts_and_hints;
mod documented_sessions;
mod intake_queues;
mod job_and_cancel;
mod json_output;
mod output_and_interruptions;
mod payload_edits;
mod prompts;
pub(crate) mod queues_and_workers;
mod release_checks;
mod restored_messages;
mod delayed_in_place;

pub(crate) use crate::fixtures::command_line::{Ran, program, run, run_for};
