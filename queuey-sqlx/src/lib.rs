//! queuey with your own sqlx pool and transactions. Enable the feature `postgres`, `sqlite` or `mysql`.
//!
//! - [`Outbox`] enqueues jobs inside a transaction, and [`Relay`] publishes them after the commit.
//! - [`Once`] keeps a job that is delivered twice from taking effect twice.
//! - [`Unique`] allows one job per key.
//! - [`migrate`] or the SQL of [`Schema`] creates the tables.
//! - [`Tables`] gives operator tools access to them.
//!
//! The manual's page `docs/transactions.md` has examples and the guarantees.

mod error;
mod schema;
mod counters;
mod database;
#[cfg(any(feature = "postgres", feature = "sqlite", feature = "mysql"))]
mod drivers;
mod migration;
mod names;
mod keys;
mod owned;
mod rows;
mod peers;
mod unique;
mod claim;
mod release;
mod once;
mod outbox;
mod tables;
mod relay;

pub use database::Database;
pub use error::{Error, Result};
pub use migration::migrate;
pub use once::{Begun, Once};
pub use outbox::Outbox;
pub use relay::{Relay, RelayHandle};
pub use rows::{OutboxStats, SetAside};
pub use schema::Schema;
pub use tables::Tables;
pub use unique::{Unique, UniqueJob};
