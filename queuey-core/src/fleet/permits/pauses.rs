//! The paused keys, as the leader knows them from records. Pure: the time is an argument.
//!
//! A resume is a record too. So it outlasts a leader, and the order of the records doesn't matter.

use std::collections::BTreeMap;

use super::message::{Grant, Note};
use crate::fleet::control_log::PausedKey;

#[derive(Default)]
pub(crate) struct PauseBook {
    keys: BTreeMap<u64, Page>,
    has_changed: bool,
}

/// The pauses of one key.
#[derive(Default)]
struct Page {
    /// The pauses that no later one outlasts.
    pauses: Vec<PausedKey>,
    resumed_ms: Option<u64>,
    kept_until_ms: u64,
}

impl PauseBook {
    /// Adds a pause or a resume. Returns the end of the key's pause, or `None` if the key is not paused.
    pub(super) fn add(&mut self, grant: &Grant, now_ms: u64) -> Option<u64> {
        self.has_changed = true;
        let page = self.keys.entry(grant.key).or_default();
        page.kept_until_ms = page.kept_until_ms.max(grant.until_ms);
        match grant.note.as_deref() {
            Some(Note::Resumed(at_ms)) => page.resumed_ms = page.resumed_ms.max(Some(*at_ms)),
            Some(Note::Paused(pause)) => page.add(pause.clone()),
            None => page.add(PausedKey {
                hashes: vec![grant.key],
                since_ms: now_ms,
                until_ms: grant.until_ms,
                ..PausedKey::default()
            }),
        }
        page.pauses.retain(|pause| Some(pause.since_ms) > page.resumed_ms);
        page.longest(now_ms).map(|pause| pause.until_ms)
    }

    pub(super) fn is_paused(&self, key: u64, now_ms: u64) -> bool {
        self.keys.get(&key).is_some_and(|page| page.longest(now_ms).is_some())
    }

    pub(super) fn sweep(&mut self, now_ms: u64) {
        self.has_changed |= !self.keys.is_empty();
        self.keys.retain(|_, page| page.kept_until_ms > now_ms);
    }

    /// Lists the paused keys without their aliases, if they may have changed since the last call.
    pub(crate) fn take_list(&mut self, now_ms: u64) -> Option<Vec<PausedKey>> {
        let pauses = self.keys.iter().filter_map(|(key, page)| {
            page.longest(now_ms).filter(|pause| pause.hashes.first() == Some(key)).cloned()
        });
        std::mem::take(&mut self.has_changed).then(|| pauses.take(PausedKey::MAX_LISTED).collect())
    }
}

impl Page {
    fn add(&mut self, new: PausedKey) {
        let covers = |one: &PausedKey, other: &PausedKey| {
            one.since_ms >= other.since_ms && one.until_ms >= other.until_ms
        };
        if !self.pauses.iter().any(|known| covers(known, &new)) {
            self.pauses.retain(|known| !covers(&new, known));
            self.pauses.push(new);
        }
    }

    fn longest(&self, now_ms: u64) -> Option<&PausedKey> {
        self.pauses.iter().filter(|pause| pause.until_ms > now_ms).max_by_key(|pause| pause.until_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resume_ends_only_the_earlier_pauses_in_any_order_of_the_records() {
        let pause =
            |since_ms, until_ms| Note::Paused(PausedKey { since_ms, until_ms, ..PausedKey::default() });
        let notes = [pause(1, 900), Note::Resumed(5), pause(6, 50)];
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let mut book = PauseBook::default();
            let ends = order.map(|index| {
                let note = Some(Box::new(notes[index].clone()));
                book.add(&Grant { key: 7, count: 0, until_ms: 900, is_pause: true, note }, 10)
            });
            assert_eq!(ends[2], Some(50), "{order:?}");
        }
    }
}
