//! The limit on the jobs that run at once, over all workers.

/// The limit on the jobs of one key that run at once, over all workers. Usually set with
/// `#[job(concurrency = 2, concurrency_by = customer)]`.
///
/// ```
/// use queuey::queue_settings::Concurrency;
///
/// const ONE_PER_ACCOUNT: Concurrency = Concurrency::of(1).by_key().group("account");
/// assert_eq!(ONE_PER_ACCOUNT.limit, 1);
/// ```
///
/// # Details
///
/// - A worker applies the limit and the key of its own release. If its job type has no limit, the job keeps the limit of its enqueue.
///   A raised limit applies from the next start of a job of the key.
/// - Among the held jobs of its priority, a retry goes to the front, and a deferral to the back.
/// - A held job that is cancelled, replaced or expired still passes through a worker for its hooks. If there are many, they count as
///   delayed rows of the outbox, and leave it at 100 a second.
/// - If a published job doesn't reach a worker, as after a purge or in a paused queue, the key's next job follows after 30 s. That
///   time doubles, up to an hour, until a job arrives in time.
/// - A schedule with `overlap = false` has one held run that is yet to start, and skips the further ones.
/// - Only a relay publishes held jobs, and the worker's health reports a missing one. The pause of a key can end two seconds late.
/// - If `rate_by` differs from `concurrency_by`, a job that waits for its rate lets the next job pass. That backlog waits on the broker.
/// - A group keeps the backlogs of eight job types or queues apart. With more, a type that can't start may delay another.
/// - The relay needs about a minute to hold a million new jobs. Newer jobs pass meanwhile, unless they have an order key or lie
///   between two such backlogs.
/// - On MySQL and SQLite, the relay polls, so a place stays empty for up to a twentieth of a job's duration. The first such gap can
///   last the relay's whole `poll_interval`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Concurrency {
    /// Number of jobs.
    pub limit: u32,
    /// True if the limit applies to each [key](crate::Job::job_concurrency_key), and false if all jobs share it.
    pub has_key: bool,
    /// The name under which job types share their keys. `None` stands for the job's name.
    pub group: Option<&'static str>,
    /// True if the jobs of one key can have different [rate keys](crate::Job::job_rate_key).
    pub spans_rate_keys: bool,
}

impl Concurrency {
    /// The largest limit.
    pub const MAX: u32 = queuey_syntax::rate::MAX_CONCURRENCY;

    /// Creates a limit that all jobs of a type share.
    ///
    /// # Panics
    ///
    /// Panics unless `limit` is from 1 to 10,000.
    pub const fn of(limit: u32) -> Self {
        assert!(1 <= limit && limit <= Self::MAX, "a job's concurrency must be from 1 to 10000");
        Concurrency { limit, has_key: false, group: None, spans_rate_keys: false }
    }

    /// Applies the limit to each [key](crate::Job::job_concurrency_key).
    #[must_use]
    pub const fn by_key(self) -> Self {
        Concurrency { has_key: true, ..self }
    }

    /// Declares that the jobs of one key can have different [rate keys](crate::Job::job_rate_key). A job that waits for its
    /// rate then lets the next one pass.
    #[must_use]
    pub const fn across_rate_keys(self) -> Self {
        Concurrency { spans_rate_keys: true, ..self }
    }

    /// Shares the keys with the job types of the same queue set that name this group.
    #[must_use]
    pub const fn group(self, name: &'static str) -> Self {
        Concurrency { group: Some(name), ..self }
    }
}
