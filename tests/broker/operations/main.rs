//! Connections, settings, health and the operators' tools on a real RabbitMQ broker, one folder per topic.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

#[path = "../fixtures/mod.rs"]
mod fixtures;

mod command_line;
mod connection;
mod control;
mod dashboard;
mod health;
mod neighbours;
mod publishers;
mod quiet;
mod security;
mod test_support;
mod topology;
