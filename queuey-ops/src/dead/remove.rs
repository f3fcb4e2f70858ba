//! Deletes the dead letters that match a filter.

use queuey_core::Result;

use super::{
    SweepReport,
    source::SourceQueue,
    sweep::{LetterProcessor, Selection, sweep},
};
use crate::{filter::Filter, letter::Letter};

struct Remover {
    filter: Filter,
    removed: u64,
}

impl LetterProcessor for Remover {
    fn select(&mut self, letter: &Letter) -> Selection {
        if self.filter.matches(letter) { Selection::Take } else { Selection::Keep }
    }

    async fn process(&mut self, letters: &[Letter]) -> Result<Vec<bool>> {
        self.removed += letters.len() as u64;
        Ok(vec![true; letters.len()])
    }
}

pub(super) async fn remove(source: &SourceQueue, filter: Filter) -> Result<SweepReport> {
    let mut remover = Remover { filter, removed: 0 };
    let unseen = sweep(source, &mut remover).await?;
    Ok(SweepReport { done: remover.removed, unseen })
}
