//! The pauses of [`JobError::key_limited`](crate::JobError::key_limited) that only this worker knows: those of a key of
//! `breaker_by`, and those of a whole job type.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{clock, control::PausedKey};

/// Longest deferral of a job whose key is paused, in seconds.
const MAX_DELAY: u64 = 4_096;

/// Maximum number of paused keys of one type. The next job of a forgotten key runs, and pauses it again.
const MAX_KEYS: usize = 10_000;

/// The pauses of one queue.
#[derive(Default)]
pub(crate) struct LocalPauses {
    types: Mutex<BTreeMap<&'static str, OfType>>,
    /// False if `types` is empty, so that other jobs take no lock.
    has_types: AtomicBool,
}

struct OfType {
    /// The jobs without a key have `None`.
    keys: BTreeMap<Option<String>, Pause>,
    /// End of the last of these pauses.
    until: Instant,
}

struct Pause {
    until: Instant,
    listed: PausedKey,
    /// Time since which the oldest of the deferred jobs has waited. `None` if none is known, and for a key.
    oldest_since_ms: Option<u64>,
}

/// The deferral of a job that has arrived during a pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PauseDelay {
    /// A power of two, because each delay may need a delay queue.
    pub(crate) delay: Duration,
    pub(crate) is_of_key: bool,
}

impl LocalPauses {
    /// Pauses the jobs of a type that have this key. Returns `false` if they are already paused.
    pub(crate) fn pause(&self, job_type: &'static str, key: Option<String>, listed: PausedKey) -> bool {
        let now = Instant::now();
        let until = now + Duration::from_millis(listed.until_ms - listed.since_ms);
        let mut types = self.types.lock();
        let of_type = types.entry(job_type).or_insert_with(|| OfType { keys: BTreeMap::new(), until });
        of_type.until = of_type.until.max(until);
        if of_type.keys.len().is_power_of_two() {
            of_type.keys.retain(|_, pause| pause.until > now);
        }
        if of_type.keys.len() >= MAX_KEYS {
            of_type.forget_shortest();
        }
        let known = of_type.keys.get(&key).filter(|known| known.until > now);
        let is_new = known.is_none();
        if known.is_none_or(|known| known.until < until) {
            let oldest_since_ms = known.and_then(|known| known.oldest_since_ms);
            of_type.keys.insert(key, Pause { until, listed, oldest_since_ms });
        }
        self.has_types.store(true, SeqCst);
        is_new
    }

    /// Ends a listed pause.
    pub(crate) fn resume(&self, listed: &PausedKey) {
        if let Some(of_type) = self.types.lock().get_mut(&*listed.job_type) {
            of_type.keys.retain(|_, pause| pause.listed.key != listed.key);
        }
    }

    pub(crate) fn list(&self) -> Vec<PausedKey> {
        let now = Instant::now();
        let types = self.types.lock();
        let current = types.values().flat_map(|of_type| of_type.keys.values()).filter(|it| it.until > now);
        current.take(PausedKey::MAX_LISTED).map(|pause| pause.listed.clone()).collect()
    }

    /// Returns `None` if a job may start. Reads its `key` only if its type has a pause.
    #[inline]
    pub(crate) fn delay_of(
        &self,
        job_type: &str,
        key: impl FnOnce() -> Option<String>,
    ) -> Option<PauseDelay> {
        if !self.has_types.load(SeqCst) {
            return None;
        }
        let now = Instant::now();
        let mut types = self.types.lock();
        types.retain(|_, of_type| of_type.until > now);
        self.has_types.store(!types.is_empty(), SeqCst);
        types.get(job_type)?;
        drop(types);
        let key = key();
        let until = self.types.lock().get(job_type)?.keys.get(&key).filter(|pause| pause.until > now)?.until;
        let seconds = (until - now).as_secs().clamp(1, MAX_DELAY);
        Some(PauseDelay { delay: Duration::from_secs(1 << seconds.ilog2()), is_of_key: key.is_some() })
    }

    /// Records a job that the pause of its whole type has deferred.
    pub(crate) fn note_wait(&self, job_type: &str, since_ms: u64) {
        if let Some(pause) = self.types.lock().get_mut(job_type).and_then(|it| it.keys.get_mut(&None)) {
            pause.oldest_since_ms = Some(pause.oldest_since_ms.map_or(since_ms, |known| known.min(since_ms)));
        }
    }

    /// Returns each wholly paused type for which jobs wait, with the longest wait in milliseconds.
    pub(crate) fn waits_ms(&self) -> Vec<(&'static str, u64)> {
        let wait_of = |(job_type, of_type): (&&'static str, &OfType)| {
            let since_ms = of_type.keys.get(&None).filter(|it| it.until > Instant::now())?.oldest_since_ms?;
            Some((*job_type, clock::now_ms().saturating_sub(since_ms)))
        };
        self.types.lock().iter().filter_map(wait_of).collect()
    }
}

impl OfType {
    /// Forgets the tenth of the keys whose pauses end first. One at a time would take a search for each new pause.
    fn forget_shortest(&mut self) {
        let mut ends = Vec::from_iter(self.keys.iter().map(|(key, pause)| (pause.until, key.clone())));
        let (shortest, ..) = ends.select_nth_unstable(MAX_KEYS / 10);
        for (_, key) in shortest.iter().filter(|(_, key)| key.is_some()) {
            self.keys.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::worker::state::key_pauses::new_pause;

    #[tokio::test(start_paused = true)]
    async fn the_keys_are_bounded_and_the_longest_pauses_stay() {
        let pauses = LocalPauses::default();
        for key in 0..2 * MAX_KEYS {
            let delay = Duration::from_hours(if key == 0 { 2 } else { 1 });
            pauses.pause("call", Some(key.to_string()), new_pause("call", "", "", delay));
            assert!(pauses.types.lock()["call"].keys.len() <= MAX_KEYS);
        }
        for key in [0, 2 * MAX_KEYS - 1] {
            assert!(pauses.delay_of("call", || Some(key.to_string())).is_some(), "{key}");
        }
    }
}
