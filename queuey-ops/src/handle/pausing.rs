//! Stores the pause of a queue, and checks that its workers follow it.

use queuey_core::{Error, Pause, Result, operate::Operate};
use serde_json::Value;

use super::{error::QueueError, target::Target};
use crate::Fleet;

/// A pause as the control log has it.
#[derive(Clone)]
pub(super) struct StoredPause {
    pub(super) pause: Pause,
    /// The record of the clear that has the pause, if any.
    pub(super) record: Option<Value>,
}

/// Joins the control log of a queue that exists. Each change joins again, so that no subscription has to outlast an outage.
pub(super) async fn join_existing(backend: &dyn Operate, target: &Target) -> Result<Fleet, QueueError> {
    backend.level(target.name()).await?;
    let Some(log) = target.existing_log(backend).await? else {
        let log = target.log_name(backend).await?;
        return Err(QueueError::NoControlLog { queue: target.name().to_owned(), log });
    };
    Ok(Fleet::join_borrowed(backend, &log, &target.by).await?)
}

pub(super) async fn join(backend: &dyn Operate, target: &Target) -> Result<Fleet> {
    Fleet::join_borrowed(backend, &target.log_name(backend).await?, &target.by).await
}

/// Waits until the workers follow a stored pause.
pub(super) async fn await_workers(
    backend: &dyn Operate,
    fleet: &mut Fleet,
    target: &Target,
) -> Result<(), QueueError> {
    let queue = target.name().to_owned();
    match fleet.await_change(backend, std::slice::from_ref(&queue), true).await {
        Ok(reached) if reached.done == reached.workers => Ok(()),
        Ok(reached) => Err(QueueError::NotObeyed { queue, workers: (reached.workers - reached.done) as u64 }),
        Err(source) => Err(unconfirmed(target, source)),
    }
}

/// Stores a pause, or its end for `None`.
pub(super) async fn store(
    fleet: &mut Fleet,
    target: &Target,
    pause: Option<StoredPause>,
) -> Result<(), QueueError> {
    match change(fleet, target, pause).await {
        Ok(()) => Ok(()),
        Err(error @ Error::Overtaken { .. }) => Err(QueueError::Unchanged(error)),
        Err(source) => Err(unconfirmed(target, source)),
    }
}

pub(super) async fn change(fleet: &mut Fleet, target: &Target, pause: Option<StoredPause>) -> Result<()> {
    // Only workers of the release before a rename may run, and those know only the former name.
    let queues = Vec::from_iter([target.name().to_owned()].into_iter().chain(target.config.drains.clone()));
    match pause {
        Some(StoredPause { pause, record: Some(record) }) => {
            fleet.pause_for_clear(queues, pause, record).await
        }
        Some(StoredPause { pause, record: None }) => fleet.pause(queues, pause).await,
        None => fleet.resume(queues).await,
    }
}

pub(super) fn unconfirmed(target: &Target, source: Error) -> QueueError {
    QueueError::Unconfirmed { queue: target.name().to_owned(), source }
}
