//! The envelope field of a job with a [`Concurrency`].
//!
//! As with a link, the message has a prefix before its job name. A worker that predates the field therefore finds no
//! handler, instead of running the job without its limit.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Envelope, tracked::mark_tracked};
use crate::{Concurrency, Job, QueueSet, clock};

const FIELD: &str = "concurrency";

/// Prefix of the job name in a message. It follows the prefix of a tracked job.
const PREFIX: &str = "limited:";

/// Number of characters from which the rest of a key is replaced by a hash.
const MAX_KEY_CHARACTERS: usize = 200;

/// The key under which a job counts towards a [`Concurrency`], with its limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyLimit {
    /// The [prefix](QueueSet::QUEUE_PREFIX) of the job's queue set.
    pub set: String,
    /// The job's concurrency group, or otherwise its name.
    pub group: String,
    /// The key, which is empty if all jobs share the limit. A long key ends with a hash.
    pub key: String,
    /// The limit of the job's type.
    pub limit: u32,
    /// The `expires_after` of the job's type, for a program that lacks the type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_after_ms: Option<u64>,
    /// See [`Concurrency::spans_rate_keys`]. Only a program with the type knows it.
    #[serde(skip)]
    pub spans_rate_keys: bool,
    /// True if the job has had its turn among the jobs of its key.
    #[serde(default, rename = "admitted", skip_serializing_if = "std::ops::Not::not")]
    pub is_admitted: bool,
    /// Time at which a relay has published the admitted job, in milliseconds since the Unix epoch. `None` if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admitted_at_ms: Option<u64>,
}

impl KeyLimit {
    /// Returns the limit of a key of type `J`, or `None` if the type has no limit.
    pub fn of<J: Job>(key: impl FnOnce() -> Option<String>) -> Option<Self> {
        let concurrency = J::JOB_CONCURRENCY?;
        let key = if concurrency.has_key { key() } else { None };
        Some(Self::new(concurrency, J::Queue::QUEUE_PREFIX, J::NAME, key, J::expires_after()))
    }

    /// Returns the limit of a job. A type without one gets no code for it.
    pub(crate) fn of_job<J: Job>(job: &J) -> Option<Self> {
        if const { J::JOB_CONCURRENCY.is_some() } {
            Self::of::<J>(|| J::job_concurrency_key(job))
        } else {
            None
        }
    }

    fn new(
        concurrency: Concurrency,
        set: &str,
        job_type: &str,
        key: Option<String>,
        expires_after: Option<Duration>,
    ) -> Self {
        KeyLimit {
            set: set.to_owned(),
            group: concurrency.group.unwrap_or(job_type).to_owned(),
            key: shorten(key.unwrap_or_default()),
            limit: concurrency.limit,
            expires_after_ms: expires_after.map(clock::millis),
            spans_rate_keys: concurrency.spans_rate_keys,
            is_admitted: false,
            admitted_at_ms: None,
        }
    }

    /// Returns a limit of 1 for a program that lacks the job type.
    pub fn named(set: &str, group: &str, key: &str) -> Self {
        KeyLimit {
            set: set.to_owned(),
            group: group.to_owned(),
            key: shorten(key.to_owned()),
            limit: 1,
            expires_after_ms: None,
            spans_rate_keys: false,
            is_admitted: false,
            admitted_at_ms: None,
        }
    }

    /// Stores the limit in a job, which becomes tracked.
    pub fn apply_to(&self, job: &mut Envelope) {
        mark_tracked(job);
        job.set_field(FIELD, self);
        job.is_limited = true;
    }

    /// Returns the [age](Envelope::age) at which the job expires, unless it may have started.
    pub fn expiry(&self, job: &Envelope) -> Option<Duration> {
        if job.has_started() || job.redeliveries > 0 {
            return None;
        }
        job.expires_after(self.expires_after_ms.map(Duration::from_millis))
    }

    /// Returns `true` if a worker would drop the job unstarted: it has expired, or its asker has stopped waiting.
    pub fn has_lapsed(&self, job: &Envelope) -> bool {
        self.lapses_within(job, Duration::ZERO)
    }

    /// Returns `true` if the job [has lapsed](Self::has_lapsed) at the end of a delay.
    pub fn lapses_within(&self, job: &Envelope, delay: Duration) -> bool {
        self.expiry(job).is_some_and(|expiry| job.age().saturating_add(delay) > expiry)
            || job.asker().is_some_and(|asker| {
                asker.time_left(clock::now_ms().saturating_add(clock::millis(delay))).is_none()
            })
    }
}

impl Envelope {
    /// Returns the key and the limit of a job that was enqueued with a [`Concurrency`].
    #[inline]
    #[doc(hidden)]
    pub fn key_limit(&self) -> Option<KeyLimit> {
        if self.is_limited { self.field(FIELD) } else { None }
    }

    /// Recognizes the limit of a parsed, tracked message, and removes the prefix from its job name.
    pub(super) fn read_key_limit(&mut self) {
        if self.job_type.starts_with(PREFIX) && self.field::<KeyLimit>(FIELD).is_some() {
            self.job_type.drain(..PREFIX.len());
            self.is_limited = true;
        }
    }

    /// Returns the prefix of the job name for the limit, or an empty text.
    pub(super) fn limit_prefix(&self) -> &'static str {
        if self.is_limited { PREFIX } else { "" }
    }
}

fn shorten(key: String) -> String {
    match key.char_indices().nth(MAX_KEY_CHARACTERS) {
        Some((end, _)) => format!("{}#{}", &key[..end], Uuid::new_v5(&Uuid::nil(), key.as_bytes()).simple()),
        None => key,
    }
}
