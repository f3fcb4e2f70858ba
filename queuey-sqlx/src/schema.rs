//! The SQL that creates the tables.

/// The SQL that [`migrate`](crate::migrate) runs, for your own migration tool.
///
/// Each script is safe to repeat, and records its version in the table `queuey_schema`.
#[derive(Debug)]
#[non_exhaustive]
pub struct Schema;

impl Schema {
    /// Returns the script for PostgreSQL.
    pub const fn postgres() -> &'static str {
        include_str!("schema/postgres.sql")
    }

    /// Returns the script for SQLite.
    pub const fn sqlite() -> &'static str {
        include_str!("schema/sqlite.sql")
    }

    /// Returns the script for MySQL and MariaDB.
    pub const fn mysql() -> &'static str {
        include_str!("schema/mysql.sql")
    }
}
