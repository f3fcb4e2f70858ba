//! Keeps the equal jobs of a key that lasts until its job starts from piling up retries.
//!
//! The job with the most attempts *leads*. It is retried as usual, so a key that fails for good leaves a dead letter. No
//! other job relies on that retry, because the database can't see whether it is still on the broker. The others share one
//! *substitute*: a job with a new id that waits in the outbox.

use std::{slice, time::Duration};

use queuey_core::{
    Envelope,
    outbox::OutboxRow,
    store::{SetIdentity, held_priority, now_ms, sql_millis as millis},
};
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::{job_key::DEBOUNCED_METADATA, status::adding::record_enqueued},
    table::{
        once::{
            keys::{Holder, Key},
            names::{Purpose, RowName},
            unique_keys::DUE_MARGIN_MS,
        },
        outbox,
        outbox::{StoredJob, selection::Selection},
        time::duration_of,
    },
};

/// A failed job that is about to be retried.
pub(crate) struct Retry<'a> {
    pub(crate) job: &'a Envelope,
    /// The name that it shares with equal jobs.
    pub(crate) name: RowName,
    /// The scope of its outbox.
    pub(crate) scope: &'a str,
    pub(crate) delay: Duration,
}

impl Retry<'_> {
    /// Returns the substitute that is retried in place of the job, or `None` if the job leads.
    pub(crate) async fn lead_or_yield(&self, tx: &mut Transaction<'_>) -> Result<Option<Uuid>> {
        let level = self.job.attempt.try_into().unwrap_or(u8::MAX);
        let lead =
            Key::new(self.name.with_purpose(Purpose::Leader), self.job.job_id, self.delay).with_level(level);
        let Some(leader) = lead.acquire(tx).await? else { return Ok(None) };
        if leader.job_id == self.job.job_id || leader.level() < level {
            lead.take_from(tx, leader.job_id).await?;
            return Ok(None);
        }
        self.yield_to_substitute(tx).await.map(Some)
    }

    async fn yield_to_substitute(&self, tx: &mut Transaction<'_>) -> Result<Uuid> {
        let new_id = Uuid::now_v7();
        let key = Key::new(self.name.with_purpose(Purpose::Substitute), new_id, self.delay);
        if let Some(holder) = key.acquire(tx).await? {
            if self.renew_substitute(tx, &holder).await? {
                return Ok(holder.job_id);
            }
            key.take_from(tx, holder.job_id).await?;
        }
        let substitute = self.substitute(new_id);
        let row = OutboxRow::from_envelope(&substitute, self.delay, usize::MAX)?;
        outbox::insert(tx, &[row], self.scope, false).await?;
        add_status(tx, substitute, self.delay).await?;
        Ok(new_id)
    }

    /// Lets a waiting substitute count as enqueued with this job, because a tag may have been cancelled in between. Returns
    /// `false` if it has left the outbox.
    async fn renew_substitute(&self, tx: &mut Transaction<'_>, holder: &Holder) -> Result<bool> {
        let now = tx.now().await?;
        let due_at = now + holder.left_ms;
        let earliest = (due_at - DUE_MARGIN_MS).max(now + 1);
        let found = outbox::find_due_between(tx, earliest, due_at + DUE_MARGIN_MS, holder.job_id).await?;
        let Some(found) = found.iter().find(|found| found.has_job(holder.job_id)) else { return Ok(false) };
        let selection = Selection::of_scope(Some(self.scope));
        let Some(StoredJob { row, job: Some(stored) }) = outbox::try_lock(tx, &selection, found.row).await?
        else {
            return Ok(false);
        };
        if stored.enqueued_at_ms < self.job.enqueued_at_ms {
            let substitute = self.substitute(holder.job_id);
            outbox::replace_job(tx, row, &substitute).await?;
            add_status(tx, substitute, duration_of(holder.left_ms)).await?;
        }
        Ok(true)
    }

    fn substitute(&self, id: Uuid) -> Envelope {
        let mut substitute = self.job.next_attempt();
        substitute.job_id = id;
        substitute.priority = held_priority(self.job);
        substitute.metadata.remove(DEBOUNCED_METADATA);
        substitute
    }
}

/// Records a tracked substitute. Only its status has the due time, because the message keeps the age of the failed job.
async fn add_status(tx: &mut Transaction<'_>, mut substitute: Envelope, delay: Duration) -> Result<()> {
    substitute.due_at_ms = Some(now_ms().saturating_add_signed(millis(delay)));
    record_enqueued(tx, slice::from_ref(&substitute), SetIdentity::UNKNOWN, None).await
}
