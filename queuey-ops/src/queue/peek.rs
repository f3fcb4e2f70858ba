//! Reads the first jobs of a work queue. The broker counts each read as a delivery.

use std::sync::Arc;

use queuey_core::{
    Error, QueueConfig, QueueKind, Result,
    backend::{shard_owner, shard_state_name},
    operate::Operate,
};

use crate::{
    Letter,
    broker::{
        management::{Management, ManagementError, QueueSeen},
        queue_role::delay_queue_owner,
        shards::{listed_or_recorded, total_ready},
        version::major_and_minor,
    },
    queue::read_limit::ReadLimit,
};

/// Returns the first jobs of a queue that workers consume, at most `limit`. The jobs keep their positions in
/// the queue, but each has one more delivery, which counts as a redelivery.
///
/// On a quorum queue of RabbitMQ 4.0 to 4.2, the result ends with the first job whose count nears half of its
/// redelivery limit. The function then returns a warning too, because each further call adds a redelivery to one job.
/// It also warns if the management API, which reads a classic queue with consumers, has left out ready jobs.
///
/// # Errors
///
/// - [`Error::Backend`] for a shard of an ordered queue, and for a queue whose ready jobs are all in its
///   shards.
/// - [`Error::InUse`] if another scan reads the queue.
/// - [`Error::Backend`] if workers consume a classic queue and the management API can't be used. Only that
///   API can read such a queue.
/// - [`Error::Backend`] for a quorum queue if the broker is older than 4.0, or its version is unknown. An
///   older broker would requeue the jobs at the back of the queue, and drop them at the delivery limit.
pub async fn peek(
    backend: &Arc<dyn Operate>,
    management: Option<&Management>,
    queue: &str,
    limit: u64,
) -> Result<(Vec<Letter>, Option<String>)> {
    if let Some(why) = harm_of_reading(&**backend, management, queue, "peeking").await? {
        return Err(Error::backend(why));
    }
    let read_limit = read_limit(&**backend, management, queue).await?;
    let is_classic = read_limit.is_none();
    let mut reading = match backend.read(queue).await {
        // Consumers don't block the read of a quorum queue, on which the API's reject would count as a delivery.
        Err(Error::InUse { .. }) if is_classic && backend.level(queue).await?.consumers > 0 => {
            return peek_via_management(&**backend, management, queue, limit).await;
        }
        reading => reading?,
    };
    let mut letters = Vec::new();
    let mut warning = None;
    while warning.is_none()
        && (letters.len() as u64) < limit
        && let Some(read) = reading.next().await?
    {
        let letter = Letter::from_message(read.message);
        warning = read_limit.and_then(|read_limit| read_limit.warning(queue, &letter));
        letters.push(letter);
    }
    reading.end().await;
    Ok((letters, warning))
}

/// Returns the limit of a quorum queue, and `None` for a classic queue.
pub(crate) async fn read_limit(
    backend: &dyn Operate,
    management: Option<&Management>,
    queue: &str,
) -> Result<Option<ReadLimit>> {
    if !is_quorum(backend, management, queue).await? {
        return Ok(None);
    }
    Ok(Some(ReadLimit::of(management, queue).await))
}

/// Returns the reason why the jobs of a queue must not be read and requeued, if there is one. `reading` names that action.
pub(crate) async fn harm_of_reading(
    backend: &dyn Operate,
    management: Option<&Management>,
    queue: &str,
    reading: &str,
) -> Result<Option<String>> {
    if is_shard(backend, queue).await {
        return Ok(Some(format!(
            "`{queue}` is a shard of an ordered queue, and {reading} would reorder its jobs"
        )));
    }
    let is_quorum = is_quorum(backend, management, queue).await?;
    if is_quorum {
        refuse_delay_queue(backend, queue).await?;
    }
    if is_quorum && backend.level(queue).await?.ready == 0 {
        let listed = async { management?.queues().await.ok() }.await;
        if let ready @ 1.. = total_ready(&listed_or_recorded(backend, queue, listed.as_deref()).await?) {
            return Ok(Some(format!(
                "the {ready} ready jobs of `{queue}` are in its shards, and {reading} would reorder them"
            )));
        }
    }
    if is_quorum && !supports_quorum_peek(management).await {
        return Ok(Some(format!(
            "`{queue}` is a quorum queue, and {reading} counts towards the delivery limit at which the broker drops a job: \
             {reading} needs RabbitMQ 4.0 or later, and the management API to check the version"
        )));
    }
    Ok(None)
}

/// Reads a queue that has consumers over the management API, because an exclusive consumer is refused.
async fn peek_via_management(
    backend: &dyn Operate,
    management: Option<&Management>,
    queue: &str,
    limit: u64,
) -> Result<(Vec<Letter>, Option<String>)> {
    let request = async { management.ok_or(ManagementError::NotAsked)?.messages(queue, limit).await };
    let (messages, has_more) = request.await.map_err(|error| {
        Error::backend(format!("`{queue}` has consumers, so only the management API can read it: {error}"))
    })?;
    let shown = messages.len() as u64;
    // Workers may have taken the further jobs during the read, so only those that are still ready count.
    let ready = if has_more { count_ready(backend, queue).await? } else { shown };
    let letters = messages.into_iter().map(Letter::from_message).collect();
    Ok((letters, describe_shortfall(queue, shown, ready.min(limit))))
}

/// Returns a warning if the API has shown fewer jobs than expected. From RabbitMQ 4.4.1 on, it caps their number and size.
fn describe_shortfall(queue: &str, shown: u64, expected: u64) -> Option<String> {
    (shown < expected).then(|| {
        format!(
            "the management API has returned only {shown} of the first {expected} jobs of `{queue}`, because the broker limits \
             its responses; the API isn't needed while the queue has no consumers"
        )
    })
}

/// Returns `true` for a quorum queue, detected by comparing it with a classic declaration. Falls back to the
/// management API if the user lacks the configure permission.
///
/// # Errors
///
/// [`Error::NoQueue`], [`Error::AccessRefused`] if both ways are refused, or a connection error.
pub async fn is_quorum(
    backend: &(impl Operate + ?Sized),
    management: Option<&Management>,
    queue: &str,
) -> Result<bool> {
    let inspected = match backend.inspect(&QueueConfig::new(queue).kind(QueueKind::Classic)).await {
        Err(error @ Error::AccessRefused { .. }) => {
            let Some(api) = management else { return Err(error) };
            let queues = api.queues().await.map_err(|_| error)?;
            let found = queues.iter().find(|seen| seen.name == queue);
            return found.map(QueueSeen::is_quorum).ok_or_else(|| Error::NoQueue(queue.to_owned()));
        }
        inspected => inspected?,
    };
    let Some(first) = inspected.first().filter(|queue| queue.level.is_some()) else {
        return Err(Error::NoQueue(queue.to_owned()));
    };
    let kind = first.differences.iter().find(|one| one.argument == "x-queue-type");
    Ok(kind.is_some_and(|kind| kind.found.as_deref() == Some("quorum")))
}

/// Returns `true` if the broker is known to be RabbitMQ 4.0 or later.
async fn supports_quorum_peek(management: Option<&Management>) -> bool {
    let Some(api) = management else { return false };
    let Ok(overview) = api.overview().await else { return false };
    overview.rabbitmq_version.as_deref().and_then(major_and_minor) >= Some((4, 0))
}

/// Returns `true` if `queue` has the name of a shard, and a state queue.
pub async fn is_shard(backend: &(impl Operate + ?Sized), queue: &str) -> bool {
    shard_owner(queue).is_some() && backend.level(&shard_state_name(queue)).await.is_ok()
}

/// Checks that `queue` is no delay queue of an existing queue. Reading a part of one changes the times of its jobs.
///
/// # Errors
///
/// [`Error::Backend`] with the command to use instead.
pub async fn refuse_delay_queue(backend: &(impl Operate + ?Sized), queue: &str) -> Result<()> {
    match delay_queue_owner(queue) {
        Some(owner) if backend.level(owner).await.is_ok() => Err(Error::backend(format!(
            "`{queue}` is a delay queue, whose jobs would run early or late: use `queuey delayed ls {owner}`, \
             `queuey delayed run {owner}`, or `queue move {owner}` with `--holds`"
        ))),
        _ => Ok(()),
    }
}

/// Returns the number of ready messages of `queue`, which is 0 for a missing queue.
pub(crate) async fn count_ready(backend: &(impl Operate + ?Sized), queue: &str) -> Result<u64> {
    match backend.level(queue).await {
        Err(Error::NoQueue(_)) => Ok(0),
        level => Ok(level?.ready),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_response_that_lacks_ready_jobs_causes_a_warning() {
        let warning = describe_shortfall("mails", 4, 10).unwrap();
        assert!(warning.contains("only 4 of the first 10 jobs of `mails`"), "{warning}");
        assert_eq!([4, 0].map(|expected| describe_shortfall("mails", 4, expected)), [None, None]);
    }
}
