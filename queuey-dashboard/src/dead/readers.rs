//! Serializes the readers of a dead-letter queue, because the broker allows one at a time.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use queuey_ops::DeadLetters;

use crate::{
    broker::{Broker, in_time},
    failure::Result,
};

/// The lock of each queue that has a reader.
#[derive(Default)]
pub(crate) struct Readers(Mutex<HashMap<String, Weak<tokio::sync::Mutex<()>>>>);

/// The dead letters of a queue, and their lock.
pub(super) struct Reader {
    pub(super) letters: DeadLetters,
    lock: Arc<tokio::sync::Mutex<()>>,
}

impl Readers {
    pub(super) async fn open(&self, broker: &Broker, queue: &str) -> Result<Reader> {
        broker.ensure_connected().await?;
        let letters = in_time(DeadLetters::of(broker.backend.clone(), queue)).await?;
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(queue).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(queue.to_owned(), Arc::downgrade(&lock));
        Ok(Reader { letters, lock })
    }
}

impl Reader {
    /// Runs `work` after the earlier readers have finished.
    pub(super) async fn exclusively(&self, work: impl Future<Output = ()>) {
        let _guard = self.lock.lock().await;
        work.await;
        // The next reader would miss the dead letters that the broker has yet to requeue.
        let _ = in_time(self.letters.settled_count()).await;
    }

    /// Returns `true` if the queue has another reader.
    pub(super) fn is_contended(&self) -> bool {
        Arc::strong_count(&self.lock) > 1
    }
}
