//! The queue that a scan or a sweep reads.

use std::{sync::Arc, time::Duration};

use queuey_core::{Result, operate::Operate};

use super::{fingerprint::Fingerprints, pass::Pass, scan::Scan};
use crate::{Filter, OperationProgress};

/// Maximum number of polls for a stable message count.
const MAX_COUNT_POLLS: u32 = 50;
/// Pause between two polls of the message count.
const COUNT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A queue to read messages from: a dead-letter queue, or a queue whose jobs are moved.
#[derive(Clone)]
pub(crate) struct SourceQueue {
    pub(super) backend: Arc<dyn Operate>,
    pub(super) name: String,
    pub(super) progress: OperationProgress,
    /// The only messages that scans and sweeps may select. `None` allows all.
    pub(super) only: Option<Fingerprints>,
    /// Number of unacknowledged messages at which a pass ends.
    pub(super) max_unacknowledged: u64,
}

impl SourceQueue {
    pub(crate) fn new(backend: Arc<dyn Operate>, name: String, progress: OperationProgress) -> Self {
        SourceQueue { backend, name, progress, only: None, max_unacknowledged: u64::MAX }
    }

    /// Starts a pass over the messages that are ready now.
    pub(super) async fn start_pass(&self) -> Result<Pass> {
        Ok(Pass::new(self.backend.read(&self.name).await?, self.progress.clone(), self.max_unacknowledged))
    }

    /// Starts a scan that returns at most `limit` messages that match `filter`.
    pub(super) async fn scan(&self, filter: Filter, limit: u64) -> Result<Scan> {
        Ok(Scan::new(self.start_pass().await?, filter, limit, self.only.clone()))
    }

    /// Returns the number of ready messages.
    pub(super) async fn count(&self) -> Result<u64> {
        Ok(self.backend.level(&self.name).await?.ready)
    }

    /// Polls the number of ready messages until two polls agree, at most [`MAX_COUNT_POLLS`] times. The
    /// broker requeues the messages of a pass a moment after the pass has ended.
    pub(crate) async fn stable_count(&self) -> Result<u64> {
        let mut last = self.count().await?;
        for _ in 0..MAX_COUNT_POLLS {
            tokio::time::sleep(COUNT_POLL_INTERVAL).await;
            let count = self.count().await?;
            if std::mem::replace(&mut last, count) == count {
                break;
            }
        }
        Ok(last)
    }
}
