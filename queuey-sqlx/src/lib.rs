//! queuey with your database. Enable the feature `postgres`, `sqlite` or `mysql`, and begin with [`Store`].
//!
//! - [`Store::enqueue`] commits a job by itself, and [`Store::on`] adds it to your transaction. For a library other than sqlx,
//!   enable `diesel-async` or `sea-orm`, or implement [`Connection`](connection::Connection).
//! - [`Unique`] allows one job per key, and a [`Group`] runs a follow-up after many jobs.
//! - [`Tracker`] reads the status and the [`Progress`] of tracked jobs, and a job waits for its [`Signals`].
//!
//! A store sets its other parts up by itself:
//!
//! - [`Relay`] publishes the jobs after the commit.
//! - [`Once`] keeps a job that is delivered twice from taking effect twice.
//! - [`migrate`] or the SQL of [`Schema`] creates the tables. [`Tables`] gives operator tools access to them.
//!
//! The manual introduces them in `docs/guide/database.md`, and its reference has examples
//! and the guarantees.

mod error;
mod database;
mod table;
mod feature;
mod once;
mod tables;
mod outbox;
mod tracker;
mod store;

/// The traits with which [`Store::on`] takes the transaction of any database library.
pub mod connection {
    pub use crate::{
        database::connection::{AsConnection, Connection, Rows, Statement, Value},
        error::LibraryError,
    };
}

#[doc(hidden)]
pub use database::with_demanded_tls;
pub use database::{
    Database,
    migration::{add_state_index, migrate},
    schema::Schema,
};
pub use error::{Error, Result};
pub use feature::unique::options::{Unique, UniqueJob};
pub use once::{Begun, Once};
pub use outbox::{
    Outbox,
    relay::{Relay, RelayHandle},
};
pub use queuey_core::status::{
    Fraction, GroupState, GroupStatus, JobFilter, JobPage, JobState, PageToken, SignalReceipt, Status,
};
#[cfg(feature = "mysql")]
pub use sqlx::MySql;
#[cfg(feature = "postgres")]
pub use sqlx::Postgres;
#[cfg(feature = "sqlite")]
pub use sqlx::Sqlite;
pub use store::{OnConnection, Store, StoreBuilder};
pub use tables::Tables;
pub use tracker::{Answers, Progress, Signals, Tracker, group::Group};
