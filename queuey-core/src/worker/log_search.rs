//! Finds the logs that another worker has created. The search needs no permission on the logs.
//!
//! The cancel log stands for all logs of a set. It is created last, and no queue of jobs is likely to have its name.

use std::time::Duration;

use tokio::time::sleep;

use crate::{
    Backend, Result,
    backend::RetryPause,
    cancel::cancel_stream_names,
    clock::scale_for_paused_clock,
    control::{SetNames, find_log},
    renames::read_records,
};

/// Interval between two searches. It leaves ten seconds of half a minute for the first read.
const SEARCH_INTERVAL: Duration = Duration::from_secs(20);

/// The pauses after the loss of a stream, which another worker usually recreates at once.
const AFTER_LOSS: RetryPause = RetryPause::new(Duration::from_millis(100), SEARCH_INTERVAL);

/// Returns the name of the set's control log, or `None` if the set has no logs.
pub(super) async fn find_logs(backend: &dyn Backend, set: &SetNames) -> Result<Option<String>> {
    let records = read_records(backend, set).await?;
    let mut candidates = Vec::from_iter(records.into_iter().filter_map(|record| record.log));
    candidates.extend(set.candidates());
    find_among(backend, set, &candidates).await
}

/// Waits until a set without logs has got them, and returns the name of its control log.
pub(super) async fn wait_for_logs(backend: &dyn Backend, set: &SetNames) -> String {
    // A new log has one of these names, so the records of all queues needn't be read again.
    let candidates = set.candidates();
    loop {
        sleep(scale_for_paused_clock(SEARCH_INTERVAL)).await;
        if accepts_probes(backend).await
            && let Ok(Some(log)) = find_among(backend, set, &candidates).await
        {
            return log;
        }
    }
}

/// Waits until a missing stream exists.
pub(super) async fn wait_for_stream(backend: &dyn Backend, stream: &str) {
    let mut pause = AFTER_LOSS;
    loop {
        sleep(scale_for_paused_clock(pause.next_pause())).await;
        if accepts_probes(backend).await && backend.has_stream(stream).await.unwrap_or(false) {
            return;
        }
    }
}

async fn find_among(backend: &dyn Backend, set: &SetNames, candidates: &[String]) -> Result<Option<String>> {
    for candidate in candidates {
        let [cancel_log, _] = cancel_stream_names(candidate);
        if backend.has_stream(&cancel_log).await? {
            return find_log(backend, set).await.map(Some);
        }
    }
    Ok(None)
}

/// Returns `false` during an outage or an alarm. The broker would then log an error for each question about a missing stream.
async fn accepts_probes(backend: &dyn Backend) -> bool {
    let health = backend.health().await;
    health.connected && health.blocked.is_none()
}
