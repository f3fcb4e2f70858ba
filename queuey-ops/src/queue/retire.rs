//! Deletes a queue after checking that it is unused.

use queuey_core::{
    Error, QueueConfig, Result,
    backend::{Intake, shard_state_name},
    operate::{ConfirmedLevels, Level, Operate},
};

use crate::{
    broker::{
        intakes::find_intakes,
        management::{Management, ManagementError},
        queue_role::delay_queue_owner,
        shards::{count_in_name, listed_or_recorded},
    },
    delayed_in_place, held_for, is_shard,
    topology::delete_companions,
};

/// Result of [`retire()`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Retired {
    /// The queue was deleted.
    Deleted {
        /// Number of dead letters that stay in their queue.
        dead_letters: u64,
    },
    /// The queue was deleted, but not all queues that belong to it.
    PartlyDeleted {
        /// Number of dead letters that stay in their queue.
        dead_letters: u64,
        /// Queues that may still exist.
        left: Vec<String>,
        /// Reason why they were not deleted.
        why: String,
    },
    /// The queue was kept, for these reasons.
    Refused(Vec<String>),
}

/// Counts that show whether a queue is in use. `None` means unknown.
#[derive(Debug, Clone, Default)]
struct QueueUsage {
    level: Level,
    unacknowledged: Option<u64>,
    delayed: Option<u64>,
    /// Part of `delayed` that waits inside the queue.
    in_place: Option<u64>,
    recent_arrivals: Option<u64>,
    /// Name of one of the queue's shards. `None` if none is known.
    shard: Option<String>,
    /// The setting `shards` that the queue belongs to. `None` unless the queue is a shard.
    shard_count: Option<u16>,
    /// Names of the queue's intake queues. Without the management API, only those of this program's jobs.
    intakes: Vec<String>,
    /// `true` if the management API shows that the queue is an intake queue.
    is_intake: bool,
}

/// Errors from fetching a [`QueueUsage`]. `None` means that the counts are available.
#[derive(Debug, Clone, Default)]
struct UsageErrors {
    /// Error from counting delayed and unacknowledged jobs.
    jobs: Option<ManagementError>,
    /// Error from counting the messages that the queue received in the last ten minutes.
    arrivals: Option<ManagementError>,
}

impl UsageErrors {
    /// Formats the errors as reasons to keep the queue. With `blind` (`--blind`), only one error counts: the
    /// management API responded without job counts, which the broker will report later.
    fn reasons(&self, blind: bool) -> Vec<String> {
        let jobs = self.jobs.iter().filter_map(|why| {
            let hint = match why {
                ManagementError::NoFigures { .. } => "",
                _ if blind => return None,
                _ => "; with `--blind` such jobs are lost",
            };
            Some(format!("the numbers of its delayed and unacknowledged jobs are unknown: {why}{hint}"))
        });
        let arrivals = self.arrivals.iter().filter(|_| !blind).map(|why| {
            format!("it can't be seen whether jobs came within the last ten minutes: {why}; if you know that no program publishes to it, use `--blind`")
        });
        jobs.chain(arrivals).collect()
    }
}

/// Deletes an unused queue and everything that belongs to it except its dead letters.
///
/// A queue is kept while it has shards or intake queues. Retire those first. Retiring an intake queue ends its
/// subscription.
///
/// Recent arrivals are unknown if the broker collects no statistics or started less than ten minutes ago. The
/// queue is then kept, unless `blind` is set.
///
/// `blind` also allows deletion without the management API. Delayed jobs and retries of a classic queue then
/// go undetected and are lost, and so are the jobs that wait inside a quorum queue. If the API responds but
/// omits their count, the queue is always kept. Without the API, intake queues are detected only if this program
/// has their jobs on `queue`.
///
/// The broker collects no statistics with `management_agent.disable_metrics_collector` or
/// `management.rates_mode = none`.
///
/// # Errors
///
/// [`Error::NoQueue`], a failure to count the dead letters, or a connection error.
pub async fn retire(
    backend: &(impl Operate + ?Sized),
    management: Option<&Management>,
    queue: &str,
    blind: bool,
) -> Result<Retired> {
    let (mut seen, mut errors) = fetch_usage(backend, management, queue).await?;
    if let Some(shard) = &seen.shard {
        return Ok(Retired::Refused(vec![format!("it has shards such as `{shard}`; retire them first")]));
    }
    if let Some(api) = management
        && reasons_to_keep(&seen).is_empty()
        && errors.jobs.is_none()
        && (blind || errors.arrivals.is_none())
    {
        let refreshed = api.refreshed().await;
        (seen, errors) = fetch_usage(backend, management, queue).await?;
        errors.arrivals = errors.arrivals.or(refreshed.err());
    }
    let mut reasons = reasons_to_keep(&seen);
    reasons.extend(errors.reasons(blind));
    if !reasons.is_empty() {
        return Ok(Retired::Refused(reasons));
    }
    let dead = backend.dead_letter_queue(queue);
    let dead_letters =
        if seen.is_intake { 0 } else { count_ready(&*backend.confirmed_levels(), &dead).await? };
    match backend.delete(queue).await {
        Err(Error::InUse { .. }) => {
            return Ok(Retired::Refused(vec!["a job or a consumer arrived during the check".to_owned()]));
        }
        deleted => deleted?,
    }
    if seen.is_intake {
        // A name such as `{queue}.cron` is that of another job's intake queue.
        return Ok(Retired::Deleted { dead_letters });
    }
    // The queue is already deleted, so later errors are reported as a partial deletion.
    let mut left = delete_companions(backend, management, queue).await;
    if is_shard(backend, queue).await {
        let state = shard_state_name(queue);
        if let Err(error) = backend.purge(&state).await.and(backend.delete(&state).await) {
            left.add(state, &error);
        }
    }
    // A dead-letter queue with another name belongs to the deployment.
    if dead_letters == 0
        && dead.strip_prefix(queue) == Some(&backend.dead_letter_queue(""))
        && let Err(error) = backend.delete(&dead).await
    {
        left.add(dead, &error);
    }
    if left.is_empty() {
        return Ok(Retired::Deleted { dead_letters });
    }
    Ok(Retired::PartlyDeleted { dead_letters, why: left.reason(), left: left.queues })
}

async fn fetch_usage(
    backend: &(impl Operate + ?Sized),
    management: Option<&Management>,
    queue: &str,
) -> Result<(QueueUsage, UsageErrors)> {
    let mut usage = QueueUsage { level: backend.level(queue).await?, ..QueueUsage::default() };
    let jobs = async {
        let queues = management.ok_or(ManagementError::NotAsked)?.queues().await?;
        let this = queues.iter().find(|seen| seen.name == queue);
        usage.unacknowledged = this.and_then(|seen| seen.messages_unacknowledged);
        usage.delayed = held_for(&queues, queue);
        usage.shard =
            queues.iter().find(|seen| seen.shard_owner() == Some(queue)).map(|seen| seen.name.clone());
        usage.intakes = Vec::from_iter(find_intakes(queue, &[], &queues));
        usage.is_intake = this.is_some_and(|seen| seen.intake_owner(&queues).is_some());
        usage.in_place = delayed_in_place(&queues, queue);
        if usage.unacknowledged.is_none() || usage.delayed.is_none() {
            let why = "the broker does not report the number of jobs of each queue that belongs to it; try again when all \
                       nodes run and none is overloaded";
            return Err(ManagementError::NoFigures { why: why.to_owned() });
        }
        Ok(())
    };
    let jobs = jobs.await.err();
    let arrivals = async {
        let api = management.ok_or(ManagementError::NotAsked)?;
        usage.recent_arrivals = Some(api.recent_arrivals(queue).await?);
        api.check_statistics_coverage().await
    };
    let arrivals = arrivals.await.err();
    if usage.shard.is_none() && jobs.is_some() {
        usage.shard = listed_or_recorded(backend, queue, None).await?.pop().map(|shard| shard.name);
    }
    if usage.intakes.is_empty() && jobs.is_some() {
        usage.intakes = existing_intakes(backend, queue).await?;
    }
    if is_shard(backend, queue).await {
        usage.shard_count = count_in_name(queue);
    }
    if usage.delayed.is_none() {
        usage.delayed = Some(count_in_delay_levels(backend, queue).await?);
    }
    Ok((usage, UsageErrors { jobs, arrivals }))
}

/// Returns the intake queues of this program's jobs on `queue` that exist. Needs no management API.
async fn existing_intakes(backend: &(impl Operate + ?Sized), queue: &str) -> Result<Vec<String>> {
    let mut existing = Vec::new();
    for intake in Intake::of_queue(&QueueConfig::new(queue)) {
        match backend.level(&intake.name).await {
            Ok(_) => existing.push(intake.name),
            Err(Error::NoQueue(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(existing)
}

/// Counts the jobs in the delay levels of `queue` without the management API. The count excludes hold queues
/// (`q.deferred.{ms}`), because only that API can list their names.
async fn count_in_delay_levels(backend: &(impl Operate + ?Sized), queue: &str) -> Result<u64> {
    let levels = backend.confirmed_levels();
    let mut delayed = 0;
    for companion in backend.companions(queue).iter().filter(|name| delay_queue_owner(name).is_some()) {
        delayed += count_ready(&*levels, companion).await?;
    }
    Ok(delayed)
}

/// Returns the number of ready messages of `queue`, which is 0 for a missing queue.
async fn count_ready(levels: &dyn ConfirmedLevels, queue: &str) -> Result<u64> {
    match levels.level(queue).await {
        Err(Error::NoQueue(_)) => Ok(0),
        level => Ok(level?.ready),
    }
}

/// Returns a message with advice for each sign that the queue is in use.
fn reasons_to_keep(usage: &QueueUsage) -> Vec<String> {
    let QueueUsage { level, unacknowledged, delayed, in_place, recent_arrivals, .. } = usage;
    let seen = |number: Option<u64>| number.unwrap_or_default();
    let (run_them, stop_them) = match usage.shard_count {
        Some(count) => (
            format!("run workers with `shards = {count}` or `drains_shards = {count}` until it is empty"),
            "stop them, or deploy them with other `shards` and without `drains_shards`",
        ),
        None if usage.is_intake => (
            "unbind it, and empty it with `Source::queue`".to_owned(),
            "stop them, or deploy them without its job and without a source for it",
        ),
        None => (
            "run a worker that consumes it, or move them".to_owned(),
            "stop them, or deploy them without `drains`",
        ),
    };
    let stop_arrivals = match usage.is_intake {
        true => "unbind it if no program needs its events",
        false => "find out who still publishes to it",
    };
    let intakes =
        usage.intakes.iter().map(|name| format!("it has the intake queue `{name}`; retire that first"));
    [
        (level.ready, "jobs are ready on it", &*run_them),
        (seen(*unacknowledged), "jobs are in flight", "wait until they end"),
        (
            seen(*delayed).saturating_sub(seen(*in_place)),
            "delayed jobs are waiting for it",
            "wait until they are due, or move them with `--holds`",
        ),
        (
            seen(*in_place),
            "delayed jobs are waiting inside it",
            "keep a worker that consumes or `drains` it until they are due",
        ),
        (level.consumers, "workers consume it", stop_them),
        (seen(*recent_arrivals), "jobs came within the last ten minutes", stop_arrivals),
    ]
    .into_iter()
    .filter(|(number, ..)| *number > 0)
    .map(|(number, what, to_do)| format!("{what} ({number}): {to_do}"))
    .chain(intakes)
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blind_does_not_delete_jobs_that_the_broker_has_yet_to_count() {
        let uncounted = || Some(ManagementError::NoFigures { why: "a node is busy".to_owned() });
        let told = |jobs, arrivals, blind| UsageErrors { jobs, arrivals }.reasons(blind).len();
        assert_eq!(told(uncounted(), uncounted(), false), 2);
        assert_eq!(told(uncounted(), uncounted(), true), 1, "the delayed jobs");
        assert_eq!(told(Some(ManagementError::NotAsked), Some(ManagementError::NotAsked), true), 0);
    }

    #[test]
    fn each_reason_to_keep_a_queue_is_reported() {
        let free = QueueUsage {
            shard: None,
            unacknowledged: Some(0),
            delayed: Some(0),
            recent_arrivals: Some(0),
            ..QueueUsage::default()
        };
        assert_eq!(reasons_to_keep(&free), [""; 0]);
        for (usage, told) in [
            (QueueUsage { level: Level::new(2, 0), ..free.clone() }, "jobs are ready on it (2)"),
            (QueueUsage { level: Level::new(0, 1), ..free.clone() }, "workers consume it (1)"),
            (QueueUsage { unacknowledged: Some(3), ..free.clone() }, "jobs are in flight (3)"),
            (QueueUsage { delayed: Some(4), ..free.clone() }, "delayed jobs are waiting for it (4)"),
            (QueueUsage { recent_arrivals: Some(5), ..free }, "jobs came within the last ten minutes (5)"),
        ] {
            let reasons = reasons_to_keep(&usage);
            assert!(reasons.len() == 1 && reasons[0].starts_with(told), "{reasons:?}");
        }
    }
}
