//! queuey with your own sqlx pool and transactions. Enable the feature `postgres`, `sqlite` or `mysql`.
//!
//! - [`Outbox`] enqueues jobs inside a transaction, and [`Relay`] publishes them after the commit.
//! - [`Once`] keeps a job that is delivered twice from taking effect twice.
//! - [`Unique`] allows one job per key.
//! - [`Tracker`] stores and lists the status and the [`Progress`] of tracked jobs, and runs the follow-ups of a [`Group`].
//! - [`Store`] sets all of these up with one call.
//! - [`migrate`] or the SQL of [`Schema`] creates the tables.
//! - [`Tables`] gives operator tools access to them.
//!
//! The manual introduces them in `docs/guide/database.md`, and its reference has examples
//! and the guarantees.

mod error;
#[allow(dead_code, unreachable_pub, reason = "not all parts use it yet")]
mod database;
#[allow(dead_code, unreachable_pub, reason = "not all parts use it yet")]
mod table;
#[allow(dead_code, unreachable_pub, reason = "not all parts use it yet")]
mod feature;
use feature::counters;
#[allow(unused, reason = "`database` replaces it")]
mod db;
mod status;
mod once;
mod outbox;
mod tables;
mod tracker;
mod store;

pub use database::{migration::migrate, schema::Schema};
pub use db::Database;
pub use error::{Error, Result};
pub use once::{
    Begun, Once,
    unique::{Unique, UniqueJob},
};
pub use outbox::{
    Outbox,
    relay::{Relay, RelayHandle},
    rows::{OutboxStats, SetAside},
};
pub use queuey_core::status::{
    Fraction, GroupState, GroupStatus, JobFilter, JobPage, JobState, PageToken, Status,
};
pub use store::{Store, StoreBuilder};
pub use tables::Tables;
pub use tracker::{Answers, Progress, Tracker, group::Group};
