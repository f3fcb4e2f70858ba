//! The pauses that a queue's handlers have requested with [`JobError::key_limited`](crate::JobError::key_limited).

use std::{
    collections::BTreeMap,
    iter,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

use crate::{
    clock,
    permits::message::{Grant, KeyLimit},
};

const MAX_PAUSE: Duration = Duration::from_secs(24 * 60 * 60);

/// Maximum number of remembered pauses of keys. Beyond it, the pauses that the leader has received are forgotten.
const MAX_KEYS: usize = 100_000;

/// Longest deferral of a job whose type is paused, in seconds.
const MAX_TYPE_DELAY: u64 = 4_096;

#[derive(Default)]
pub(crate) struct KeyPauses {
    /// The latest pause of each key, and `true` if the current subscription to the permit queue has published it.
    keys: Mutex<BTreeMap<u64, (Grant, bool)>>,
    added: Notify,
    /// End of the pause of each job type without a rate, by the index of its handler.
    types: Mutex<BTreeMap<usize, Instant>>,
    /// False if `types` is empty, so that other jobs take no lock.
    has_types: AtomicBool,
}

impl KeyPauses {
    /// Pauses a key under all its names, for all workers.
    pub(crate) fn pause_key(&self, limit: &KeyLimit, delay: Duration) {
        let (until_ms, mut keys) = (clock::now_ms() + clock::millis(delay.min(MAX_PAUSE)), self.keys.lock());
        for &key in iter::once(&limit.key).chain(&limit.aliases) {
            if keys.get(&key).is_none_or(|(known, _)| known.until_ms < until_ms) {
                let count = limit.rate.count.get() as usize;
                keys.insert(key, (Grant { key, count, until_ms, is_pause: true }, false));
            }
        }
        self.added.notify_one();
    }

    /// Waits for pauses that the leader has yet to receive, and returns them. Cancel safe.
    pub(crate) async fn unpublished(&self) -> Vec<Grant> {
        self.added.notified().await;
        let (now_ms, mut keys, mut new) = (clock::now_ms(), self.keys.lock(), Vec::new());
        let is_full = keys.len() > MAX_KEYS;
        keys.retain(|_, (pause, is_published)| {
            let (is_current, is_new) = (pause.until_ms > now_ms, !std::mem::replace(is_published, true));
            new.extend((is_current && is_new).then_some(*pause));
            is_current && (is_new || !is_full)
        });
        new
    }

    /// Makes all pauses unpublished, because the end of a subscription may have lost them.
    pub(crate) fn repeat(&self) {
        self.keys.lock().values_mut().for_each(|(_, is_published)| *is_published = false);
        self.added.notify_one();
    }

    /// Pauses the job type of a handler in this worker.
    pub(crate) fn pause_type(&self, handler: usize, delay: Duration) {
        let (until, mut types) = (Instant::now() + delay.min(MAX_PAUSE), self.types.lock());
        types.entry(handler).and_modify(|end| *end = until.max(*end)).or_insert(until);
        self.has_types.store(true, SeqCst);
    }

    /// Returns the delay for a job of this handler, or `None` if its type is not paused. The delay is a power of two,
    /// because each delay may need a delay queue.
    #[inline]
    pub(crate) fn delay_of_type(&self, handler: usize) -> Option<Duration> {
        if !self.has_types.load(SeqCst) {
            return None;
        }
        let (now, mut types) = (Instant::now(), self.types.lock());
        types.retain(|_, until| *until > now);
        self.has_types.store(!types.is_empty(), SeqCst);
        let seconds = (*types.get(&handler)? - now).as_secs().clamp(1, MAX_TYPE_DELAY);
        Some(Duration::from_secs(1 << seconds.ilog2()))
    }
}
