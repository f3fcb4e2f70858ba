//! Deletes the delay levels and schedule queues that a deleted queue leaves behind.

use std::collections::BTreeSet;

use queuey_core::{
    Error, Result,
    backend::{Intake, shard_counts_name},
    operate::{Message, Operate},
};
use queuey_syntax::auxiliary::Auxiliary;

use super::judge;
use crate::broker::{
    management::{Management, ManagementError, QueueSeen},
    queue_role::delay_queue_owner,
    shards::listed_or_recorded,
};

/// Result of [`clean_up`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CleanUp {
    /// Deleted queues whose leftover queues were all removed, or would be in a dry run.
    pub deleted: Vec<String>,
    /// Deleted queues that still have leftover queues, each with the reason.
    pub left: Vec<(String, String)>,
}

/// Removes the delay levels and schedule queues of deleted queues. Reports a failed deletion, and continues.
///
/// Queues that contain jobs are kept, even if the jobs are due and their destination is missing. A deletion
/// takes 12 s or [longer](Management::refreshed), because the broker's statistics lag.
///
/// # Errors
///
/// [`Error::Backend`] if the management API can't list the queues or has no fresh statistics.
pub async fn clean_up(
    backend: &(impl Operate + ?Sized),
    management: &Management,
    dry_run: bool,
) -> Result<CleanUp> {
    clean_up_selected(backend, management, dry_run, None).await
}

/// Removes leftover queues like [`clean_up`], but only those of `owners`, as a dry run has returned them.
///
/// # Errors
///
/// The errors of [`clean_up`].
pub async fn clean_up_only(
    backend: &(impl Operate + ?Sized),
    management: &Management,
    owners: &[String],
) -> Result<CleanUp> {
    clean_up_selected(backend, management, false, Some(owners)).await
}

/// Removes the leftover queues of the owners in `only`. `None` selects all owners.
async fn clean_up_selected(
    backend: &(impl Operate + ?Sized),
    management: &Management,
    dry_run: bool,
    only: Option<&[String]>,
) -> Result<CleanUp> {
    let is_selected = |owner: &String| only.is_none_or(|only| only.contains(owner));
    let find_owners = async || match list_owners(management).await {
        Ok(owners) => Ok(Vec::from_iter(owners.into_iter().filter(is_selected))),
        Err(error) => Err(Error::backend(error.to_string())),
    };
    let mut found = find_owners().await?;
    if !dry_run && !found.is_empty() {
        // The statistics may not include jobs that just arrived.
        management.refreshed().await.map_err(|error| Error::backend(error.to_string()))?;
        found = find_owners().await?;
    }
    let mut cleaned = CleanUp::default();
    for owner in found {
        let left = if dry_run {
            UndeletedQueues::default()
        } else {
            delete_companions(backend, Some(management), &owner).await
        };
        match left.is_empty() {
            true => cleaned.deleted.push(owner),
            false => cleaned.left.push((owner, left.reason())),
        }
    }
    Ok(cleaned)
}

/// Returns the deleted queues whose leftover queues are all unused.
async fn list_owners(management: &Management) -> Result<BTreeSet<String>, ManagementError> {
    let queues = management.queues().await?;
    let mut owners = judge::owners_of_orphans(&queues);
    // `q.intake.daily.cron` has the same arguments as an intake queue of `q` and as the schedule queue of
    // `q.intake.daily`. If both queues are gone, only its bindings show its role.
    for queue in queues.iter().filter(|queue| Intake::split_name(&queue.name).is_some()) {
        let Some(owner) = Auxiliary::Schedules.owner(&queue.name).filter(|owner| owners.contains(*owner))
        else {
            continue;
        };
        let bindings = management.bindings(&queue.name).await?;
        if bindings.iter().any(|binding| delay_queue_owner(&binding.exchange).is_none()) {
            owners.remove(owner);
        }
    }
    Ok(owners)
}

/// Auxiliary queues that could not be deleted, and the reasons.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct UndeletedQueues {
    pub(crate) queues: Vec<String>,
    reasons: BTreeSet<String>,
}

impl UndeletedQueues {
    pub(crate) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    pub(crate) fn reason(&self) -> String {
        self.reasons.iter().map(String::as_str).collect::<Vec<_>>().join("; ")
    }

    pub(crate) fn add(&mut self, queue: String, error: &Error) {
        self.queues.push(queue);
        self.reasons.insert(match error {
            Error::InUse { .. } => "it has messages or consumers".to_owned(),
            error => error.to_string(),
        });
    }
}

/// Deletes the auxiliary queues `{queue}.delay.{level}`, `{queue}.cron` and `{queue}.shard-counts`. Returns
/// the queues that could not be deleted.
pub(crate) async fn delete_companions(
    backend: &(impl Operate + ?Sized),
    management: Option<&Management>,
    queue: &str,
) -> UndeletedQueues {
    let mut companions = backend.companions(queue);
    companions.sort_unstable_by(|one, other| other.cmp(one));
    // Skip missing queues, because the broker refuses a user without permission even for those.
    let listed = async { management?.queues().await.ok() }.await;
    if let Some(queues) = &listed {
        let existing = queues.iter().map(|queue| queue.name.as_str()).collect();
        companions = possibly_existing(companions, &existing);
    }
    let mut left = delete_each(companions, async |companion| match backend.delete(companion).await {
        Err(Error::InUse { .. }) if remove_schedules(backend, management, companion).await? => {
            backend.delete(companion).await
        }
        deleted => deleted,
    })
    .await;
    if let Err(error) = delete_shard_counts(backend, queue, listed.as_deref()).await {
        left.add(shard_counts_name(queue), &error);
    }
    left
}

/// Deletes the record of shard counts, unless shards of `queue` still exist.
async fn delete_shard_counts(
    backend: &(impl Operate + ?Sized),
    queue: &str,
    listed: Option<&[QueueSeen]>,
) -> Result<()> {
    let record = shard_counts_name(queue);
    let may_exist = listed.is_none_or(|listed| listed.iter().any(|seen| seen.name == record));
    if may_exist
        && backend.level(&record).await.is_ok()
        && listed_or_recorded(backend, queue, listed).await?.is_empty()
    {
        backend.purge(&record).await?;
        backend.delete(&record).await?;
    }
    Ok(())
}

/// Filters `companions`, sorted in descending order, to those that may exist. Keeps all delay levels below an
/// existing one, because a level that jobs only passed through has an exchange but no queue.
fn possibly_existing(companions: Vec<String>, existing: &BTreeSet<&str>) -> Vec<String> {
    let mut has_higher_level = false;
    let may_exist = |name: &String| {
        let exists = existing.contains(name.as_str());
        let is_level = delay_queue_owner(name).is_some();
        has_higher_level |= exists && is_level;
        exists || is_level && has_higher_level
    };
    companions.into_iter().filter(may_exist).collect()
}

/// Deletes auxiliary queues in order and returns those that remain. The caller must list the highest delay
/// level first, because jobs move down the levels. If a level can't be deleted, the lower levels are kept.
async fn delete_each(companions: Vec<String>, delete: impl AsyncFn(&str) -> Result<()>) -> UndeletedQueues {
    let (mut left, mut higher_level_remains) = (UndeletedQueues::default(), false);
    for companion in companions {
        let is_level = delay_queue_owner(&companion).is_some();
        if is_level && higher_level_remains {
            left.queues.push(companion);
        } else if let Err(error) = delete(&companion).await {
            higher_level_remains |= is_level;
            left.add(companion, &error);
        }
    }
    left
}

/// Maximum number of messages that are read to find jobs among the schedules.
const MAX_SCHEDULE_MESSAGES: u64 = 1_000;

/// Empties a schedule queue that has no consumers and contains only schedule state, which is useless without
/// the work queue. Returns `false` and changes nothing for any other queue, or above
/// [`MAX_SCHEDULE_MESSAGES`].
async fn remove_schedules(
    backend: &(impl Operate + ?Sized),
    management: Option<&Management>,
    queue: &str,
) -> Result<bool> {
    if Auxiliary::Schedules.owner(queue).is_none() {
        return Ok(false);
    }
    let level = backend.level(queue).await?;
    if level.consumers > 0 || level.ready > MAX_SCHEDULE_MESSAGES {
        return Ok(false);
    }
    if let Some(api) = management
        && let Ok((messages, _)) = api.messages(queue, MAX_SCHEDULE_MESSAGES).await
    {
        let has_only_state = messages.len() as u64 == level.ready && messages.iter().all(is_schedule_state);
        if has_only_state {
            backend.purge(queue).await?;
        }
        return Ok(has_only_state);
    }
    // Both ways of reading are needed. With a single active consumer, a quorum queue refuses the API's
    // `basic.get`, and a classic queue refuses an exclusive consumer.
    let mut reading = backend.read(queue).await?;
    let (mut numbers, mut has_only_state) = (Vec::new(), true);
    while has_only_state && let Some(read) = reading.next().await? {
        has_only_state = is_schedule_state(&read.message);
        numbers.push(read.number);
    }
    let removed = if has_only_state { reading.remove(&numbers).await } else { Ok(()) };
    reading.end().await;
    removed.map(|()| has_only_state)
}

fn is_schedule_state(message: &Message) -> bool {
    let has = |header| message.headers.contains_key(header);
    // An `x-doubt` message may be the only copy of a job.
    (has("x-schedule") || has("x-barrier")) && !has("x-doubt")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn delay_levels_that_have_only_an_exchange_are_deleted_too() {
        let companions =
            names(&["q.delay.04", "q.delay.03", "q.delay.02", "q.delay.01", "q.delay.00", "q.cron"]);
        let found = possibly_existing(companions.clone(), &BTreeSet::from(["q", "q.delay.03", "q.delay.01"]));
        assert_eq!(found, names(&["q.delay.03", "q.delay.02", "q.delay.01", "q.delay.00"]));
        assert_eq!(possibly_existing(companions, &BTreeSet::from(["q.cron"])), names(&["q.cron"]));
    }

    #[tokio::test]
    async fn a_failed_deletion_keeps_only_that_queue_and_lower_delay_levels() {
        let companions = || names(&["q.delay.02", "q.delay.01", "q.delay.00", "q.cron"]);
        let refuse = async |name: &str, refused: &str, error: Error| {
            let deleted = std::cell::RefCell::new(Vec::new());
            let error = std::cell::Cell::new(Some(error));
            let left = delete_each(companions(), async |companion| {
                if companion == refused {
                    return Err(error.take().unwrap());
                }
                deleted.borrow_mut().push(companion.to_owned());
                Ok(())
            })
            .await;
            assert!(left.reason().contains(name), "{left:?}");
            (left.queues, deleted.into_inner())
        };
        let in_use = Error::InUse { queue: "q.delay.01".to_owned() };
        let (left, deleted) = refuse("it has messages or consumers", "q.delay.01", in_use).await;
        assert_eq!((left, deleted), (names(&["q.delay.01", "q.delay.00"]), names(&["q.delay.02", "q.cron"])));
        let denied = Error::AccessRefused { what: "no permission".to_owned() };
        let (left, deleted) = refuse("no permission", "q.cron", denied).await;
        assert_eq!((left, deleted.len()), (names(&["q.cron"]), 3));
    }
}
