//! OpenTelemetry integration, tested with in-memory exporters.

mod metrics;
mod recorded;
mod relations;
mod traces;
