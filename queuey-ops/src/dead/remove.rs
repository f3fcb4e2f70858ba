//! Deletes the dead letters that match a filter.

use queuey_core::Result;

use super::{
    SweepReport,
    source::SourceQueue,
    sweep::{LetterProcessor, Selection, sweep},
};
use crate::{filter::Filter, letter::Letter};

struct Remover<F> {
    save: F,
    filter: Filter,
    removed: u64,
}

impl<F: FnMut(&[Letter]) -> Result<()> + Send> LetterProcessor for Remover<F> {
    fn select(&mut self, letter: &Letter) -> Selection {
        if self.filter.matches(letter) { Selection::Take } else { Selection::Keep }
    }

    async fn process(&mut self, letters: &[Letter]) -> Result<Vec<bool>> {
        (self.save)(letters)?;
        self.removed += letters.len() as u64;
        Ok(vec![true; letters.len()])
    }
}

/// Deletes the matching dead letters, each batch after `save` has accepted it.
pub(super) async fn remove(
    source: &SourceQueue,
    filter: Filter,
    save: impl FnMut(&[Letter]) -> Result<()> + Send,
) -> Result<SweepReport> {
    let mut remover = Remover { save, filter, removed: 0 };
    let unseen = sweep(source, &mut remover).await?;
    Ok(SweepReport { done: remover.removed, unseen })
}
