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
//! The tests use PostgreSQL 15 and MariaDB 10.11.

mod error;
mod counters;
mod database;
mod db;
mod status;
mod once;
mod outbox;
mod tables;
mod tracker;
mod store;

pub use database::schema::Schema;
pub use db::Database;
pub use db::migration::migrate;
pub use error::{Error, Result};
pub use once::unique::{Unique, UniqueJob};
pub use once::{Begun, Once};
pub use outbox::Outbox;
pub use outbox::relay::{Relay, RelayHandle};
pub use outbox::rows::{OutboxStats, SetAside};
pub use queuey_core::status::{
    Fraction, GroupState, GroupStatus, JobFilter, JobPage, JobState, PageToken, Status,
};
pub use store::{Store, StoreBuilder};
pub use tables::Tables;
pub use tracker::group::Group;
pub use tracker::{Answers, Progress, Tracker};
