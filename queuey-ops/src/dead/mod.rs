//! Lists, replays, exports, imports and deletes dead letters.

use std::{fmt, sync::Arc};

use queuey_core::{
    Error, Result,
    operate::{Operable, Operate},
};
use uuid::Uuid;

mod json_numbers;
pub(crate) mod encoding;
pub(crate) mod edit;
mod export_record;
pub(crate) mod rate;
pub(crate) mod progress;
mod fingerprint;
mod pass;
mod scan;
mod source;
mod sweep;
mod publish;
mod replay;
mod remove;
mod export;
mod import;

pub use export::Durable;
pub use fingerprint::Fingerprint;
pub use import::{Import, ImportReport, import};
pub(crate) use publish::{PublishFailure, publish_with_retry};
pub use replay::{Replay, ReplayReport};
pub use scan::Scan;
pub(crate) use source::SourceQueue;
pub use sweep::SweepReport;
pub(crate) use sweep::{History, LetterProcessor, MAX_BATCH_SIZE, Selection, sweep};

use fingerprint::Fingerprints;

use crate::{Filter, Letter, OperationProgress};

/// Handle to the dead letters of one queue. Clones share the [`OperationProgress`].
///
/// A read of a quorum queue can count as a delivery. After ten deliveries, queuey resets the count by republishing the
/// dead letters. If that keeps failing, queuey refuses to read the queue after 16 deliveries.
///
/// ```
/// use std::sync::Arc;
///
/// use queuey::{Backend, MemoryBackend, QueueConfig};
/// use queuey::ops::{DeadLetters, Filter, Replay};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> queuey_core::Result<()> {
/// let backend = Arc::new(MemoryBackend::new()); // or `queuey::connect("amqp://…").await?`
/// backend.declare(&[QueueConfig::new("myapp.emails")]).await?;
///
/// let letters = DeadLetters::open(&backend, "myapp.emails").await?;
/// println!("{} dead letters", letters.count().await?);
/// let report = letters.replay(Replay::of(Filter::new().job_type("emails.send").cause("exhausted"))).await?;
/// println!("{} replayed, {} left", report.replayed, report.remaining);
/// # Ok(())
/// # }
/// ```
///
/// Reading leaves dead letters on the queue in their order, even if the process crashes. Only one reader is
/// allowed at a time; a second gets [`Error::InUse`](queuey_core::Error::InUse). See [`Replay::rate`] for an
/// exception.
///
/// A second reader waits up to five seconds before it fails. RabbitMQ 4.3 logs
/// `invalid arg 'x-consumer-timeout'` when a classic queue is read. That line is harmless: the argument keeps
/// a long read of a quorum queue from timing out, and the read is repeated without it.
#[derive(Clone)]
pub struct DeadLetters {
    source: SourceQueue,
    queue: String,
}

impl DeadLetters {
    /// Opens the dead letters of a work queue. Pass `myapp.emails`, not `myapp.emails.dead`.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`](queuey_core::Error::NoQueue) if the dead-letter queue is missing, or a connection
    /// error.
    pub async fn open<B: Operable + ?Sized>(backend: &Arc<B>, queue: &str) -> Result<Self> {
        Self::of(backend.clone().operate()?, queue).await
    }

    /// Opens the dead letters on a `dyn Operate`.
    ///
    /// # Errors
    ///
    /// The errors of [`open`](Self::open).
    pub async fn of(backend: Arc<dyn Operate>, queue: &str) -> Result<Self> {
        let dead_queue = backend.dead_letter_queue(queue);
        backend.level(&dead_queue).await?;
        let source = SourceQueue::new(backend, dead_queue, OperationProgress::default());
        Ok(DeadLetters { source, queue: queue.to_owned() })
    }

    /// Returns a handle that reads and changes only the dead letters with these fingerprints, one for each
    /// occurrence. Use it to act on exactly the dead letters that a user has confirmed.
    ///
    /// Reports count the missing dead letters as `gone`. The handle shares the [`OperationProgress`], and its counts
    /// still cover the whole queue.
    #[must_use]
    pub fn only(&self, fingerprints: impl IntoIterator<Item = Fingerprint>) -> Self {
        let mut only = Fingerprints::default();
        only.extend(fingerprints);
        let source = SourceQueue { only: Some(only), ..self.source.clone() };
        DeadLetters { source, queue: self.queue.clone() }
    }

    /// Ends each read when it has passed over this many dead letters, because each takes about 4 kB of the broker's memory
    /// until then. The others count as unseen. Default: no such limit.
    #[must_use]
    pub fn scan_limit(mut self, limit: u64) -> Self {
        self.source.max_unacknowledged = limit;
        self
    }

    /// Returns the name of the work queue.
    pub fn queue(&self) -> &str {
        &self.queue
    }

    /// Returns the handle for observing and stopping the running operation.
    pub fn progress(&self) -> &OperationProgress {
        &self.source.progress
    }

    /// Returns the number of dead letters, excluding those that a running scan has received. RabbitMQ reports zero while
    /// the dead-letter queue has no leader.
    ///
    /// # Errors
    ///
    /// A connection error.
    pub async fn count(&self) -> Result<u64> {
        self.source.count().await
    }

    /// Starts a scan that returns at most `limit` matching dead letters in queue order. Dead letters that
    /// arrive later are ignored.
    ///
    /// # Errors
    ///
    /// [`Error::InUse`](queuey_core::Error::InUse) if another reader is active, or a connection error.
    pub async fn scan(&self, filter: Filter, limit: u64) -> Result<Scan> {
        self.source.scan(filter, limit).await
    }

    /// Returns the first dead letter with this id, including its payload, or `None` if there is none.
    ///
    /// # Errors
    ///
    /// The errors of [`scan`](Self::scan). Also fails if the scan ended early without finding the id.
    pub async fn get(&self, id: Uuid) -> Result<Option<Letter>> {
        let mut scan = self.scan(Filter::new().id(id), 1).await?;
        let (letter, unseen) = (scan.next_letter().await, scan.unseen());
        scan.end().await;
        match letter? {
            None if unseen > 0 => Err(Error::backend(format!(
                "dead letter {id} was not found, and {unseen} were not scanned: the scan reached its time or size limit"
            ))),
            letter => Ok(letter),
        }
    }

    /// Enqueues dead letters as jobs again.
    ///
    /// A dead letter is removed only after the broker confirms its job. If the process is killed, no job is
    /// lost, and at most 256 exist both as a job and as a dead letter, by default with the same id. If a
    /// crashed broker restores dead letters during the replay, they are removed without a second job.
    ///
    /// Dead letters that arrive after the start are ignored, so a job that fails again is not replayed in a
    /// loop. The replay waits while the broker blocks publishers. An unconfirmed job is never sent again: it
    /// may run, and its dead letter is kept.
    ///
    /// # Errors
    ///
    /// The errors of [`scan`](Self::scan), or a destination that is a dead-letter queue. Jobs replayed before
    /// the error stay enqueued. Failures of single dead letters are in the report.
    pub async fn replay(&self, replay: Replay) -> Result<ReplayReport> {
        replay::replay(&self.source, replay).await
    }

    /// Deletes the dead letters that match `filter`.
    ///
    /// # Errors
    ///
    /// The errors of [`scan`](Self::scan). Deletions before the error are permanent.
    pub async fn remove(&self, filter: Filter) -> Result<SweepReport> {
        self.remove_at_most(filter, u64::MAX).await
    }

    /// Deletes the first `limit` dead letters that match `filter`.
    ///
    /// # Errors
    ///
    /// The errors of [`remove`](Self::remove).
    pub async fn remove_at_most(&self, filter: Filter, limit: u64) -> Result<SweepReport> {
        remove::remove(&self.source, filter, limit, |_| Ok(())).await
    }

    /// Deletes all dead letters except those that a running scan has received. Returns the number deleted.
    ///
    /// # Errors
    ///
    /// A connection error. After [`only`](Self::only), the errors of [`remove`](Self::remove).
    pub async fn purge(&self) -> Result<u64> {
        if self.source.only.is_some() {
            return Ok(self.remove(Filter::new()).await?.done);
        }
        self.source.backend.purge(&self.source.name).await
    }

    /// Writes the matching dead letters as JSON lines. With `remove`, deletes each one after its line is
    /// synced.
    ///
    /// The calling task writes and syncs, because `writer` may be borrowed. To export to a file beside other tasks, run this
    /// future with `Handle::block_on` in `spawn_blocking`.
    ///
    /// Programs such as jq 1.6 round integers above 2^53. The export therefore copies a line with such an integer
    /// into its field `original`, from which the import restores the numbers.
    ///
    /// # Errors
    ///
    /// The errors of [`scan`](Self::scan), or a write error. A dead letter may then be both exported and
    /// still on the queue.
    pub async fn export(
        &self,
        writer: impl Durable + Send,
        filter: Filter,
        remove: bool,
    ) -> Result<SweepReport> {
        export::export(&self.source, writer, filter, remove).await
    }

    /// Returns the number of dead letters once it is stable, polling for up to about five seconds. Use it
    /// after a scan, because the broker requeues scanned messages asynchronously.
    ///
    /// # Errors
    ///
    /// A connection error.
    pub async fn settled_count(&self) -> Result<u64> {
        self.source.stable_count().await
    }
}

impl fmt::Debug for DeadLetters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeadLetters").field("queue", &self.queue).finish_non_exhaustive()
    }
}
