//! The SQL features on MariaDB or Oracle MySQL. This folder has the tests that run only there.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

#[macro_use]
#[path = "../fixtures/mod.rs"]
mod fixtures;
#[path = "../all/mod.rs"]
mod all;
#[path = "../servers/mod.rs"]
mod servers;

mod outbox;
mod connections;
mod once_batches;
mod contention;
mod round_trips;
mod status;
mod concurrency;
mod operators;
mod failover;
mod migration;
mod schemas;
mod addresses;
mod snapshots;

use fixtures::*;

/// The database of the shared tests.
type DB = sqlx::MySql;
