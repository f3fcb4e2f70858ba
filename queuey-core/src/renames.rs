//! Finds on the broker what a queue set has kept from its earlier names.

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::Instant;

use crate::{
    Backend, Error, Result,
    backend::RetryPause,
    fleet::{
        control_log::SetNames,
        former_names::{Entry, FormerNames},
    },
};

/// Time for which a starting worker repeats a request. Every stream is unavailable for a moment after a broker crash.
const PATIENCE: Duration = Duration::from_secs(30);

const RETRY_PAUSE: RetryPause = RetryPause::new(Duration::from_millis(100), Duration::from_secs(2));

/// The control log of a queue set.
pub(crate) struct FoundLog {
    pub(crate) name: String,
    /// The queues that have yet to record the log.
    pub(crate) unrecorded: Vec<&'static str>,
}

/// Returns the name of the control log of a queue set. That is the log which the set has used so far, also under the
/// names before a rename. If none exists, the set's prefix names it.
///
/// # Errors
///
/// [`Error::AccessRefused`] if the user may not read the record of a rename, or a connection error.
pub async fn find_log(backend: &(impl Backend + ?Sized), set: &SetNames) -> Result<String> {
    Ok(locate_log(backend, set).await?.name)
}

pub(crate) async fn locate_log(backend: &(impl Backend + ?Sized), set: &SetNames) -> Result<FoundLog> {
    let records = read_records(backend, set).await?;
    let mut candidates = Vec::from_iter(records.iter().filter_map(|record| record.log.clone()));
    candidates.extend(set.candidates());
    let name = first_existing(backend, candidates, set.new_log()).await?;
    let mut unrecorded = Vec::new();
    for ((queue, _), record) in set.queues.iter().zip(records) {
        if record.log.map_or_else(|| set.needs_record(&name), |recorded| recorded != name) {
            unrecorded.push(*queue);
        }
    }
    Ok(FoundLog { name, unrecorded })
}

/// Reads the records of a set's queues, and then those of the queues that they drain.
pub(crate) async fn read_records(
    backend: &(impl Backend + ?Sized),
    set: &SetNames,
) -> Result<Vec<FormerNames>> {
    let mut queues = Vec::from_iter(set.queues.iter().map(|(name, _)| *name));
    queues.extend(set.queues.iter().filter_map(|(_, drains)| drains.as_deref()));
    try_join_all(Vec::from_iter(queues.iter().map(|queue| read_record(backend, queue)))).await
}

/// Reads the record of a queue. It is empty unless the queue has taken something over.
pub(crate) async fn read_record(backend: &(impl Backend + ?Sized), queue: &str) -> Result<FormerNames> {
    if !backend.has_stream(&FormerNames::stream(queue)).await? {
        return Ok(FormerNames::default());
    }
    FormerNames::read(&*backend.cancel_streams(), queue).await
}

pub(crate) async fn record(backend: &dyn Backend, queue: &str, entry: &Entry) -> Result<()> {
    entry.append(&*backend.cancel_streams(), queue).await
}

/// Repeats an idempotent request until it succeeds, the broker refuses it, or [`PATIENCE`] has passed.
pub(crate) async fn patiently<T, F: Future<Output = Result<T>>>(request: impl Fn() -> F) -> Result<T> {
    let deadline = Instant::now() + PATIENCE;
    let mut pause = RETRY_PAUSE;
    loop {
        match request().await {
            Err(Error::Unavailable { .. } | Error::NotConnected | Error::Backend(_))
                if Instant::now() < deadline => {}
            result => return result,
        }
        tokio::time::sleep(pause.next_pause()).await;
    }
}

async fn first_existing(
    backend: &(impl Backend + ?Sized),
    mut candidates: Vec<String>,
    new_log: String,
) -> Result<String> {
    // The existence of the last candidate changes nothing if a new log would have its name.
    candidates.pop_if(|last| *last == new_log);
    for log in candidates {
        if backend.has_stream(&log).await? {
            return Ok(log);
        }
    }
    Ok(new_log)
}
