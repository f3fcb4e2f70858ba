//! The lowest floor: connections, transactions, batches, leases and the migration.
//!
//! Statements use `?` for parameters and `NOW_MS` for the time. All times are milliseconds of the database's clock, so
//! the clocks of producers, relays and workers may differ.

pub(crate) mod text;
pub(crate) mod schema;
pub(crate) mod failure;
mod advice;
mod dialect;
pub(crate) mod connection;
pub(crate) mod records;
mod demand;
mod driver;
pub(crate) mod open_transaction;
mod server_limit;
mod watcher;
mod supply;
mod pool;
mod exhaustion;
mod own_link;
mod transaction;
mod version;
pub(crate) mod search_path;
pub(crate) mod state_index;
pub(crate) mod migration;
pub(crate) mod series;
pub(crate) mod bulk;
mod blind;
pub(crate) mod lease;
pub(crate) mod batcher;

pub(crate) use bulk::{MAX_ROWS, columns};
pub(crate) use connection::{Value, values};
pub(crate) use dialect::{Dialect, LockWait, Mode, constant, with_literals};
pub(crate) use driver::{DEFAULT_POOL_SIZE, Heard, open_pool};
pub use driver::{Database, with_demanded_tls};
pub(crate) use failure::TIMEOUT;
pub(crate) use pool::Pool;
pub(crate) use records::record;
pub(crate) use transaction::{Transaction, transact};
