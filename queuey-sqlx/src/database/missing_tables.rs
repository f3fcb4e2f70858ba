//! Adds the remedy to the error of a statement whose table is missing.

use std::{borrow::Cow, error::Error as StdError, fmt};

use sqlx::error::{DatabaseError, ErrorKind};

use crate::{Error, database::failure::Failure};

const STATUS_TABLES: [&str; 3] = ["queuey_jobs", "queuey_groups", "queuey_cursors"];
const OUTBOX_TABLES: [&str; 2] = ["queuey_outbox", "queuey_once"];

const ADVICE: &str = "connect to the database of the store, on PostgreSQL with the same search path, or run `queuey outbox migrate` \
                      if queuey has no tables yet";

/// Converts the error of a statement. For a missing table of the outbox, only the error's text changes.
pub(super) fn explain(error: Error) -> Error {
    if Failure::of(&error) != Failure::MissingTable {
        return error;
    }
    let text = error.to_string();
    if STATUS_TABLES.iter().any(|table| text.contains(table)) {
        return Error::NoStatusTables;
    }
    if !OUTBOX_TABLES.iter().any(|table| text.contains(table)) {
        return error;
    }
    match error {
        Error::Database(sqlx::Error::Database(refusal)) => {
            sqlx::Error::Database(Box::new(Advised(refusal))).into()
        }
        Error::Library(error) => Error::Library(error.with_advice(ADVICE)),
        other => other,
    }
}

/// The server's refusal, which prints with the [`ADVICE`]. A downcast still finds the type of the driver.
#[derive(Debug)]
struct Advised(Box<dyn DatabaseError>);

impl fmt::Display for Advised {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {ADVICE}", self.0)
    }
}

impl StdError for Advised {}

impl DatabaseError for Advised {
    fn message(&self) -> &str {
        self.0.message()
    }

    fn code(&self) -> Option<Cow<'_, str>> {
        self.0.code()
    }

    fn kind(&self) -> ErrorKind {
        self.0.kind()
    }

    fn as_error(&self) -> &(dyn StdError + Send + Sync + 'static) {
        self.0.as_error()
    }

    fn as_error_mut(&mut self) -> &mut (dyn StdError + Send + Sync + 'static) {
        self.0.as_error_mut()
    }

    fn into_error(self: Box<Self>) -> Box<dyn StdError + Send + Sync + 'static> {
        self.0.into_error()
    }
}
