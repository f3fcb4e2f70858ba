//! The store inside the transactions of each library, and the pages of the manual that need other crates.
#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

#[path = "../broker/database/fixtures"]
#[allow(dead_code, reason = "the tests of the database use the rest")]
mod shared {
    pub(crate) mod raw_sql;
    pub(crate) mod test_database;
    pub(crate) mod jobs;
    pub(crate) mod gate;
}
use shared::{gate, jobs, raw_sql, test_database};

#[path = "../broker/database/fixtures/process.rs"]
#[allow(dead_code, reason = "the tests of the database use the rest")]
mod process;
#[path = "../broker/database/all/crashes.rs"]
mod crashes;
mod orders;
mod open;
mod transactions;
mod cases;
mod raw_transactions;
mod manual;

/// The database of the crash ledgers, which get their transactions from [`orders`].
type DB = sqlx::Postgres;
