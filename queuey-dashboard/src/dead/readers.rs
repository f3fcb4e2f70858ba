//! Serializes the readers of a dead-letter queue, because the broker allows one at a time.
//!
//! A slow replay, which is a replay with a rate, runs without the readers' lock. It releases the queue on the
//! broker for each reader that waits there, in this process or in another.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use queuey_core::{Error, operate::Operate};
use queuey_ops::{DeadLetters, Filter, Scan};
use tokio::sync::{Mutex, MutexGuard};

use crate::{
    broker::{Broker, in_time},
    failure::Result,
    hidden::Hidden,
};

/// Time between two checks whether a reader should go on waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct Readers {
    /// The locks of each queue that has a reader.
    locks: parking_lot::Mutex<HashMap<String, Weak<Locks>>>,
    hidden: Arc<Hidden>,
}

#[derive(Default)]
struct Locks {
    reading: Mutex<()>,
    slow_replay: Mutex<()>,
}

/// The dead letters of a queue, and their locks.
pub(super) struct Reader {
    pub(super) letters: DeadLetters,
    scan_limit: u64,
    pub(super) hidden: Arc<Hidden>,
    backend: Arc<dyn Operate>,
    locks: Arc<Locks>,
}

impl Readers {
    pub(super) fn new(hidden: Arc<Hidden>) -> Self {
        Readers { locks: Default::default(), hidden }
    }

    pub(super) async fn open(&self, broker: &Broker, queue: &str) -> Result<Reader> {
        broker.ensure_connected().await?;
        let letters = in_time(DeadLetters::of(broker.backend.clone(), queue)).await?;
        let scan_limit = broker.scan_limit(&letters).await?;
        let letters = letters.scan_limit(scan_limit);
        let mut all = self.locks.lock();
        all.retain(|_, locks| locks.strong_count() > 0);
        let locks = all.get(queue).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(queue.to_owned(), Arc::downgrade(&locks));
        Ok(Reader {
            letters,
            scan_limit,
            hidden: self.hidden.clone(),
            backend: broker.backend.clone(),
            locks,
        })
    }
}

impl Reader {
    /// Waits for the earlier readers. Returns `None` if this reader is stopped meanwhile. Call
    /// [`settle`](Self::settle) before you drop the guard.
    pub(super) async fn lock(&self) -> Option<MutexGuard<'_, ()>> {
        self.acquire(&self.locks.reading).await
    }

    /// Waits for the earlier slow replays, which would otherwise take turns after each batch. Returns `None` if
    /// this reader is stopped meanwhile.
    pub(super) async fn lock_for_slow_replay(&self) -> Option<MutexGuard<'_, ()>> {
        self.acquire(&self.locks.slow_replay).await
    }

    async fn acquire<'a>(&self, lock: &'a Mutex<()>) -> Option<MutexGuard<'a, ()>> {
        let stopped = async {
            while !self.letters.progress().is_stopped() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = stopped => None,
            guard = lock.lock() => Some(guard),
        }
    }

    /// Waits until the broker has requeued the dead letters, which the next pass would otherwise miss.
    pub(super) async fn settle(&self) {
        let _ = in_time(self.letters.settled_count()).await;
    }

    /// Starts a scan that reports to this reader's progress.
    pub(super) async fn scan(&self, filter: &Filter) -> queuey_core::Result<Scan> {
        self.retry(|| self.letters.scan(filter.clone(), u64::MAX), || true).await
    }

    /// Starts a scan of all dead letters that leaves this reader's progress alone.
    pub(super) async fn scan_aside(&self) -> queuey_core::Result<Scan> {
        let letters =
            DeadLetters::of(self.backend.clone(), self.letters.queue()).await?.scan_limit(self.scan_limit);
        self.retry(|| letters.scan(Filter::new(), u64::MAX), || true).await
    }

    /// Repeats `work` while it finds the queue in use during a slow replay, and `is_repeatable` returns `true`.
    pub(super) async fn retry<T, F: Future<Output = queuey_core::Result<T>>>(
        &self,
        work: impl Fn() -> F,
        is_repeatable: impl Fn() -> bool,
    ) -> queuey_core::Result<T> {
        let has_slow_replay = || self.locks.slow_replay.try_lock().is_err();
        loop {
            // The replay may end between the refusal and the check.
            let had_slow_replay = has_slow_replay();
            match work().await {
                Err(Error::InUse { .. })
                    if (had_slow_replay || has_slow_replay())
                        && is_repeatable()
                        && !self.letters.progress().is_stopped() => {}
                result => return result,
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns `true` if the queue has another reader.
    pub(super) fn is_contended(&self) -> bool {
        Arc::strong_count(&self.locks) > 1
    }
}
