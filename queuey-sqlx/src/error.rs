//! Errors of this crate.

use std::fmt;

use queuey_core::BoxError;

/// A `Result` whose error type defaults to [`enum@Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of the outbox, the relay, the key table or the tracker.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A statement failed or timed out. Roll the transaction back.
    #[error(transparent)]
    Database(#[from] sqlx::Error),
    /// The job or an option is invalid, or the relay's backend is closed.
    #[error(transparent)]
    Queue(#[from] queuey_core::Error),
    /// A unique job, or a job whose key consists of its fields, runs in a worker without the layer.
    #[error("job `{job}` needs the layer `Once`: add it to the worker with `.layer(...)`")]
    MissingLayer {
        /// The job's name.
        job: &'static str,
    },
    /// The payload doesn't match the job type that was given to [`Once::key`](crate::Once::key).
    #[error("the key of job `{job}` can't be read from its payload: give `Once::key` the handler's job type")]
    UnreadableKey {
        /// The job's name.
        job: &'static str,
    },
    /// [`begin_once`](crate::OnConnection::begin_once) has found the mark that an earlier call of the same run asked for. The
    /// attempt fails even if the handler ignores this error.
    #[error(
        "this run has called `begin_once` before: make both changes in one transaction, or enqueue a job for the second"
    )]
    SecondEffect,
    /// The tables are missing or have an earlier version, or this user may not read all of them.
    #[error("queuey's tables are missing or outdated, or this user may not read them: {MIGRATION_HINT}")]
    NotMigrated,
    /// The tables are missing or have an earlier version, and the user that calls [`migrate`](crate::migrate) may not change them.
    #[error("this database user may not update queuey's tables: {MIGRATION_HINT}")]
    MigrationDenied(#[source] sqlx::Error),
    /// The handler has continued from a [cursor](crate::Progress::cursor) whose transaction was rolled back. Roll the
    /// transaction back, and return this error from the handler.
    #[error(
        "the job has continued from a cursor that was rolled back, so it starts again at its committed cursor"
    )]
    RolledBack,
    /// A newer run of the job has started. Roll the transaction back, and return this error from the handler.
    #[error("a newer run of the job has started, so this run can't save its cursor")]
    Superseded,
    /// A cursor's JSON exceeds [`Progress::MAX_BYTES`](crate::Progress::MAX_BYTES).
    #[error(
        "the cursor has {size} bytes, and 65536 is the maximum: store the data elsewhere, and save its key"
    )]
    CursorTooLarge {
        /// The size in bytes.
        size: usize,
    },
    /// A signal's JSON exceeds [`Progress::MAX_BYTES`](crate::Progress::MAX_BYTES). Nothing was written.
    #[error(
        "the signal has {size} bytes, and 65536 is the maximum: store the data elsewhere, and send its key"
    )]
    #[non_exhaustive]
    SignalTooLarge {
        /// The size in bytes.
        size: usize,
    },
    /// The name of a wait is empty or too long. Nothing was written.
    #[error("the name of a wait has 1 to 200 bytes")]
    InvalidWaitName,
    /// A cursor, an answer or a signal doesn't fit the requested type, or can't be serialized.
    #[error("a cursor, an answer or a signal doesn't fit its type: {0}")]
    Json(#[from] serde_json::Error),
    /// The running job belongs to no group, or all members of its group have ended.
    #[error("only a running member of a group can add members")]
    NoOpenGroup,
    /// No group has this id.
    #[error("group {0} is unknown, or was deleted after its retention time")]
    UnknownGroup(uuid::Uuid),
    /// A group with this [chosen id](crate::Group::id) exists. Nothing was written, and the transaction can continue.
    #[error("group {0} exists already")]
    GroupExists(uuid::Uuid),
    /// The [scope](crate::StoreBuilder::scope) of a store doesn't fit its column.
    #[error("the name of a scope has at most 255 characters")]
    ScopeTooLong,
    /// The backend has an address `memory://`, but a store or a relay with a broker has used the tables. No job was touched.
    #[error(
        "these tables belong to a broker, and a relay on `memory://` would take their jobs and lose them: connect to the broker, or \
         use another database; if this one is a copy, run `delete from queuey_once where name like 'relay:%'`"
    )]
    TablesOfBroker,
    /// The limit in [`set_concurrency`](crate::Tracker::set_concurrency) is too large.
    #[error("the concurrency of a key is at most 10000")]
    ConcurrencyTooLarge,
    /// PostgreSQL's search path leads to tables in several schemas, which form no set. The migration has changed nothing.
    #[error(
        "the search path mixes queuey's tables of several schemas ({tables}): move one set of tables into one \
         schema, and migrate with only that schema in the search path"
    )]
    #[non_exhaustive]
    MixedSchemas {
        /// A description of the tables in each schema.
        tables: String,
    },
    /// A statement on the [connection of another library](crate::Store::on) has failed. Roll the transaction back.
    #[error(transparent)]
    Library(LibraryError),
    /// The connection of [`Store::on`](crate::Store::on) is outside a transaction. Nothing was written.
    #[error(
        "queuey's statements must commit together: make this call inside a transaction, or enqueue with `store.enqueue`"
    )]
    NoTransaction,
    /// [`Store::enqueue`](crate::Store::enqueue) has found no free connection. Nothing was written.
    #[error(
        "all connections of the store's pool are in use: inside a transaction, call `store.on(&mut tx).enqueue(&job)`, \
         which needs no second connection; otherwise check the database and the size of the pool"
    )]
    PoolExhausted,
    /// [`Store::enqueue`](crate::Store::enqueue) has waited too long for another transaction. Nothing was written.
    #[error(
        "cannot enqueue job `{job}`, because another transaction has locked its unique key or the outbox: try again later; \
         after a lost connection, the server keeps its transaction for a while; inside your own, call `store.on(&mut tx).enqueue(&job)`"
    )]
    #[non_exhaustive]
    Locked {
        /// The job's name.
        job: &'static str,
    },
}

const MIGRATION_HINT: &str = "run `queuey outbox migrate` as their owner, and grant access to each table whose name starts with `queuey_`";

/// The error of another database library.
#[derive(Debug)]
pub struct LibraryError {
    error: BoxError,
    state: Option<String>,
    advice: Option<&'static str>,
}

impl Error {
    /// Wraps the error of a [`Connection`](crate::connection::Connection). `state` is the SQLSTATE, such as `23505`, if the
    /// server has refused a statement.
    pub fn of_library(error: impl Into<BoxError>, state: Option<String>) -> Self {
        Error::Library(LibraryError { error: error.into(), state, advice: None })
    }

    /// Returns the error of the library if it has the type `E`.
    ///
    /// # Errors
    ///
    /// Returns any other error unchanged.
    pub fn into_library<E: std::error::Error + 'static>(self) -> Result<E> {
        let Error::Library(LibraryError { error, state, advice }) = self else { return Err(self) };
        error
            .downcast()
            .map(|own| *own)
            .map_err(|error| Error::Library(LibraryError { error, state, advice }))
    }

    /// Returns `true` if the server has refused a statement, as opposed to being unreachable.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(
            self,
            Error::Database(sqlx::Error::Database(_)) | Error::Library(LibraryError { state: Some(_), .. })
        )
    }
}

impl LibraryError {
    /// Returns the SQLSTATE, if the server has refused a statement.
    pub fn state(&self) -> Option<&str> {
        self.state.as_deref()
    }

    /// Appends a remedy to the error's text.
    pub(crate) fn with_advice(self, advice: &'static str) -> Self {
        LibraryError { advice: Some(advice), ..self }
    }
}

impl fmt::Display for LibraryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.advice {
            Some(advice) => write!(f, "{}: {advice}", self.error),
            None => self.error.fmt(f),
        }
    }
}

impl std::error::Error for LibraryError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.error.source()
    }
}
