//! Enqueueing jobs, chains and questions.

mod chains_and_questions;
mod unconfirmed;

mod extra {
    mod batched_publishes;
    mod interrupted_batches;
}
