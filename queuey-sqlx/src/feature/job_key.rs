//! The unique key in a job's metadata, and its changes at the job's start and end. Pure.

use std::time::Duration;

use queuey_core::{
    Envelope, JobContext,
    store::{UNIQUE_METADATA, UNTIL_STARTED_METADATA, sql_millis as millis},
};
use uuid::Uuid;

use crate::table::{
    once::{
        names::{Purpose, RowName},
        unique_keys::{KeyChange, KeyEffect},
    },
    time::duration_of,
};

/// Default time for which a key outlasts the due time of its job.
pub(super) const DEFAULT_EXPIRY: Duration = Duration::from_secs(86_400);

/// Metadata entry of a job whose retries a newer version cancels.
pub(super) const REPLACES_RETRIES_METADATA: &str = "queuey.replace-retries";

/// Metadata entry of a job whose key has its due time.
pub(crate) const DEBOUNCED_METADATA: &str = "queuey.debounced";

/// Metadata entry of a job whose key lapses with the job's expiry, with the key's lifetime from the job's start in
/// milliseconds.
const KEY_LIFETIME_METADATA: &str = "queuey.key-lifetime";

/// Metadata entry of a job that takes over its siblings, with its delay in milliseconds.
const MERGE_METADATA: &str = "queuey.unique-delay";

/// The key that a worker releases for a job.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JobKey {
    pub(crate) name: RowName,
    pub(crate) job_id: Uuid,
    /// True if the job's start releases the key.
    pub(crate) ends_at_start: bool,
    /// The name that the job shares with equal jobs, if it may [yield](super::unique::retries) its retry.
    pub(crate) retry: Option<RowName>,
    /// The key's lifetime from the job's start, if the key lapses with an unstarted job.
    pub(super) lifetime: Option<Duration>,
    /// The job's delay, if its start [takes over](crate::feature::merging) its siblings.
    pub(crate) merge_delay: Option<Duration>,
    /// True for a retry or a deferral that a newer version cancels.
    pub(super) may_be_outdated: bool,
}

impl JobKey {
    pub(crate) fn of(job: &Envelope) -> Option<Self> {
        Self::read(job.job_id, job.attempt > 1 || job.deferrals > 0, |entry| job.metadata.get(entry))
    }

    pub(crate) fn of_running(ctx: &JobContext) -> Option<Self> {
        Self::read(ctx.job_id, ctx.attempt > 1 || ctx.deferrals > 0, |entry| ctx.metadata.get(entry))
    }

    pub(crate) fn release(self) -> KeyChange {
        KeyChange::release(self.name, self.job_id)
    }

    /// Returns what the start of the job does: it releases the key, or keeps it from lapsing.
    pub(crate) fn change_at_start(self) -> Option<KeyChange> {
        let effect = match self.merge_delay {
            _ if !self.ends_at_start => KeyEffect::Keep(self.lifetime?),
            Some(delay) => KeyEffect::Merge(delay),
            None => KeyEffect::Release,
        };
        Some(KeyChange { effect, ..self.release() })
    }

    /// Returns what a wait of this length does: the key gets its whole lifetime after the deadline.
    pub(crate) fn change_at_wait(self, wait: Duration) -> Option<KeyChange> {
        let effect = KeyEffect::Keep(wait.saturating_add(self.lifetime.unwrap_or(DEFAULT_EXPIRY)));
        (!self.ends_at_start).then(|| KeyChange { effect, ..self.release() })
    }

    /// Returns what the pause of a job's concurrency key does to its unique key, which then counts as a wait. The key of an
    /// unstarted job still lapses with that job.
    pub(crate) fn change_at_pause(job: &Envelope, pause: Duration) -> Option<KeyChange> {
        Self::of(job).filter(|key| key.lifetime.is_none() || job.has_started())?.change_at_wait(pause)
    }

    /// Returns what the end of a started job does.
    pub(crate) fn change_at_end(self) -> Option<KeyChange> {
        (!self.ends_at_start).then(|| self.release())
    }

    /// Returns the row that would say that a newer job has replaced this one, if any can.
    pub(crate) fn replacement(self) -> Option<RowName> {
        let purpose = if self.may_be_outdated { Purpose::Outdated } else { Purpose::Replaced };
        self.ends_at_start.then(|| self.name.replacement_of(self.job_id).with_purpose(purpose))
    }

    pub(super) fn store_in(self, job: &mut Envelope) {
        job.metadata.insert(UNIQUE_METADATA.to_owned(), self.name.to_string());
        if let Some(delay) = self.merge_delay {
            job.metadata.insert(MERGE_METADATA.to_owned(), millis(delay).to_string());
        }
        if self.ends_at_start {
            job.metadata.insert(
                UNTIL_STARTED_METADATA.to_owned(),
                self.retry.map(|name| name.to_string()).unwrap_or_default(),
            );
        } else if let Some(lifetime) = self.lifetime {
            job.metadata.insert(KEY_LIFETIME_METADATA.to_owned(), millis(lifetime).to_string());
        }
    }

    fn read<'a>(job_id: Uuid, has_run: bool, entry: impl Fn(&str) -> Option<&'a String>) -> Option<Self> {
        Some(JobKey {
            name: RowName::of_unique_key(entry(UNIQUE_METADATA)?)?,
            job_id,
            ends_at_start: entry(UNTIL_STARTED_METADATA).is_some(),
            retry: entry(UNTIL_STARTED_METADATA).and_then(|name| RowName::of_unique_key(name)),
            lifetime: entry(KEY_LIFETIME_METADATA).and_then(|ms| ms.parse().ok()).map(duration_of),
            merge_delay: entry(MERGE_METADATA).and_then(|ms| ms.parse().ok()).map(duration_of),
            may_be_outdated: has_run && entry(REPLACES_RETRIES_METADATA).is_some(),
        })
    }
}
