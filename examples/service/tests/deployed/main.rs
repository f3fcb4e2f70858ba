//! End-to-end tests of the three programs, on RabbitMQ and PostgreSQL.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod site;

mod contract;
mod orders;
mod imports;
mod operators;
