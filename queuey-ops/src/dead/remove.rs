//! Deletes the dead letters that match a filter.

use queuey_core::Result;

use super::{
    SweepReport,
    source::SourceQueue,
    sweep::{History, LetterProcessor, Missed, Selection, sweep},
};
use crate::{Filter, Letter};

struct Remover<F> {
    save: F,
    filter: Filter,
    removed: u64,
    limit: u64,
    /// Number of dead letters that are removed or in the current batch.
    selected: u64,
}

impl<F: FnMut(&[Letter]) -> Result<()> + Send> LetterProcessor for Remover<F> {
    fn on_pass_start(&mut self) {
        self.selected = self.removed;
    }

    fn select(&mut self, letter: &Letter) -> Selection {
        if self.selected == self.limit {
            Selection::Stop
        } else if self.filter.matches(letter) {
            self.selected += 1;
            Selection::Take
        } else {
            Selection::Keep
        }
    }

    async fn process(&mut self, letters: &[Letter]) -> Result<Vec<bool>> {
        (self.save)(letters)?;
        self.removed += letters.len() as u64;
        Ok(vec![true; letters.len()])
    }
}

/// Deletes at most `limit` matching dead letters, each batch after `save` has accepted it.
pub(super) async fn remove(
    source: &SourceQueue,
    filter: Filter,
    limit: u64,
    save: impl FnMut(&[Letter]) -> Result<()> + Send,
) -> Result<SweepReport> {
    let mut remover = Remover { save, filter, removed: 0, limit, selected: 0 };
    let Missed { unseen, gone } = sweep(source, &mut remover, &mut History::default()).await?;
    Ok(SweepReport { done: remover.removed, unseen, gone })
}
