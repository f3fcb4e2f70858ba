//! Cancelling jobs without the types of their queue set, and the interface that backends implement for it.
//!
//! Applications call [`Producer::cancel`](crate::Producer::cancel) instead.

use std::{fmt, time::Duration};

use tokio::time::{Instant, sleep_until, timeout};
use uuid::Uuid;

pub use crate::fleet::cancel_log::transport::{
    CANCEL_RETENTION, CancelStreams, StreamReader, cancel_stream_names,
};
use crate::{
    Backend, BoxFuture, Envelope, Error, Result, clock,
    envelope::tags::key_of_tag,
    fleet::cancel_log::{
        reading::read_all,
        record::{CancelMessage, MAX_RECORDS, Record, is_due_too_late},
        set::CancelSet,
        transport::{LEASE, SLOW_LEASE, slow_link_name},
    },
};

/// Time that a cancellation waits beyond the workers' lease. It covers the lag of a stream's replicas, and
/// the step from a worker's check to the handler.
const LEASE_MARGIN: Duration = Duration::from_millis(100);

/// The cancellations that a log had when it was read. The default has none.
#[derive(Default)]
pub struct CancelledJobs(CancelSet);

impl CancelledJobs {
    /// Reads the cancellations for the workers of a control log, such as `myapp.control`. It publishes nothing.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`] if the log is missing, [`Error::AccessRefused`], or a connection error.
    pub async fn read(streams: &dyn CancelStreams, control_log: &str) -> Result<Self> {
        let mut set = CancelSet::default();
        read_all(streams, control_log, |records| set.extend(records, clock::now_ms())).await?;
        Ok(CancelledJobs(set))
    }

    /// Returns `true` if a worker would discard the job, because of its id or one of its tags.
    pub fn contains(&self, job: &Envelope) -> bool {
        self.0.contains(job)
    }

    /// Returns the time of an id's latest cancellation, in milliseconds since the Unix epoch.
    pub fn cancelled_at(&self, id: Uuid) -> Option<u64> {
        self.0.cancelled_at(id)
    }
}

impl fmt::Debug for CancelledJobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CancelledJobs").finish_non_exhaustive()
    }
}

/// Cancels jobs by id and by tag for the workers of a control log, such as `myapp.control`.
///
/// # Errors
///
/// See [`Producer::cancel`](crate::Producer::cancel).
pub fn cancel_jobs(
    backend: &(impl Backend + ?Sized),
    control_log: &str,
    ids: &[Uuid],
    tags: &[&str],
) -> BoxFuture<'static, Result<()>> {
    append_records(backend, control_log, records(ids, tags, clock::now_ms()))
}

/// Writes cancellations to the log, and waits until all workers know them.
pub(crate) fn append_records(
    backend: &(impl Backend + ?Sized),
    control_log: &str,
    records: Result<Vec<Record>>,
) -> BoxFuture<'static, Result<()>> {
    let [log, _] = cancel_stream_names(control_log);
    let streams = backend.cancel_streams();
    let slow_link = slow_link_name(control_log);
    Box::pin(async move {
        for records in records?.chunks(MAX_RECORDS) {
            streams.append(&log, CancelMessage::new(records.to_vec()).to_bytes()).await.map_err(explain)?;
        }
        // A worker that announces its slow link after this probe has yet to read the log.
        let stored_at = Instant::now();
        let probe = timeout(SLOW_LEASE, streams.probe(&slow_link)).await;
        let lease = if matches!(probe, Ok(Err(Error::NoQueue(_)))) { LEASE } else { SLOW_LEASE };
        sleep_until(stored_at + lease + LEASE_MARGIN).await;
        Ok(())
    })
}

pub(crate) fn records(ids: &[Uuid], tags: &[&str], at_ms: u64) -> Result<Vec<Record>> {
    if let Some(id) = ids.iter().find(|id| is_due_too_late(**id, at_ms)) {
        return Err(Error::CannotCancel(format!(
            "job {id} is due in more than 390 days and could outlast its cancellation; cancel it later"
        )));
    }
    let tags = tags.iter().map(|tag| key_of_tag(tag));
    Ok(ids.iter().copied().chain(tags).map(|key| Record { key, at_ms }).collect())
}

fn explain(error: Error) -> Error {
    let Error::NoQueue(log) = error else { return error };
    Error::CannotCancel(format!(
        "the cancel log `{log}` does not exist; build a worker with `WorkerBuilder::control(true)`, and let its user configure and read it"
    ))
}
