//! Channels that miss the change of a queue's leader, and from then on lose their publishes and acks.

use std::{
    cell::Cell,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

thread_local! {
    /// Name of the queue whose companions are changing their leaders now.
    static CHANGING: Cell<Option<&'static str>> = Cell::default();
}

/// The broker's side of a channel to a companion of a queue.
pub(super) struct Channel {
    queue: String,
    is_stuck: AtomicBool,
}

impl Channel {
    pub(super) fn new(queue: &str) -> Self {
        Channel { queue: queue.to_owned(), is_stuck: AtomicBool::new(false) }
    }

    /// Returns `true` if a write of this channel is lost. The first such write is during a change of leader.
    pub(super) fn loses_write(&self) -> bool {
        self.is_stuck.fetch_or(is_changing(&self.queue), Relaxed) || is_changing(&self.queue)
    }
}

pub(super) fn is_changing(queue: &str) -> bool {
    CHANGING.get() == Some(queue)
}

/// Lets the companions of a queue change their leaders, from the first poll until `ms` later.
pub(crate) async fn change_leaders(queue: &'static str, ms: u64) {
    CHANGING.set(Some(queue));
    crate::driver::wait(ms).await;
    CHANGING.set(None);
}
