//! The differences between the databases that concern all tables. No I/O.

use std::{borrow::Cow, fmt::Write};

use queuey_core::store::paused_now_ms;

use crate::database::connection::Value;

/// The kind of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// PostgreSQL.
    Postgres,
    /// MySQL and MariaDB.
    MySql,
    /// SQLite.
    Sqlite,
}

/// The use of a transaction, from which its settings follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Reads that need no common lock. Only PostgreSQL begins a transaction for them, because a pooler could otherwise send
    /// a statement and its values to different sessions.
    Read,
    /// A read that each process repeats for as long as it runs. On PostgreSQL, each query is a script with its values as
    /// literals, which needs no `begin` and `commit`. So the values must be numbers, ids or names that the program declares.
    Check,
    /// Statements that follow the order of an index, such as those of a relay.
    Scan,
    /// Changes of rows by their primary keys, for which running jobs may wait.
    Write(LockWait),
    /// An enqueue for the application, which may take long to serialize its jobs.
    Enqueue(LockWait),
    /// Changes of the tables. Their statements have no time limit.
    Migration,
}

/// The time for which a transaction waits for a locked row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockWait {
    /// The least that the database allows.
    Minimal,
    /// Longer than another batch takes.
    Brief,
    /// Longer than a usual transaction of the application takes.
    Second,
    /// Longer than a stopped process can keep the lock of a write.
    Full,
}

/// Seconds of silence after which the server ends a write, and so frees the locks of a client that has vanished.
const IDLE_WRITE_SECONDS: u64 = 5;

/// The same time for a scan.
pub(super) const IDLE_SCAN_SECONDS: u64 = 15;

/// The same time for an enqueue.
const IDLE_ENQUEUE_SECONDS: u64 = 60;

/// The settings that PostgreSQL turns off, so that a statement uses the index of its order.
///
/// An outbox is usually empty, so its statistics suggest a table scan or the wrong index just when a backlog has built up. So
/// does a plan that was cached for any empty table. A backlog also makes the planner compile each query, which takes longer
/// than the batch.
const BY_INDEX: [&str; 4] = ["enable_seqscan", "enable_bitmapscan", "enable_sort", "jit"];

/// The start of a statement that may lock rows which have changed since the transaction's snapshot. By default, MariaDB from
/// 11.6.2 would roll the transaction back with error 1020. Other servers skip the comment.
const PAST_SNAPSHOT: &str = "/*M!110602 set statement innodb_snapshot_isolation = off for */ ";

impl Mode {
    pub(crate) const WRITE: Mode = Mode::Write(LockWait::Full);
}

impl LockWait {
    fn on_postgres(self) -> &'static str {
        match self {
            LockWait::Minimal => "10ms",
            LockWait::Brief => "250ms",
            LockWait::Second => "1s",
            LockWait::Full => "7s",
        }
    }

    fn on_mysql(self) -> &'static str {
        match self {
            // Only MariaDB runs the comment, and allows no wait.
            LockWait::Minimal => "1 /*M! - 1 */",
            LockWait::Brief | LockWait::Second => "1",
            LockWait::Full => "7",
        }
    }
}

impl Dialect {
    /// Returns `false` for a database that is locked as a whole.
    pub(crate) fn locks_rows(self) -> bool {
        self != Dialect::Sqlite
    }

    /// Returns `true` if a deadlock may abort the application's transaction before a batch has given up its wait.
    pub(crate) fn ends_deadlocks_at_once(self) -> bool {
        self == Dialect::MySql
    }

    /// Returns the end of a query that locks its rows.
    pub(crate) fn for_update(self) -> &'static str {
        if self.locks_rows() { "for update" } else { "" }
    }

    /// Returns the end of a query that locks its rows as an update would. On PostgreSQL, that is weaker than for a delete.
    pub(crate) fn for_no_key_update(self) -> &'static str {
        if self == Dialect::Postgres { "for no key update" } else { self.for_update() }
    }

    /// Returns the end of a query that locks its rows, and leaves out those that are locked.
    pub(crate) fn skip_locked(self) -> &'static str {
        if self.locks_rows() { "for update skip locked" } else { "" }
    }

    /// Returns the hint that makes a locking search use the primary key.
    pub(crate) fn by_primary_key(self) -> &'static str {
        if self == Dialect::MySql { "force index (primary)" } else { "" }
    }

    /// Returns a text expression in the form that equals only the same bytes. The collations of MySQL ignore trailing spaces,
    /// and its default one also case and accents. The result can use no index.
    pub(crate) fn exact(self, text: &str) -> String {
        if self == Dialect::MySql { format!("cast({text} as binary)") } else { text.to_owned() }
    }

    /// Returns the number of rows that an update or a delete may name. With a list, MariaDB 10.11 also waits for rows outside
    /// the list, even with an index hint.
    pub(crate) fn max_changed_rows(self) -> usize {
        if self == Dialect::MySql { 1 } else { usize::MAX }
    }

    /// Returns the script that begins a transaction. It may be empty.
    pub(super) fn begin(self, mode: Mode) -> String {
        match (self, mode) {
            (Dialect::Postgres, Mode::Read) => begin_on_postgres(LockWait::Second, 10, &[]),
            (Dialect::Postgres, Mode::Scan) => {
                begin_on_postgres(LockWait::Full, IDLE_SCAN_SECONDS, &BY_INDEX)
            }
            (Dialect::Postgres, Mode::Write(wait)) => begin_on_postgres(wait, IDLE_WRITE_SECONDS, &BY_INDEX),
            (Dialect::Postgres, Mode::Enqueue(wait)) => {
                begin_on_postgres(wait, IDLE_ENQUEUE_SECONDS, &BY_INDEX)
            }
            // A stricter level would take its snapshot before the script's lock.
            // A script waits for open transactions within one statement. `transaction_timeout` exists from PostgreSQL 17.
            (Dialect::Postgres, Mode::Migration) => "begin isolation level read committed; \
                 set local statement_timeout = 0; \
                 select set_config('transaction_timeout', '0', true) \
                 where current_setting('transaction_timeout', true) is not null"
                .to_owned(),
            (_, Mode::Check) | (Dialect::MySql | Dialect::Sqlite, Mode::Read) => String::new(),
            (Dialect::MySql, Mode::Scan) => begin_on_mysql(LockWait::Full, IDLE_SCAN_SECONDS),
            (Dialect::MySql, Mode::Write(wait)) => begin_on_mysql(wait, IDLE_WRITE_SECONDS),
            (Dialect::MySql, Mode::Enqueue(wait)) => begin_on_mysql(wait, IDLE_ENQUEUE_SECONDS),
            // Only MariaDB runs the comment. The timeout of Oracle MySQL applies only to queries.
            (Dialect::MySql, Mode::Migration) => "set @queuey_table_wait = @@lock_wait_timeout \
                 /*M! , @queuey_statement_time = @@max_statement_time, max_statement_time = 0 */"
                .to_owned(),
            (Dialect::Sqlite, Mode::Scan) => "begin".to_owned(),
            (Dialect::Sqlite, Mode::Write(_) | Mode::Enqueue(_) | Mode::Migration) => {
                "begin immediate".to_owned()
            }
        }
    }

    /// Returns the script that changes the wait of a write. It may be empty.
    pub(super) fn set_wait(self, wait: LockWait) -> String {
        match self {
            Dialect::Postgres => format!("set local lock_timeout = '{}'", wait.on_postgres()),
            Dialect::MySql => format!("set innodb_lock_wait_timeout = {}", wait.on_mysql()),
            Dialect::Sqlite => String::new(),
        }
    }

    /// Returns the script that ends a transaction with `commit` or `rollback`, and restores the session's settings.
    pub(super) fn end(self, mode: Mode, verb: &str) -> String {
        match (self, mode) {
            (_, Mode::Check) | (Dialect::MySql | Dialect::Sqlite, Mode::Read) => String::new(),
            (Dialect::MySql, Mode::Migration) => {
                format!(
                    "{verb}; set lock_wait_timeout = @queuey_table_wait \
                     /*M! , max_statement_time = @queuey_statement_time */"
                )
            }
            (Dialect::MySql, _) => {
                format!(
                    "{verb}; set wait_timeout = @queuey_idle, innodb_lock_wait_timeout = @queuey_lock_wait"
                )
            }
            _ => verb.to_owned(),
        }
    }

    /// Rewrites `NOW_MS` and `?`.
    pub(super) fn translate(self, sql: &str) -> String {
        let sql = sql.replace("NOW_MS", &self.now_ms());
        if self != Dialect::Postgres {
            return sql;
        }
        let mut numbered = String::with_capacity(sql.len() * 2);
        for (number, part) in sql.split('?').enumerate() {
            if number > 0 {
                let _ = write!(numbered, "${number}");
            }
            numbered += part;
        }
        numbered
    }

    /// Adapts one statement to the application's transaction, whose own statements keep their isolation. A
    /// statement that asks for the application's setting stays unchanged.
    pub(super) fn as_guest(self, statement: String) -> String {
        let passes_snapshot = self == Dialect::MySql && !statement.contains("@@innodb_snapshot_isolation");
        if passes_snapshot { format!("{PAST_SNAPSHOT}{statement}") } else { statement }
    }

    /// Does the same for each statement of a script that reads or changes rows. Its literals must have no semicolon.
    pub(super) fn script_as_guest(self, script: &str) -> String {
        let adapt = |statement: &str| match statement.split_whitespace().next() {
            Some("select" | "insert" | "update" | "delete") => self.as_guest(statement.to_owned()),
            _ => statement.to_owned(),
        };
        script.split_inclusive(';').map(adapt).collect()
    }

    /// Returns the expression for the milliseconds since the Unix epoch. It is constant within a statement.
    fn now_ms(self) -> Cow<'static, str> {
        match self {
            Dialect::Postgres => "(extract(epoch from statement_timestamp()) * 1000)::bigint".into(),
            Dialect::MySql => "(timestampdiff(microsecond, '1970-01-01', utc_timestamp(3)) div 1000)".into(),
            // Like the memory backend, a database inside the process follows tokio's paused clock.
            Dialect::Sqlite => match paused_now_ms() {
                Some(paused) => paused.to_string().into(),
                None => "cast(round((julianday('now') - 2440587.5) * 86400000) as integer)".into(),
            },
        }
    }
}

/// Returns the script of a [check](Mode::Check) on PostgreSQL, whose statements form one transaction. At a stricter isolation
/// level, the query could abort a transaction of the application.
pub(super) fn check_on_postgres(sql: &str, values: &[Value<'_>]) -> String {
    let wait = LockWait::Second.on_postgres();
    let query = with_literals(sql, values);
    format!("set transaction isolation level read committed; set local lock_timeout = '{wait}'; {query}")
}

/// Replaces the parameters of a statement for PostgreSQL. The values must be numbers, ids or names that the program declares.
pub(crate) fn with_literals(sql: &str, values: &[Value<'_>]) -> String {
    let mut script = String::new();
    let mut values = values.iter();
    for part in sql.split('?') {
        script += part;
        match values.next() {
            Some(Value::Integer(integer)) => _ = write!(script, "({integer})"),
            Some(Value::Text(text)) => script += &constant(text),
            None => {}
        }
    }
    script
}

/// Returns a literal of PostgreSQL for a name that the program declares. Text from jobs belongs in a parameter.
pub(crate) fn constant(name: &str) -> String {
    let mut literal = String::from("e'");
    for character in name.chars() {
        match character {
            'a'..='z' | '0'..='9' | '.' | '_' | '\u{80}'.. => literal.push(character),
            // Capitals too, because they could spell a placeholder.
            _ => _ = write!(literal, "\\x{:02x}", u32::from(character)),
        }
    }
    literal + "'"
}

fn begin_on_postgres(wait: LockWait, idle_seconds: u64, turned_off: &[&str]) -> String {
    let wait = wait.on_postgres();
    let mut script = format!(
        "begin isolation level read committed; set local lock_timeout = '{wait}'; \
         set local idle_in_transaction_session_timeout = '{idle_seconds}s'"
    );
    for setting in turned_off {
        let _ = write!(script, "; set local {setting} = off");
    }
    script
}

fn begin_on_mysql(wait: LockWait, idle_seconds: u64) -> String {
    let wait = wait.on_mysql();
    // The default level locks gaps, so enqueues would wait while the relay waits for the broker.
    format!(
        "set @queuey_idle = @@wait_timeout, @queuey_lock_wait = @@innodb_lock_wait_timeout, \
         wait_timeout = {idle_seconds}, innodb_lock_wait_timeout = {wait}; \
         set transaction isolation level read committed; begin"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_statements_on_rows_of_mysql_pass_the_snapshot() {
        let script = "savepoint a; delete from b;update c set d = 1;";
        assert_eq!(
            Dialect::MySql.script_as_guest(script),
            format!("savepoint a;{PAST_SNAPSHOT} delete from b;{PAST_SNAPSHOT}update c set d = 1;")
        );
        assert_eq!(Dialect::Postgres.script_as_guest(script), script);
    }
}
