//! The options of a unique key, and the result of its enqueue.

use std::{fmt::Display, marker::PhantomData, time::Duration};

use queuey_core::{Envelope, Job, Uniqueness, outbox::KeyMode, store::unique_key};
use uuid::Uuid;

use crate::{
    Result,
    feature::{duplicates::owned::OwnedKey, job_key::DEFAULT_EXPIRY},
    table::{
        once::names::{Purpose, Subject},
        owner::Owner,
    },
};

/// The times after which a debounced job is due.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Debounce {
    /// Time from the last enqueue.
    pub(crate) quiet: Duration,
    /// Time from the first enqueue.
    pub(crate) at_most: Duration,
}

/// The key of a unique job, for `store.enqueue_unique` and
/// [`store.on(transaction).enqueue_unique`](crate::OnConnection::enqueue_unique).
///
/// A key limits enqueues. It is not a lock that makes jobs run one at a time.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../../doc/setup.md")]
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = Shop::Orders, name = "reindex")]
/// # struct Reindex { shop: u64 }
/// // No second job while one waits or runs.
/// match store.enqueue_unique(&Reindex { shop: 1 }, Unique::key(1)).await? {
///     UniqueJob::Enqueued(id) => println!("job {id} is new"),
///     UniqueJob::Exists(id) => println!("job {id} holds the key"),
/// }
///
/// // A run after each change, without a job for each.
/// let mut tx = store.begin().await?;
/// store.on(&mut tx).enqueue_unique(&Reindex { shop: 2 }, Unique::key(2).until_started()).await?;
/// tx.commit().await?;
///
/// // One run 5 s after the last change, and at most a minute after the first.
/// let key = Unique::key(3).debounce(Duration::from_secs(5), Duration::from_secs(60));
/// store.enqueue_unique(&Reindex { shop: 3 }, key).await?;
/// # Ok(()) }
/// ```
///
/// # Open transactions
///
/// An enqueue locks its key until your transaction ends. On SQLite, all other writers wait for that. On PostgreSQL, MySQL and
/// MariaDB, this table applies:
///
/// | Your enqueue | Waits for an open transaction with the same key | Can deadlock |
/// |---|---|---|
/// | `until_started` alone, with or without a delay | no, except in a large import | no |
/// | the same under `serializable`, or on MySQL with `innodb_rollback_on_timeout` or a `lc_messages` other than English | yes | if two transactions take keys in opposite orders |
/// | any other options, a chosen job id, or `release_unique` | yes, unless that one used `until_started` alone | in the same case; on MySQL and MariaDB also if several wait for a new key whose transaction rolls back |
///
/// If your enqueues can wait, take several keys in a fixed order, or with one `enqueue_many` of a type with `unique`.
///
/// Run a large import at `read committed`. At `repeatable read`, InnoDB can widen the locks of an import that gets `Exists` for
/// hundreds of keys, so that a few enqueues of any key wait for it. On PostgreSQL, such an import slows other sessions, unless it
/// uses one `enqueue_many`.
///
/// On MySQL and MariaDB, set `serializable` for the session. If it is set for one transaction, as SeaORM does, queuey can't see
/// the level, and `until_started` can wait or deadlock even with other keys.
///
/// # Snapshot isolation on MariaDB
///
/// At `repeatable read`, an enqueue in your transaction opens no snapshot. That changes these results, unless the call commits by
/// itself:
///
/// | Your call | Result |
/// |---|---|
/// | `until_started` alone | It never waits, and always returns `Enqueued`. The first job that starts takes over the others, also without a delay. They end as cancelled, and their statuses name that job. |
/// | `replace`, `debounce` or a chosen job id | It overlooks the jobs that were enqueued with `until_started` alone. A replaced job stays in the outbox until it is due, and is then dropped. |
/// | `release_unique` of an `until_started` key | Enqueues of other keys can wait for your transaction. |
#[derive(Debug, Clone)]
#[must_use = "a key does nothing until it is given to `enqueue_unique`"]
pub struct Unique {
    pub(crate) key: String,
    /// Fixed lifetime of the key. `None` if a worker releases the key.
    pub(crate) period: Option<Duration>,
    /// True if a worker releases the key before the job runs.
    pub(crate) ends_at_start: bool,
    pub(crate) debounce: Option<Debounce>,
    /// True if a new job takes the key from its holder.
    pub(crate) replaces: bool,
    /// True if a new job also ends a version that has started.
    pub(crate) replaces_retries: bool,
    pub(crate) expiry: Duration,
}

impl Unique {
    /// Allows one job of a type with this key, until that job succeeds, is discarded or becomes a dead
    /// letter. Its workers need the layer [`Once`](crate::Once), which releases the key.
    ///
    /// If the running job enqueues its successor under its own key, the call adds no job and logs a warning.
    /// Use [`until_started`](Self::until_started) for such a job.
    ///
    /// If the old and the new prefix of a renamed queue set both hold a key, one of them may be freed. A second job can
    /// then be enqueued.
    pub fn key(key: impl Display) -> Self {
        Unique {
            key: key.to_string(),
            period: None,
            ends_at_start: false,
            debounce: None,
            replaces: false,
            replaces_retries: false,
            expiry: DEFAULT_EXPIRY,
        }
    }

    /// Returns the key of a job with `#[job(unique)]`, for [`release_unique`](crate::Store::release_unique).
    ///
    /// # Errors
    ///
    /// [`Error::Queue`](crate::Error::Queue) if the job can't be serialized.
    pub fn of_job<J: Job>(job: &J) -> Result<Self> {
        const { assert!(J::JOB_UNIQUE.is_some(), "`of_job` needs a job with `#[job(unique)]`") };
        Ok(Self::by_rule(job, &Envelope::new(job)?))
    }

    pub(crate) fn by_rule<J: Job>(job: &J, envelope: &Envelope) -> Self {
        let key = Self::key(unique_key(job, &envelope.payload));
        if J::JOB_UNIQUE == Some(Uniqueness::UntilStarted) { key.until_started() } else { key }
    }

    /// Frees the key when the job starts instead. [`UniqueJob::Exists`] then means that a run starts after the
    /// caller's commit, so the job misses no change. Replaces [`for_`](Self::for_), and
    /// shares no keys with the other modes.
    ///
    /// An enqueue adds a further job if it has a higher priority than the holder, or if the holder is just starting.
    ///
    /// Failing jobs with the same payload, tags, queue and priority share their retries. Suppose a server is down, and a shop
    /// changes 20 times. Each job gets its first attempt. The job with the most attempts is retried as usual, and can become a
    /// dead letter. The others are discarded, and one job with a new id is retried in their place.
    ///
    /// If you choose job ids, use a new one for each job, also with [`replace`](Self::replace). A reused id can return `Exists`,
    /// although the earlier job was cancelled or replaced.
    ///
    /// Without further options, the enqueue waits for no open transaction, and adds a job instead. Such jobs merge when the
    /// first starts, if they have a delay. The others then end as cancelled. Enqueues take turns if they choose their job's id,
    /// and under `serializable`.
    ///
    /// In your transaction on MariaDB with snapshot isolation at `repeatable read`, such an enqueue always adds a job, which
    /// merges even without a delay.
    pub fn until_started(self) -> Self {
        Unique { period: None, ends_at_start: true, ..self }
    }

    /// Makes the job due `quiet` after the last enqueue with this key, and at most `at_most` after the first. The
    /// job has the payload of the first enqueue, unless you add [`replace`](Self::replace). Includes [`until_started`](Self::until_started).
    ///
    /// Choose a `quiet` above the usual gap between the changes of a burst, and set `at_most` to the longest delay that your
    /// users accept. An enqueue fails if `quiet` is longer than `at_most`.
    ///
    /// A relay publishes a due job at its next poll, after which an enqueue no longer postpones the job.
    pub fn debounce(self, quiet: Duration, at_most: Duration) -> Self {
        Unique { debounce: Some(Debounce { quiet, at_most }), ..self.until_started() }
    }

    /// Makes the newest enqueue win, with its payload, its options and its due time. Includes
    /// [`until_started`](Self::until_started).
    ///
    /// The call returns [`UniqueJob::Enqueued`] with a new id, and the unstarted job that held the key is cancelled. With
    /// a [`debounce`](Self::debounce), the upper bound still counts from the first enqueue, and a job that has reached it is
    /// no longer replaced. Only a repeat of a chosen [id](queuey_core::EnqueueOptions::job_id) returns `Exists`, with that id.
    pub fn replace(self) -> Self {
        Unique { replaces: true, ..self.until_started() }
    }

    /// Replaces like [`replace`](Self::replace), and also cancels a version that has started: it ends its attempt, and is
    /// neither retried nor resumed. Use it only if the newer version completes whatever the older one has left half done.
    pub fn replace_retries(self) -> Self {
        Unique { replaces_retries: true, ..self.replace() }
    }

    /// Keeps the key for `period` from the enqueue instead, regardless of the job's outcome. Needs no layer.
    pub fn for_(self, period: Duration) -> Self {
        Unique {
            period: Some(period),
            ends_at_start: false,
            debounce: None,
            replaces: false,
            replaces_retries: false,
            ..self
        }
    }

    /// Sets the time from the job's due time until an unreleased key expires. Default: 24 hours.
    ///
    /// The expiry frees the key of a job that ends outside a worker, for example in a purge. It has no effect
    /// together with [`for_`](Self::for_). The key of an unstarted job also lapses with the job's
    /// [`expires_after`](queuey_core::EnqueueOptions::expires_after).
    ///
    /// Choose more than a job needs with all its waits and retries. Otherwise a second job can be enqueued beside it. A
    /// dead or cancelled job can keep its key for this long, if its worker exits while the database is down or the key
    /// is locked.
    pub fn free_after(self, expiry: Duration) -> Self {
        Unique { expiry, ..self }
    }

    /// Returns the request that locks the key, without a job that would keep it.
    pub(crate) fn lock_request<'a>(
        &'a self,
        scope: &'a str,
        job_type: &'a str,
        owner: Owner<'a>,
    ) -> OwnedKey<'a> {
        let mode = match self.period {
            Some(_) => KeyMode::ForPeriod,
            None if self.ends_at_start => KeyMode::UntilStarted,
            None => KeyMode::UntilEnded,
        };
        let purpose = if self.ends_at_start { Purpose::Unstarted } else { Purpose::Unique };
        let subject = Subject { scope, job_type, key: &self.key };
        let mut request = OwnedKey::new(purpose, subject, owner, Uuid::nil(), Duration::ZERO);
        request.details.mode = Some(mode);
        request
    }
}

/// The result of enqueuing a unique job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UniqueJob {
    /// The key was free, or its holder was [replaced](Unique::replace). The new job has this id.
    Enqueued(Uuid),
    /// The job with this id holds the key, so nothing was enqueued.
    Exists(Uuid),
}

impl UniqueJob {
    /// Returns the id of the job that holds the key.
    pub fn id(self) -> Uuid {
        let (UniqueJob::Enqueued(id) | UniqueJob::Exists(id)) = self;
        id
    }
}

/// The check of each `enqueue_unique`, which works like [`NotUnique`](queuey_core::store::NotUnique).
pub(crate) struct WithoutOwnKey<J>(PhantomData<J>);

impl<J: Job> WithoutOwnKey<J> {
    pub(crate) const CHECK: () = assert!(
        J::JOB_UNIQUE.is_none(),
        "a job with `unique` has its own key: call `store.enqueue(&job)` or `store.on(transaction).enqueue(&job)`, or \
         remove `unique` from the type to pass a key to `enqueue_unique`"
    );
}
