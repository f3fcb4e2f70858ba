//! Remembers the queues whose delay levels the user may not use.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use crate::{amqp::connection::Live, topology::warn_of_missing_levels};

/// Queues whose delay levels the broker refused, each with the connection of the refusal. The levels are tried again on
/// the next connection.
#[derive(Default)]
pub(super) struct ForbiddenLevels(Mutex<HashMap<String, Weak<Live>>>);

impl ForbiddenLevels {
    /// Returns `true` if the levels of the queue were refused on the current connection.
    pub(super) fn has(&self, queue: &str) -> bool {
        let lives = |live: &Weak<Live>| live.upgrade().is_some_and(|live| !live.lost.is_cancelled());
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(queue).is_some_and(lives)
    }

    /// Remembers a refusal, and logs a warning if it is the first one of the queue.
    pub(super) fn note(&self, queue: &str, live: Option<&Arc<Live>>) {
        let live = live.map(Arc::downgrade).unwrap_or_default();
        let before = self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(queue.to_owned(), live);
        if before.is_none() {
            warn_of_missing_levels(queue);
        }
    }
}
