//! The pauses of rate keys that a queue's handlers have requested with [`JobError::key_limited`](crate::JobError::key_limited).

use std::{collections::BTreeMap, iter, time::Duration};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{
    clock,
    control::PausedKey,
    envelope::attempt_errors::shorten,
    permits::message::{Grant, KeyLimit, Note},
};

const MAX_PAUSE: Duration = Duration::from_secs(24 * 60 * 60);

/// Maximum number of remembered pauses of keys. Beyond it, the pauses that the leader has received are forgotten.
const MAX_KEYS: usize = 100_000;

#[derive(Default)]
pub(crate) struct KeyPauses {
    /// The latest pause or resume of each key.
    keys: Mutex<BTreeMap<u64, KeyChange>>,
    added: Notify,
    /// The paused keys of all workers, while this worker is the leader.
    led: Mutex<Vec<PausedKey>>,
}

/// A pause or resume of a key.
struct KeyChange {
    grant: Grant,
    /// `true` if the current subscription to the permit queue has published the grant.
    is_published: bool,
}

/// Describes a pause that begins now.
pub(crate) fn new_pause(job_type: &str, key: &str, reason: &str, delay: Duration) -> PausedKey {
    let since_ms = clock::now_ms();
    PausedKey {
        job_type: job_type.to_owned(),
        key: shorten(key),
        reason: shorten(reason),
        since_ms,
        until_ms: since_ms + clock::millis(delay.min(MAX_PAUSE)),
        hashes: Vec::new(),
        is_breaker: false,
        wait_ms: None,
    }
}

impl KeyPauses {
    /// Pauses a key under all its names, for all workers. Returns `false` if this worker has already paused it.
    pub(crate) fn pause_key(&self, limit: &KeyLimit, mut pause: PausedKey) -> bool {
        pause.hashes = iter::once(limit.key).chain(limit.aliases.iter().copied()).collect();
        let mut keys = self.keys.lock();
        let mut is_new = true;
        for &key in &pause.hashes {
            let known_end =
                keys.get(&key).filter(|known| known.grant.is_pause).map(|known| known.grant.until_ms);
            is_new &= known_end <= Some(pause.since_ms);
            if known_end < Some(pause.until_ms) {
                let count = limit.rate.count.get() as usize;
                let note = Some(Box::new(Note::Paused(pause.clone())));
                let grant = Grant { key, count, until_ms: pause.until_ms, is_pause: true, note };
                keys.insert(key, KeyChange { grant, is_published: false });
            }
        }
        self.added.notify_one();
        is_new
    }

    /// Ends a listed pause.
    pub(crate) fn resume(&self, pause: &PausedKey) {
        let now_ms = clock::now_ms();
        for &key in &pause.hashes {
            let note = Some(Box::new(Note::Resumed(now_ms.max(pause.since_ms))));
            let until_ms = now_ms + clock::millis(MAX_PAUSE);
            let grant = Grant { key, count: 0, until_ms, is_pause: false, note };
            self.keys.lock().insert(key, KeyChange { grant, is_published: false });
        }
        self.added.notify_one();
    }

    /// Lists the paused keys of all workers if this one is the leader.
    pub(crate) fn list(&self) -> Vec<PausedKey> {
        let mut all = self.led.lock().clone();
        all.retain(|pause| pause.until_ms > clock::now_ms());
        all
    }

    pub(crate) fn set_led(&self, pauses: Vec<PausedKey>) {
        *self.led.lock() = pauses;
    }

    /// Waits for pauses that the leader has yet to receive, and returns them. Cancel safe.
    pub(crate) async fn unpublished(&self) -> Vec<Grant> {
        self.added.notified().await;
        let now_ms = clock::now_ms();
        let mut keys = self.keys.lock();
        let mut new = Vec::new();
        let is_full = keys.len() > MAX_KEYS;
        keys.retain(|_, change| {
            let is_current = change.grant.until_ms > now_ms;
            let is_new = !change.is_published;
            change.is_published = true;
            if is_current && is_new {
                new.push(change.grant.clone());
            }
            is_current && (is_new || !is_full)
        });
        new
    }

    /// Makes all pauses unpublished, because the end of a subscription may have lost them.
    pub(crate) fn repeat(&self) {
        for change in self.keys.lock().values_mut() {
            change.is_published = false;
        }
        self.added.notify_one();
    }
}
