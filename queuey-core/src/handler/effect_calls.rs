//! The calls with which one run has asked for the mark of its job's effect. Pure.

use std::sync::Arc;

/// The place of a mark. A job has one mark in each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkPlace {
    /// A number that only the handles of one pool have.
    pub pool: usize,
    /// The scope of the store.
    pub scope: Arc<str>,
}

/// The calls of a run so far.
#[derive(Debug, Default)]
pub struct EffectCalls {
    places: Vec<MarkPlace>,
    has_mistake: bool,
}

impl EffectCalls {
    /// Records a call. Returns `false` if it has found the mark that an earlier call of the run asked for, so that it guards a
    /// second effect. The repetition of a transaction that was rolled back finds no mark.
    #[must_use]
    pub fn record(&mut self, place: MarkPlace, has_found_mark: bool) -> bool {
        if !self.places.contains(&place) {
            self.places.push(place);
            return true;
        }
        self.has_mistake |= has_found_mark;
        !has_found_mark
    }

    /// Returns `true` if the run has made no call.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Returns `true` if a call was refused.
    pub fn has_mistake(&self) -> bool {
        self.has_mistake
    }
}
