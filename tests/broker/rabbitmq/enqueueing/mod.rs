//! Enqueueing jobs, chains and questions.

mod batched_publishes;
mod chains_and_questions;
mod interrupted_batches;
mod unconfirmed;
