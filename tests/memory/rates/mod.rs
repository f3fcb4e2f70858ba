//! Shared rate limits.

mod question_overload;
mod releases;
mod shared_rates;
mod skipped_jobs;
