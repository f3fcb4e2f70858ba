//! Enqueueing jobs, chains and questions.

mod bulk_failures;
mod chains_and_questions;
mod mixed_job_types;
mod options_and_hooks;
mod payloads;
