//! Shared rate limits.

mod question_overload;
mod shared_rates;
mod skipped_jobs;
