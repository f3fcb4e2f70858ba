//! Access to the broker and its management API, with time limits.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{
    Error, QueueConfig,
    backend::shard_counts_name,
    control::control_name,
    operate::{Level, Operate},
};
use queuey_ops::{DeadLetters, Management, QueueSeen, max_unacknowledged, recorded_shards};
use tokio::time::{Instant, timeout};

use crate::failure::{Failure, Result};

/// Time limit for one request to the broker or the workers.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);

/// Time for which a request waits for a lost connection.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of concurrent requests for one view.
pub(crate) const MAX_CONCURRENT_REQUESTS: usize = 8;

/// Time for which a missing queue is remembered, because the broker logs an error for each request about it.
const MISSING_QUEUE_TTL: Duration = Duration::from_secs(30);

pub(crate) struct Broker {
    pub(crate) backend: Arc<dyn Operate>,
    pub(crate) management: Option<Management>,
    /// `true` if scans ignore the free memory.
    pub(crate) reads_any_size: bool,
    /// Queues that the application has named.
    pub(crate) known: Vec<QueueConfig>,
    missing: Mutex<HashMap<String, Instant>>,
}

impl Broker {
    pub(crate) fn new(
        backend: Arc<dyn Operate>,
        management: Option<Management>,
        known: Vec<QueueConfig>,
    ) -> Self {
        backend.name_dead_letter_queues(&known);
        Broker { backend, management, reads_any_size: false, known, missing: Mutex::default() }
    }

    pub(crate) async fn ensure_connected(&self) -> Result<()> {
        if !self.backend.health().await.connected {
            // If the first connect for queries has failed, the backend repeats it only for another query.
            let _ = timeout(RECONNECT_TIMEOUT, self.backend.level(&control_name([]))).await;
        }
        let health = self.backend.health().await;
        match health.given_up {
            _ if health.connected => Ok(()),
            Some(why) => {
                Err(Failure::unavailable(format!("the broker is unreachable ({why}); restart the dashboard")))
            }
            None => Err(Failure::unavailable("the broker is unreachable; reconnecting")),
        }
    }

    pub(crate) async fn ensure_unblocked(&self) -> Result<()> {
        let Some(reason) = self.backend.health().await.blocked else { return Ok(()) };
        Err(Failure::unavailable(format!(
            "the broker blocks publishers ({reason}); free memory or disk space"
        )))
    }

    /// Returns the number of dead letters that a scan can pass over within the broker's free memory.
    pub(crate) async fn scan_limit(&self, letters: &DeadLetters) -> Result<u64> {
        let api = if self.reads_any_size { None } else { self.management.as_ref() };
        Ok(max_unacknowledged(api, in_time(letters.count()).await?).await.unwrap_or(u64::MAX))
    }

    /// Lists all queues of the virtual host over the management API.
    pub(crate) async fn list(&self) -> Result<Vec<QueueSeen>> {
        let api = self
            .management
            .as_ref()
            .ok_or_else(|| Failure::unavailable("the management API is not configured"))?;
        let listed = timeout(REQUEST_TIMEOUT, api.queues()).await;
        let listed =
            listed.map_err(|_| Failure::unavailable("the management API did not respond in time"))?;
        listed.map_err(|error| Failure::unavailable(error.to_string()))
    }

    /// Returns the names of the known queues, and of the listed queues that have a dead-letter queue.
    pub(crate) fn work_queues(&self, listed: Option<&[QueueSeen]>) -> BTreeSet<String> {
        let suffix = self.backend.dead_letter_queue("");
        let listed = listed.unwrap_or_default();
        let others = listed.iter().filter(|queue| queue.intake_owner(listed).is_none());
        let owners = others.filter_map(|queue| queue.name.strip_suffix(&suffix));
        owners.chain(self.known.iter().map(|queue| &*queue.name)).map(str::to_owned).collect()
    }

    /// Returns the shards of all counts that `queue` has had, without the management API.
    pub(crate) async fn recorded_shards(&self, queue: &str) -> Result<BTreeSet<String>> {
        let record = shard_counts_name(queue);
        if self.is_missing(&record) {
            return Ok(BTreeSet::new());
        }
        let shards = in_time(recorded_shards(&*self.backend, queue)).await?;
        if shards.is_empty() {
            self.missing.lock().insert(record, Instant::now());
        }
        Ok(shards)
    }

    fn is_missing(&self, queue: &str) -> bool {
        let mut missing = self.missing.lock();
        missing.retain(|_, since| since.elapsed() < MISSING_QUEUE_TTL);
        missing.contains_key(queue)
    }

    /// Counts the ready messages and the consumers of a queue. Returns `None` if the queue is missing.
    pub(crate) async fn level(&self, queue: &str) -> Result<Option<Level>> {
        if self.is_missing(queue) {
            return Ok(None);
        }
        in_time(async {
            match self.backend.level(queue).await {
                Err(Error::NoQueue(_)) => {
                    self.missing.lock().insert(queue.to_owned(), Instant::now());
                    Ok(None)
                }
                level => level.map(Some),
            }
        })
        .await
    }
}

/// Finds a queue in the sorted list of the management API.
pub(crate) fn find<'a>(listed: &'a [QueueSeen], name: &str) -> Option<&'a QueueSeen> {
    listed.binary_search_by(|queue| queue.name.as_str().cmp(name)).ok().map(|index| &listed[index])
}

/// Runs a request for at most [`REQUEST_TIMEOUT`].
pub(crate) async fn in_time<T>(request: impl Future<Output = queuey_core::Result<T>>) -> Result<T> {
    let result = timeout(REQUEST_TIMEOUT, request).await;
    Ok(result.map_err(|_| Failure::unavailable("the broker did not respond in time"))??)
}
