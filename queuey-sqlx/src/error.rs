//! Errors of this crate.

/// A `Result` whose error type defaults to [`enum@Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of the outbox, the relay or the key table.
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
    /// A feature needs columns that the tables lack. Roll the transaction back.
    #[error("{feature} needs version 2 of queuey's tables: {MIGRATION_HINT}")]
    NotMigrated {
        /// The feature, such as "a scope".
        feature: &'static str,
    },
    /// The tables have version 1, and the user that calls [`migrate`](crate::migrate) may not change them.
    #[error("this database user may not update queuey's tables: run `queuey outbox migrate` as their owner")]
    MigrationDenied(#[source] sqlx::Error),
}

pub(crate) const MIGRATION_HINT: &str = "call `queuey_sqlx::migrate`, or run `queuey outbox migrate`";
