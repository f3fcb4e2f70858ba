//! Deleting some of them.

use queuey_core::Result;

use super::{
    SweepReport,
    source::SourceQueue,
    sweep::{Sweep, Verdict, sweep},
};
use crate::{filter::Filter, letter::Letter};

struct Removing {
    filter: Filter,
    removed: u64,
}

impl Sweep for Removing {
    fn judge(&mut self, letter: &Letter) -> Verdict {
        if self.filter.matches(letter) { Verdict::Take } else { Verdict::Keep }
    }

    async fn deal(&mut self, letters: &[Letter]) -> Result<Vec<bool>> {
        self.removed += letters.len() as u64;
        Ok(vec![true; letters.len()])
    }
}

pub(super) async fn remove(source: &SourceQueue, filter: Filter) -> Result<SweepReport> {
    let mut removing = Removing { filter, removed: 0 };
    let unseen = sweep(source, &mut removing).await?;
    Ok(SweepReport { done: removing.removed, unseen })
}
