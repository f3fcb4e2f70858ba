//! The time limit of a statement, and the kinds of errors.

use std::{borrow::Cow, io, time::Duration};

use sqlx::error::{DatabaseError, ErrorKind};
use tokio::time::timeout;

use crate::{Error, Result};

/// Time limit of a statement. It exceeds the time for which a stopped process can keep the lock of a write.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// The cause of an error, as far as a caller can act on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The database or the pool has not replied in time.
    Timeout,
    /// The server accepts no writes, as a standby or a former primary.
    ReadOnly,
    /// The server or its pooler allows no further connection.
    ConnectionLimit,
    /// A lock timeout or a deadlock.
    Locked,
    MissingTable,
    MissingColumn,
    /// The user lacks a privilege.
    Denied,
    DuplicateKey,
    /// A constraint or a trigger refuses a row, or a value is malformed.
    BadRow,
    Other,
}

impl Failure {
    pub(crate) fn of(error: &Error) -> Self {
        match error {
            Error::Database(sqlx::Error::Io(error)) if error.kind() == io::ErrorKind::TimedOut => {
                Failure::Timeout
            }
            Error::Database(sqlx::Error::PoolTimedOut) => Failure::Timeout,
            Error::Database(sqlx::Error::Database(refusal)) => Self::of_refusal(&**refusal),
            Error::Database(sqlx::Error::Decode(_) | sqlx::Error::ColumnDecode { .. }) => Failure::BadRow,
            Error::Queue(_) => Failure::BadRow,
            Error::Library(error) => Self::of_state(error.state().unwrap_or_default(), &error.to_string()),
            _ => Failure::Other,
        }
    }

    /// Returns `true` if one row of a statement can be the cause.
    pub(crate) fn concerns_a_row(self) -> bool {
        matches!(self, Failure::Locked | Failure::DuplicateKey | Failure::BadRow)
    }

    pub(super) fn of_refusal(refusal: &dyn DatabaseError) -> Self {
        #[cfg(feature = "mysql")]
        if let Some(refusal) = refusal.try_downcast_ref::<sqlx::mysql::MySqlDatabaseError>() {
            match refusal.number() {
                // MariaDB has 1180 for a row that `skip locked` meets in a transaction that may not wait.
                1205 | 1213 | 1180 | 3572 => return Failure::Locked,
                1142 | 1143 => return Failure::Denied,
                1040 | 1203 | 1226 => return Failure::ConnectionLimit,
                1290 | 1836 => return Failure::ReadOnly,
                _ => {}
            }
        }
        match Self::of_state(&refusal.code().unwrap_or_default(), refusal.message()) {
            _ if refusal.is_unique_violation() => Failure::DuplicateKey,
            Failure::Other if refusal.kind() != ErrorKind::Other => Failure::BadRow,
            failure => failure,
        }
    }

    /// SQLite and MySQL have one code for several errors, so their texts count too.
    fn of_state(state: &str, text: &str) -> Self {
        match state {
            "23505" => Failure::DuplicateKey,
            "23000" if text.contains("Duplicate entry") => Failure::DuplicateKey,
            "HY000" if text.contains("Lock wait timeout") || text.contains("NOWAIT is set") => {
                Failure::Locked
            }
            "42000" if text.contains("command denied") => Failure::Denied,
            "25006" => Failure::ReadOnly,
            "53300" => Failure::ConnectionLimit,
            "08P01" | "XX000" if names_limit_of_pooler(text) => Failure::ConnectionLimit,
            "55P03" | "40P01" => Failure::Locked,
            "42P01" | "42S02" => Failure::MissingTable,
            "42703" | "42S22" => Failure::MissingColumn,
            "42501" => Failure::Denied,
            _ if text.contains("database is locked") => Failure::Locked,
            _ if text.contains("no such table") => Failure::MissingTable,
            _ if text.contains("no such column") || text.contains("has no column") => Failure::MissingColumn,
            _ if text.contains("UNIQUE constraint failed") => Failure::DuplicateKey,
            // SQLite's code for a trigger that refuses a row.
            "1811" => Failure::BadRow,
            state if state.len() == 5 && matches!(state.get(..2), Some("22" | "23" | "45" | "54" | "P0")) => {
                Failure::BadRow
            }
            _ => Failure::Other,
        }
    }
}

/// Returns `true` for the texts with which `PgBouncer` and Supavisor refuse a client. They have one code for all errors.
fn names_limit_of_pooler(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    [
        "max_client_conn",
        "client connections exceeded",
        "max clients reached",
        "max client connections reached",
    ]
    .iter()
    .any(|limit| text.contains(limit))
}

/// Runs `work` with a time limit, because sqlx waits forever for a server that has vanished.
pub(crate) async fn within<T>(limit: Duration, work: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, work).await.unwrap_or_else(|_| {
        let text =
            format!("timed out: the database or its pool has not replied within {} s", limit.as_secs());
        Err(sqlx::Error::Io(io::Error::new(io::ErrorKind::TimedOut, text)).into())
    })
}

/// Returns `true` if MySQL has rolled back the whole transaction to end a deadlock.
pub(crate) fn is_deadlock(error: &Error) -> bool {
    matches!(error, Error::Database(sqlx::Error::Database(refusal)) if refusal.code().as_deref() == Some("40001"))
}

/// Returns `true` if the server is starting or stopping, or if its pooler can't reach it.
pub(crate) fn is_outage(error: &Error) -> bool {
    // PgBouncer has 08P01 for all its own errors.
    state_of(error).is_some_and(|state| state.starts_with("08") || state.starts_with("57P"))
}

/// Returns `true` if PostgreSQL refuses to lock a row that has changed since the transaction's snapshot.
pub(crate) fn is_outdated_snapshot(error: &Error) -> bool {
    state_of(error).is_some_and(|state| state == "40001")
}

fn state_of(error: &Error) -> Option<Cow<'_, str>> {
    match error {
        Error::Database(sqlx::Error::Database(refusal)) => refusal.code(),
        Error::Library(error) => error.state().map(Into::into),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_poolers_differ_from_their_other_errors() {
        for (state, text, is_limit) in [
            ("08P01", "no more connections allowed (max_client_conn)", true),
            ("08P01", "client connections exceeded (max_db_client_connections)", true),
            ("08P01", "client connections exceeded (max_user_client_connections)", true),
            ("XX000", "(EMAXCONN) max client connections reached, limit: 200", true),
            ("XX000", "(EMAXCONNSESSION) max clients reached in session mode - max clients are", true),
            ("XX000", "Max client connections reached", true),
            ("XX000", "MaxClientsInSessionMode: max clients reached - in Session mode", true),
            ("08P01", "query_wait_timeout", false),
            ("XX000", "Tenant or user not found", false),
            ("P0001", "max clients reached", false),
        ] {
            assert_eq!(Failure::of_state(state, text) == Failure::ConnectionLimit, is_limit, "{text}");
        }
    }
}
