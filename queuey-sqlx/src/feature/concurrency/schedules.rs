//! A schedule with `overlap = false` has one held run. Its lock on the broker covers only the run that is in a worker.

use std::time::Duration;

use queuey_core::Envelope;
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::status::identity::{Identity, Limited},
    table::{
        jobs,
        once::{
            keys::Key,
            names::{Purpose, RowName},
        },
        outbox::held,
    },
};

/// Longest time for which a held run keeps the later ones out.
const MAX_PRECEDENCE: Duration = Duration::from_secs(86_400);

/// An unstarted run whose key has no place for it.
pub(crate) struct ScheduledRun<'a> {
    pub(crate) job: &'a Identity,
    pub(crate) limited: &'a Limited,
    pub(crate) lock: &'a str,
    pub(crate) message: &'a Envelope,
}

impl ScheduledRun<'_> {
    /// Records this run as the held one of its schedule, and returns `true`, unless another is still held. A
    /// released run doesn't count, because a purge may have removed it.
    pub(crate) async fn may_be_held(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let ScheduledRun { job, limited, lock, message } = self;
        let schedule = format!("{}\0{lock}", message.queue);
        let name =
            RowName::new(Purpose::HeldRun, Uuid::new_v5(&limited.key.id.as_uuid(), schedule.as_bytes()));
        let left = limited.key.limit.expiry(message).map(|expiry| expiry.saturating_sub(message.age()));
        let key = Key::new(name, job.job_id, left.unwrap_or(MAX_PRECEDENCE).min(MAX_PRECEDENCE));
        let Some(holder) = key.acquire(tx).await?.filter(|holder| holder.job_id != job.job_id) else {
            return Ok(true);
        };

        let other = job.with_id(holder.job_id);
        let statuses = jobs::read_well_formed(tx, &[vec![other.job_id], other.spare_ids()].concat()).await?;
        if statuses.iter().any(|row| other.owns(row) && row.is_untouched())
            && held::contains(tx, limited.key.id, other.job_id).await?
        {
            return Ok(false);
        }
        key.take_from(tx, holder.job_id).await?;
        Ok(true)
    }
}
