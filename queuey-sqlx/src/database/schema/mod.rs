//! The SQL that creates and updates the tables.

/// The SQL that [`migrate`](crate::migrate) runs, for your own migration tool.
///
/// Run the scripts in the order of their versions. A store needs all of them. A script never
/// changes, and records its version in the table `queuey_schema`. The scripts of version 1 are safe to repeat while
/// that table has its rows.
///
/// The tables are `queuey_outbox`, `queuey_once` and `queuey_schema`. Version 3 adds `queuey_jobs`, `queuey_groups`
/// and `queuey_cursors`, and version 4 adds `queuey_tags` and `queuey_limits`. Version 5 adds `queuey_leaders`, with which
/// relays share their work, and version 6 adds `queuey_signals`. Version 7 adds only columns.
///
/// The scripts of versions 2, 4, 6 and 7 lock existing tables, so enqueues can wait until they commit. On MySQL, enqueues also wait
/// while a script waits for open transactions.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../../doc/setup.md")]
/// let scripts = [
///     Schema::postgres, Schema::postgres_v2, Schema::postgres_v3, Schema::postgres_v4, Schema::postgres_v5, Schema::postgres_v6,
///     Schema::postgres_v7,
/// ];
/// for (version, script) in (1..).zip(scripts) {
///     std::fs::write(format!("migrations/{version}_queuey.sql"), script())?;
/// }
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct Schema;

impl Schema {
    /// Returns the script of version 1 for PostgreSQL.
    pub const fn postgres() -> &'static str {
        include_str!("postgres.sql")
    }

    /// Returns the script of version 1 for SQLite.
    pub const fn sqlite() -> &'static str {
        include_str!("sqlite.sql")
    }

    /// Returns the script of version 1 for MySQL and MariaDB.
    pub const fn mysql() -> &'static str {
        include_str!("mysql.sql")
    }

    /// Returns the script from version 1 to version 2 for PostgreSQL.
    ///
    /// The script locks both tables at once, so prefer [`migrate`](crate::migrate) on a busy database.
    pub const fn postgres_v2() -> &'static str {
        include_str!("postgres_2.sql")
    }

    /// Returns the script from version 1 to version 2 for SQLite.
    pub const fn sqlite_v2() -> &'static str {
        include_str!("sqlite_2.sql")
    }

    /// Returns the script from version 1 to version 2 for MySQL and MariaDB.
    pub const fn mysql_v2() -> &'static str {
        concat!(include_str!("mysql_2_outbox.sql"), include_str!("mysql_2_once.sql"))
    }

    /// Returns the script from version 2 to version 3 for PostgreSQL.
    pub const fn postgres_v3() -> &'static str {
        include_str!("postgres_3.sql")
    }

    /// Returns the script from version 2 to version 3 for SQLite.
    pub const fn sqlite_v3() -> &'static str {
        include_str!("sqlite_3.sql")
    }

    /// Returns the script from version 2 to version 3 for MySQL and MariaDB.
    pub const fn mysql_v3() -> &'static str {
        include_str!("mysql_3.sql")
    }

    /// Returns the script from version 3 to version 4 for PostgreSQL.
    pub const fn postgres_v4() -> &'static str {
        include_str!("postgres_4.sql")
    }

    /// Returns the script from version 3 to version 4 for SQLite.
    pub const fn sqlite_v4() -> &'static str {
        include_str!("sqlite_4.sql")
    }

    /// Returns the script from version 3 to version 4 for MySQL and MariaDB.
    ///
    /// Writers wait behind the script while it waits for open transactions, so prefer [`migrate`](crate::migrate) on
    /// a busy database.
    pub const fn mysql_v4() -> &'static str {
        concat!(include_str!("mysql_4_jobs.sql"), include_str!("mysql_4_tags.sql"))
    }

    /// Returns the script from version 4 to version 5 for PostgreSQL.
    pub const fn postgres_v5() -> &'static str {
        include_str!("postgres_5.sql")
    }

    /// Returns the script from version 4 to version 5 for SQLite.
    pub const fn sqlite_v5() -> &'static str {
        include_str!("sqlite_5.sql")
    }

    /// Returns the script from version 4 to version 5 for MySQL and MariaDB.
    pub const fn mysql_v5() -> &'static str {
        include_str!("mysql_5.sql")
    }

    /// Returns the script from version 5 to version 6 for PostgreSQL.
    pub const fn postgres_v6() -> &'static str {
        include_str!("postgres_6.sql")
    }

    /// Returns the script from version 5 to version 6 for SQLite.
    pub const fn sqlite_v6() -> &'static str {
        include_str!("sqlite_6.sql")
    }

    /// Returns the script from version 5 to version 6 for MySQL and MariaDB.
    pub const fn mysql_v6() -> &'static str {
        concat!(include_str!("mysql_6_limits.sql"), include_str!("mysql_6_signals.sql"))
    }

    /// Returns the script from version 6 to version 7 for PostgreSQL.
    ///
    /// The script locks three tables at once, so prefer [`migrate`](crate::migrate) on a busy database.
    pub const fn postgres_v7() -> &'static str {
        concat!(
            include_str!("postgres_7_start.sql"),
            include_str!("postgres_7_once.sql"),
            include_str!("postgres_7_signals.sql"),
            include_str!("postgres_7_jobs.sql"),
            include_str!("postgres_7_end.sql")
        )
    }

    /// Returns the script from version 6 to version 7 for SQLite.
    pub const fn sqlite_v7() -> &'static str {
        concat!(
            include_str!("sqlite_7_jobs.sql"),
            include_str!("sqlite_7_once.sql"),
            include_str!("sqlite_7_signals.sql")
        )
    }

    /// Returns the script from version 6 to version 7 for MySQL and MariaDB.
    pub const fn mysql_v7() -> &'static str {
        concat!(
            include_str!("mysql_7_jobs.sql"),
            include_str!("mysql_7_once.sql"),
            include_str!("mysql_7_signals.sql")
        )
    }

    /// Returns the statement of [`add_state_index`](crate::add_state_index) for PostgreSQL. It must run outside a transaction.
    pub const fn postgres_state_index() -> &'static str {
        include_str!("postgres_states.sql")
    }

    /// Returns the statement of [`add_state_index`](crate::add_state_index) for SQLite.
    pub const fn sqlite_state_index() -> &'static str {
        include_str!("sqlite_states.sql")
    }

    /// Returns the statement of [`add_state_index`](crate::add_state_index) for MySQL and MariaDB.
    pub const fn mysql_state_index() -> &'static str {
        include_str!("mysql_states.sql")
    }
}
