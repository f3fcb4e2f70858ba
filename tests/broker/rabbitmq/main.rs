//! The way of a job on a real RabbitMQ broker, one folder per topic.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

#[path = "../fixtures/mod.rs"]
mod fixtures;

#[path = "../../conformance/rabbitmq.rs"]
mod conformance;

mod crashes;
mod dead_letters;
mod delays;
mod enqueueing;
mod events;
mod order;
mod schedules;
mod settling;
mod shutdown;
mod sweep;
