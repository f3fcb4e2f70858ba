//! The dead letters of a queue, in hand.

use std::{fmt, sync::Arc};

use queuey_core::{
    Error, Result,
    operate::{Operable, Operate},
};
use uuid::Uuid;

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
pub use import::{Import, ImportReport, import};
pub(crate) use publish::{PublishFailure, publish_with_retry};
pub use replay::{Replay, ReplayReport};
pub use scan::Scan;
pub(crate) use source::SourceQueue;
pub use sweep::SweepReport;
pub(crate) use sweep::{LetterProcessor, MAX_BATCH_SIZE, Selection, sweep};

use crate::{filter::Filter, letter::Letter, progress::Progress};

/// The dead letters of a queue. A clone shares the [`Progress`].
///
/// Whatever is looked at stays where it is, in its order, and so does what is in hand when the program dies. Only one may read
/// them at a time: a second gets [`Error::InUse`](queuey_core::Error::InUse).
#[derive(Clone)]
pub struct DeadLetters {
    source: SourceQueue,
    queue: String,
}

impl DeadLetters {
    /// The dead letters of the queue that workers consume: `myapp.emails`, not `myapp.emails.dead`.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`](queuey_core::Error::NoQueue) where it has none, or the state of the connection.
    pub async fn open<B: Operable + ?Sized>(backend: &Arc<B>, queue: &str) -> Result<Self> {
        Self::of(backend.clone().operate()?, queue).await
    }

    /// Opens the dead letters on a `dyn Operate`.
    ///
    /// # Errors
    ///
    /// As [`open`](Self::open).
    pub async fn of(backend: Arc<dyn Operate>, queue: &str) -> Result<Self> {
        let dead_queue = backend.dead_letter_queue(queue);
        backend.level(&dead_queue).await?;
        let source = SourceQueue::new(backend, dead_queue, Progress::default());
        Ok(DeadLetters { source, queue: queue.to_owned() })
    }

    /// The queue they come from.
    pub fn queue(&self) -> &str {
        &self.queue
    }

    /// How far the call that is under way has come, and a way to end it early.
    pub fn progress(&self) -> &Progress {
        &self.source.progress
    }

    /// How many there are. Those that somebody looks at are not counted while he does.
    ///
    /// # Errors
    ///
    /// The state of the connection.
    pub async fn count(&self) -> Result<u64> {
        self.source.count().await
    }

    /// Looks through them in their order on the queue, and tells of those that are meant, at most `limit` of them. Those that come
    /// after the start are left alone.
    ///
    /// # Errors
    ///
    /// [`Error::InUse`](queuey_core::Error::InUse) while somebody else reads them, or the state of the connection.
    pub async fn scan(&self, filter: Filter, limit: u64) -> Result<Scan> {
        self.source.scan(filter, limit).await
    }

    /// One of them, with its payload and all that it came with.
    ///
    /// # Errors
    ///
    /// As [`scan`](Self::scan); or that it was not found, while some were not looked at.
    pub async fn get(&self, id: Uuid) -> Result<Option<Letter>> {
        let mut scan = self.scan(Filter::new().id(id), 1).await?;
        let (letter, unseen) = (scan.next_letter().await, scan.unseen());
        scan.end().await;
        match letter? {
            None if unseen > 0 => Err(Error::backend(format!(
                "dead letter {id} was not found, and {unseen} were not looked at: one look is bounded"
            ))),
            letter => Ok(letter),
        }
    }

    /// Makes jobs of them again.
    ///
    /// Each is published to its queue, confirmed, and only then removed here. Killed at any moment it loses none, and at most 256
    /// are there twice, under the same id. Those that die after the start are left alone, so that a job which fails again
    /// is not replayed in a circle. While the broker takes no messages it waits. A job that was sent and not confirmed is not sent again: it
    /// may run, and its dead letter stays.
    ///
    /// # Errors
    ///
    /// As [`scan`](Self::scan); what was replayed by then stays so. What becomes of each letter is in the report.
    pub async fn replay(&self, replay: Replay) -> Result<ReplayReport> {
        replay::replay(&self.source, replay).await
    }

    /// Deletes those that are meant.
    ///
    /// # Errors
    ///
    /// As [`scan`](Self::scan); what was deleted by then stays so.
    pub async fn remove(&self, filter: Filter) -> Result<SweepReport> {
        remove::remove(&self.source, filter).await
    }

    /// Deletes all of them at once, and gives how many. Those that somebody looks at stay.
    ///
    /// # Errors
    ///
    /// The state of the connection.
    pub async fn purge(&self) -> Result<u64> {
        self.source.backend.purge(&self.source.name).await
    }

    /// Writes those that are meant as lines of JSON. With `remove` they are deleted here, each once its
    /// line is kept for good.
    ///
    /// # Errors
    ///
    /// As [`scan`](Self::scan), or what the writer says. A line may have been written whose letter is still there.
    pub async fn export(
        &self,
        writer: impl Durable + Send,
        filter: Filter,
        remove: bool,
    ) -> Result<SweepReport> {
        export::export(&self.source, writer, filter, remove).await
    }

    /// How many there are, once all are back that a pass has held. The broker gives them back after it has answered.
    ///
    /// # Errors
    ///
    /// The state of the connection.
    pub async fn settled_count(&self) -> Result<u64> {
        self.source.stable_count().await
    }
}

impl fmt::Debug for DeadLetters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeadLetters").field("queue", &self.queue).finish_non_exhaustive()
    }
}
