//! Tests of the documents, the layout of the code, the alerts and OpenTelemetry.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod alerts;
mod auxiliary_queues;
mod combinations;
mod type_rules;
mod run_all;
mod links;
mod otel;
mod test_runner;
mod test_script;
mod tidy;
