//! The log messages after the last pack. Pure.
//!
//! A pack and the packs before it contain the whole log up to the pack's offset. Packs may overlap, so
//! workers write them without a leader.

use std::collections::VecDeque;

use uuid::Uuid;

use crate::fleet::cancel_log::record::{CancelMessage, MAX_RECORDS};

/// Messages in the order of the log, each with its offset.
#[derive(Default)]
pub(super) struct Unpacked {
    messages: VecDeque<CancelMessage>,
    weight: usize,
}

impl Unpacked {
    pub(super) fn push(&mut self, message: CancelMessage) {
        self.weight += weight(&message);
        self.messages.push_back(message);
    }

    /// Returns the approximate number of packs that the messages would fill.
    pub(super) fn full_packs(&self) -> usize {
        self.weight / MAX_RECORDS
    }

    /// Returns a pack of the oldest messages, or `None` if they are too few.
    pub(super) fn next_pack(&self) -> Option<CancelMessage> {
        let (mut records, mut total) = (Vec::new(), 0);
        let last = self.messages.iter().find(|message| {
            records.extend_from_slice(&message.records);
            total += weight(message);
            total >= MAX_RECORDS
        })?;
        Some(CancelMessage { records, ..*last })
    }

    /// Removes the messages up to and including `id`. Removes nothing if `id` is unknown.
    pub(super) fn remove_through(&mut self, id: Uuid) {
        let count = self.messages.iter().position(|message| message.id == id).map_or(0, |index| index + 1);
        self.weight -= self.messages.drain(..count).map(|message| weight(&message)).sum::<usize>();
    }
}

/// Counts the records. An empty message counts as one, because reading it takes time too.
fn weight(message: &CancelMessage) -> usize {
    message.records.len().max(1)
}
