//! Refuses a clear that would harm the jobs that stay.

use queuey_core::{backend::now_ms, operate::Operate};

use super::request::Choice;
use crate::{
    describe_database_error, ensure_outbox_exists, existing_shards,
    handle::{error::QueueError, target::Target},
    is_quorum, is_shard, refuse_delay_queue,
};

pub(super) async fn check(backend: &dyn Operate, target: &Target, choice: &Choice) -> Result<(), QueueError> {
    backend.level(target.name()).await?;
    refuse_delay_queue(backend, target.name()).await?;
    if let Some(tables) = &target.tables {
        ensure_outbox_exists(&**tables)
            .await
            .map_err(|error| refusal(target, describe_database_error(&error)))?;
    }
    let why = if choice.record.until_ms > now_ms() {
        "its cut-off is in the future"
    } else if is_shard(backend, target.name()).await {
        "it is a shard: clear its ordered queue instead"
    } else if backend.health().await.blocked.is_some() {
        "the broker blocks publishers, so the workers can't be paused: end the alarm first"
    } else {
        return check_returns(backend, target, !choice.record.filter.is_empty()).await;
    };
    Err(refusal(target, why))
}

pub(super) fn refusal(target: &Target, why: impl Into<String>) -> QueueError {
    QueueError::Refused { queue: target.name().to_owned(), why: why.into() }
}

/// Checks that the broker takes back the jobs that stay without harm.
async fn check_returns(backend: &dyn Operate, target: &Target, has_filter: bool) -> Result<(), QueueError> {
    let is_ordered = !existing_shards(backend, target.name(), Default::default()).await?.is_empty();
    let is_old_broker = backend.broker_version().await?.is_some_and(|(major, _)| major < 4);
    let why = if is_ordered && has_filter {
        "a filter would leave gaps in the order of its keys: cancel the jobs by their ids or tags"
    } else if is_ordered && is_old_broker {
        "RabbitMQ 3 would reorder the jobs that stay: cancel the jobs by their ids or tags, or upgrade the broker"
    } else if has_filter
        && is_old_broker
        && is_quorum(backend, target.management.as_ref(), target.name()).await?
    {
        "RabbitMQ 3 may drop the jobs that a filter skips in a quorum queue: cancel the jobs by their ids or tags"
    } else {
        return Ok(());
    };
    Err(refusal(target, why))
}
