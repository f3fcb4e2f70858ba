//! Health checks, and the reports of failures.

mod error_messages;
mod errors_from_main;
mod failure_reports;
mod http_probes;
mod metrics;
mod start_warnings;
