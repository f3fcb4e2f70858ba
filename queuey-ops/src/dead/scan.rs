//! Looking, and nothing else.

use futures_util::{Stream, stream};
use queuey_core::Result;

use super::pass::Pass;
use crate::{
    filter::Filter,
    letter::{DeadLetterInfo, Letter},
};

/// A look through dead letters. They stay where they are, and go back when it ends or is dropped.
pub struct Scan {
    pass: Pass,
    filter: Filter,
    remaining_limit: u64,
}

impl Scan {
    pub(super) fn new(pass: Pass, filter: Filter, limit: u64) -> Self {
        Scan { pass, filter, remaining_limit: limit }
    }

    /// The next one that is meant, without its payload.
    ///
    /// # Errors
    ///
    /// The state of the connection.
    pub async fn next(&mut self) -> Result<Option<DeadLetterInfo>> {
        Ok(self.next_letter().await?.map(|letter| letter.info))
    }

    /// The next one that is meant, with all that it came with.
    ///
    /// # Errors
    ///
    /// The state of the connection.
    pub async fn next_letter(&mut self) -> Result<Option<Letter>> {
        while self.remaining_limit > 0 {
            match self.pass.next().await? {
                Some((_, letter)) if self.filter.matches(&letter) => {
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

    /// How many were not looked at: one look is bounded, by ten minutes and by what the broker can keep for it.
    pub fn unseen(&self) -> u64 {
        self.pass.unseen()
    }

    /// Ends the look. The broker gives them back a moment later, so that [`count`](super::DeadLetters::count) may miss some.
    pub async fn end(self) {
        self.pass.close().await;
    }

    /// The same as a stream, which ends the look when it is through.
    pub fn into_stream(self) -> impl Stream<Item = Result<DeadLetterInfo>> + Send {
        stream::unfold(Some(self), async |scan| {
            let mut scan = scan?;
            match scan.next().await {
                Ok(Some(info)) => Some((Ok(info), Some(scan))),
                Ok(None) => {
                    scan.end().await;
                    None
                }
                Err(error) => Some((Err(error), None)),
            }
        })
    }
}

impl std::fmt::Debug for Scan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scan").field("filter", &self.filter).finish_non_exhaustive()
    }
}
