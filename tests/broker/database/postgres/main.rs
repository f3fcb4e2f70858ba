//! The SQL features on PostgreSQL. This folder has the tests that run only there.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

#[macro_use]
#[path = "../fixtures/mod.rs"]
mod fixtures;
#[path = "../all/mod.rs"]
mod all;
#[path = "../servers/mod.rs"]
mod servers;

mod outbox;
mod once;
mod once_batches;
mod stores;
mod fleets;
mod services;
mod claims;
mod rows_and_keys;
mod contention;
mod round_trips;
mod bulk;
mod shortcuts;
mod status;
mod concurrency;
mod crashes;
mod extra;

use fixtures::*;

/// The database of the shared tests.
type DB = sqlx::Postgres;
