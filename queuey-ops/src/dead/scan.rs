//! Reads dead letters without removing them.

use queuey_core::Result;

use super::{
    fingerprint::{Fingerprint, Fingerprints},
    pass::Pass,
};
use crate::{DeadLetterInfo, Filter, Letter};

/// A read-only cursor over dead letters. They are requeued in order when the scan ends or is dropped.
pub struct Scan {
    pass: Pass,
    filter: Filter,
    remaining_limit: u64,
    /// The dead letters that the scan may still return. `None` allows all.
    only: Option<Fingerprints>,
}

impl Scan {
    pub(super) fn new(pass: Pass, filter: Filter, limit: u64, only: Option<Fingerprints>) -> Self {
        Scan { pass, filter, remaining_limit: limit, only }
    }

    /// Returns the summary of the next matching dead letter, or `None` when the scan is over.
    ///
    /// # Errors
    ///
    /// A connection error.
    pub async fn next(&mut self) -> Result<Option<DeadLetterInfo>> {
        Ok(self.next_letter().await?.map(|letter| letter.info))
    }

    /// Returns the next matching dead letter with its payload and headers, or `None` when the scan is over.
    ///
    /// # Errors
    ///
    /// A connection error.
    pub async fn next_letter(&mut self) -> Result<Option<Letter>> {
        while self.remaining_limit > 0 {
            match self.pass.next().await? {
                Some((_, letter))
                    if self.filter.matches(&letter)
                        && self.only.as_mut().is_none_or(|only| only.take(Fingerprint::of(&letter))) =>
                {
                    self.remaining_limit -= 1;
                    self.pass.progress.record_done(1);
                    return Ok(Some(letter));
                }
                Some(_) => {}
                None => return Ok(None),
            }
        }
        Ok(None)
    }

    /// Returns the number of unread dead letters. A scan can end early, because it is limited to ten minutes
    /// and to the number of messages that the broker can keep unacked for it.
    pub fn unseen(&self) -> u64 {
        self.pass.unseen()
    }

    /// Ends the scan. The broker requeues the dead letters asynchronously, so
    /// [`count`](super::DeadLetters::count) may briefly be too low.
    pub async fn end(self) {
        self.pass.close().await;
    }
}

impl std::fmt::Debug for Scan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scan").field("filter", &self.filter).finish_non_exhaustive()
    }
}
