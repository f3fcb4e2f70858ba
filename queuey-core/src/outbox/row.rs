//! A job as a row of the table `queuey_outbox`.

use std::time::Duration;

use uuid::Uuid;

use crate::{Chain, EnqueueOptions, Envelope, Error, Job, QueueSet, Result, job::uniqueness::NotUnique};

/// Longest delay or lifetime: 100 years, which is safe to add to a time in SQL.
const MAX_SQL_DURATION: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The values with which a database driver of your choice enqueues a job. Run one of the statements inside your
/// transaction, with `delay_ms` and `envelope` as its parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutboxRow {
    /// Id of the job, or of the first job of a chain.
    pub job_id: Uuid,
    /// First parameter: the delay in milliseconds.
    pub delay_ms: i64,
    /// Second parameter: the job as a message.
    pub envelope: String,
}

impl OutboxRow {
    /// The statement for PostgreSQL.
    pub const INSERT_POSTGRES: &str = "insert into queuey_outbox (due_at, envelope) \
        values ((extract(epoch from statement_timestamp()) * 1000)::bigint + $1, $2)";

    /// The statement for MySQL and MariaDB.
    pub const INSERT_MYSQL: &str = "insert into queuey_outbox (due_at, envelope) \
        values ((timestampdiff(microsecond, '1970-01-01', utc_timestamp(3)) div 1000) + ?, ?)";

    /// The statement for SQLite.
    pub const INSERT_SQLITE: &str = "insert into queuey_outbox (due_at, envelope) \
        values (cast(round((julianday('now') - 2440587.5) * 86400000) as integer) + ?, ?)";

    /// Default size limit of a job in bytes, as on RabbitMQ 4.
    pub const MAX_JOB_SIZE: usize = 16 * 1024 * 1024;

    /// Creates the row of a job.
    ///
    /// # Errors
    ///
    /// The errors of [`EnqueueOptions::into_envelope`], [`Error::TooLarge`] above [`MAX_JOB_SIZE`](Self::MAX_JOB_SIZE),
    /// and [`Error::InvalidOption`] for a tracked job or a delay of more than 100 years.
    pub fn new<J: Job>(job: &J, options: EnqueueOptions) -> Result<Self> {
        let () = NotUnique::<J>::CHECK;
        let (envelope, delay) = options.into_envelope(job)?;
        Self::of_untracked(&envelope, delay)
    }

    /// Creates the row of a chain.
    ///
    /// # Errors
    ///
    /// The errors of [`new`](Self::new) for any of the jobs, and [`Error::ChainTooLarge`].
    pub fn chain<Q: QueueSet>(chain: Chain<Q>) -> Result<Self> {
        let (envelope, delay) = chain.into_envelope()?;
        Self::of_untracked(&envelope, delay)
    }

    fn of_untracked(envelope: &Envelope, delay: Duration) -> Result<Self> {
        if envelope.needs_tracker() {
            let why =
                "a tracked job needs a second row; call `store.on(transaction).enqueue(&job)`".to_owned();
            return Err(Error::InvalidOption { job_type: envelope.job_type.clone(), why });
        }
        Self::from_envelope(envelope, delay, Self::MAX_JOB_SIZE)
    }

    /// Creates the row of an envelope, for example one with a trace, or for a broker with another size limit.
    ///
    /// # Errors
    ///
    /// [`Error::TooLarge`] or [`Error::ChainTooLarge`] above `max_size` bytes, and [`Error::InvalidOption`] for a
    /// delay of more than 100 years.
    #[doc(hidden)]
    pub fn from_envelope(envelope: &Envelope, delay: Duration, max_size: usize) -> Result<Self> {
        if delay > MAX_SQL_DURATION {
            let why = "its delay is longer than 100 years".to_owned();
            return Err(Error::InvalidOption { job_type: envelope.job_type.clone(), why });
        }
        let body = envelope.to_bytes();
        let limit = max_size;
        match body.len() {
            size if size > limit && envelope.link.is_some() => Err(Error::ChainTooLarge { size, limit }),
            size if size > limit => Err(Error::TooLarge { size, limit }),
            _ => Ok(OutboxRow {
                job_id: envelope.job_id,
                delay_ms: sql_millis(delay),
                envelope: String::from_utf8_lossy(&body).into_owned(),
            }),
        }
    }
}

/// Returns a duration in milliseconds, capped at 100 years. A duration above zero is rounded up and gets one
/// more millisecond, because the time of a database is rounded.
pub fn sql_millis(duration: Duration) -> i64 {
    duration.min(MAX_SQL_DURATION).as_nanos().div_ceil(1_000_000) as i64 + i64::from(!duration.is_zero())
}

/// Addresses a stored job to `queue`, and to its shard if the job has a key and the queue has `shards`.
pub fn readdress(job: &mut Envelope, queue: &str, shards: Option<u16>) {
    queue.clone_into(&mut job.queue);
    if job.shard_count() != shards
        && let Some(key) = job.order_key()
    {
        job.set_order_key(key, shards.unwrap_or(0));
    }
}
