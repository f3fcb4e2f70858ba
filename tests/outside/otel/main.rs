//! OpenTelemetry integration, tested with in-memory exporters.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod metrics;
mod recorded;
mod relations;
mod traces;
