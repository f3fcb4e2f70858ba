//! Adds the remedy to the error of a statement whose table is missing, or whose SQLite file is locked.

use std::{borrow::Cow, error::Error as StdError, fmt};

use sqlx::error::{DatabaseError, ErrorKind};

use crate::{Error, database::failure::Failure};

const TABLE_ADVICE: &str = "connect to the database of the store, on PostgreSQL with the same search path, or run `queuey outbox migrate` \
                            if queuey's tables are missing or outdated";

/// SQLite reports an expired busy timeout with the same code, so the advice names its condition.
const LOCK_ADVICE: &str = "if the transaction reads before it writes, start it with `begin immediate`, as `store.begin()` does by default";

/// Converts the error of a statement in the application's transaction. For a locked file, only the error's text changes.
pub(super) fn explain(error: Error) -> Error {
    if Failure::of(&error) == Failure::Locked && error.to_string().contains("database is locked") {
        return advise(error, LOCK_ADVICE);
    }
    explain_missing_table(error)
}

/// Converts the error of any statement. For a missing table or column of queuey, only the error's text changes.
pub(super) fn explain_missing_table(error: Error) -> Error {
    match Failure::of(&error) {
        Failure::MissingTable if error.to_string().contains("queuey_") => advise(error, TABLE_ADVICE),
        Failure::MissingColumn => advise(error, TABLE_ADVICE),
        _ => error,
    }
}

fn advise(error: Error, advice: &'static str) -> Error {
    match error {
        Error::Database(sqlx::Error::Database(refusal)) => {
            sqlx::Error::Database(Box::new(Advised { refusal, advice })).into()
        }
        Error::Library(error) => Error::Library(error.with_advice(advice)),
        other => other,
    }
}

/// The server's refusal, which prints with a remedy. A downcast still finds the type of the driver.
#[derive(Debug)]
struct Advised {
    refusal: Box<dyn DatabaseError>,
    advice: &'static str,
}

impl fmt::Display for Advised {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.refusal, self.advice)
    }
}

impl StdError for Advised {}

impl DatabaseError for Advised {
    fn message(&self) -> &str {
        self.refusal.message()
    }

    fn code(&self) -> Option<Cow<'_, str>> {
        self.refusal.code()
    }

    fn kind(&self) -> ErrorKind {
        self.refusal.kind()
    }

    fn as_error(&self) -> &(dyn StdError + Send + Sync + 'static) {
        self.refusal.as_error()
    }

    fn as_error_mut(&mut self) -> &mut (dyn StdError + Send + Sync + 'static) {
        self.refusal.as_error_mut()
    }

    fn into_error(self: Box<Self>) -> Box<dyn StdError + Send + Sync + 'static> {
        self.refusal.into_error()
    }
}
