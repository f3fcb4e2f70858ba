//! Recognizes a message in a later read of its queue, without keeping the message.

use std::{
    collections::{HashMap, hash_map::Entry},
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    num::ParseIntError,
    str::FromStr,
};

use crate::Letter;

/// A 64-bit hash of a message's id and body, and of the cause, reason and time of its dead-lettering.
///
/// The text form is hexadecimal. Another build of queuey may compute other values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fingerprint(u64);

impl Fingerprint {
    /// Computes the fingerprint of a message.
    pub fn of(letter: &Letter) -> Self {
        let (info, mut hasher) = (&letter.info, DefaultHasher::new());
        (info.id, &letter.message.body).hash(&mut hasher);
        (&info.queue, &info.cause, &info.reason, info.attempts, info.dead_at).hash(&mut hasher);
        Fingerprint(hasher.finish())
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for Fingerprint {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        u64::from_str_radix(text, 16).map(Fingerprint)
    }
}

/// A multiset of fingerprints, because a queue can have identical messages.
#[derive(Debug, Clone, Default)]
pub(super) struct Fingerprints(HashMap<Fingerprint, u64>);

impl Fingerprints {
    /// Removes one occurrence. Returns `false` if there is none.
    pub(super) fn take(&mut self, fingerprint: Fingerprint) -> bool {
        let Entry::Occupied(mut entry) = self.0.entry(fingerprint) else { return false };
        *entry.get_mut() -= 1;
        if *entry.get() == 0 {
            entry.remove();
        }
        true
    }

    pub(super) fn len(&self) -> u64 {
        self.0.values().sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Extend<Fingerprint> for Fingerprints {
    fn extend<I: IntoIterator<Item = Fingerprint>>(&mut self, fingerprints: I) {
        fingerprints.into_iter().for_each(|fingerprint| *self.0.entry(fingerprint).or_default() += 1);
    }
}
