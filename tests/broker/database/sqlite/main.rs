//! The SQL features on SQLite. This folder has the tests that run only there, as most tests of the tools do.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

#[macro_use]
#[path = "../fixtures/mod.rs"]
mod fixtures;
#[path = "../all/mod.rs"]
mod all;

mod status;
mod relays;
mod transactions;
pub(crate) mod operators;
mod addresses;

use fixtures::*;

/// The database of the shared tests.
type DB = sqlx::Sqlite;
