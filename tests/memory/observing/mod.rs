//! Logs, observers and metrics.

mod logging;
mod observers_and_metrics;
