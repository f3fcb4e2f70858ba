//! Tests on a real RabbitMQ broker, one folder per topic.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod fixtures;

#[path = "../../conformance/rabbitmq.rs"]
mod conformance;

mod command_line;
mod connection;
mod control;
mod crashes;
mod dashboard;
mod dead_letters;
mod delays;
mod enqueueing;
mod events;
mod health;
mod neighbours;
mod order;
mod schedules;
mod security;
mod settling;
mod shutdown;
mod sweep;
mod test_support;
mod topology;
