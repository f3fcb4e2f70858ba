//! Of the equal jobs of a key that lasts until its job starts, one waits for a retry.
//!
//! That job holds a further key until it is due or starts, so its next run follows the commit of each job that fails
//! meanwhile. The job with the most attempts stays, so a key that fails for good leaves a dead letter.

use std::time::Duration;

use queuey_core::{
    Envelope,
    outbox::KeyMode,
    store::{QueueNames, sql_millis as millis},
};
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    table::{
        once::{
            keys::{Details, Key},
            names::{RowName, Subject},
        },
        owner::Owner,
        tags,
        tags::NewTags,
    },
};

/// Text of that key in the lists of operators.
const KEY_TEXT: &str = "(waiting retry)";

/// Takes the key `name` for a retry, or returns the equal job to which the retry yields.
pub(crate) async fn take_or_yield(
    tx: &mut Transaction<'_>,
    name: RowName,
    job: &Envelope,
    scope: &str,
    delay: Duration,
) -> Result<Option<Uuid>> {
    // A cancellation finds the key only through these tables.
    if !tags::is_usable(tx).await? {
        return Ok(None);
    }
    let level = job.attempt.try_into().unwrap_or(u8::MAX);
    let key = Key::new(name, job.job_id, delay).with_details(Details {
        subject: Subject { scope, job_type: &job.job_type, key: KEY_TEXT },
        owner: Owner { queue: &job.queue, set: QueueNames::UNKNOWN },
        mode: Some(KeyMode::UntilStarted),
        level,
        due_after: None,
        latest_after: None,
    });
    match key.acquire(tx).await? {
        Some(holder) if holder.job_id != job.job_id && holder.level() >= level => {
            return Ok(Some(holder.job_id));
        }
        Some(holder) => key.take_from(tx, holder.job_id).await?,
        None => {}
    }
    // The tags of an untracked job may have lapsed with its first key.
    let tags = Vec::from_iter(job.tags().filter(|_| !job.is_tracked()).map(str::to_owned));
    if !tags.is_empty() {
        let now = tx.now().await?;
        let mut rows = NewTags::default();
        rows.add_tags(job.job_id, &tags, job.enqueued_at_ms, now..now + millis(delay));
        rows.insert(tx).await?;
    }
    Ok(None)
}
