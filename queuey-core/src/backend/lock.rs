//! Locks that keep the runs of a schedule apart, and give a source to one worker.

use std::{collections::HashSet, fmt, sync::Arc};

use parking_lot::Mutex;
use queuey_syntax::auxiliary::Auxiliary;
use uuid::Uuid;

use crate::BoxFuture;

/// Returns the name of the broker's queue that is the lock `lock` of `queue`. It is at most as long as that of a hold queue.
pub fn lock_queue_name(queue: &str, lock: &str) -> String {
    let hash = Uuid::new_v5(&Uuid::nil(), lock.as_bytes()).simple().to_string();
    Auxiliary::RunLock(&hash[..10]).name(queue)
}

/// A lock from `Backend::try_lock`. Dropping it releases the lock.
pub struct Lock {
    _guard: Box<dyn Send>,
    pub(crate) lost: BoxFuture<'static, ()>,
}

impl Lock {
    /// Wraps a value whose drop releases the lock.
    pub fn new(guard: impl Send + 'static) -> Self {
        Lock { _guard: Box::new(guard), lost: Box::pin(std::future::pending()) }
    }

    /// Sets a future that resolves when others may take the lock, for example after a lost connection. Default: never.
    #[must_use]
    pub fn lost_at(self, lost: impl Future<Output = ()> + Send + 'static) -> Self {
        Lock { lost: Box::pin(lost), ..self }
    }
}

impl fmt::Debug for Lock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Lock")
    }
}

/// Locks within one process. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct LocalLocks(Arc<Mutex<HashSet<(String, String)>>>);

impl LocalLocks {
    /// Takes the lock `name` of a queue. Returns `None` if the lock is taken.
    pub fn try_lock(&self, queue: &str, name: &str) -> Option<Lock> {
        let key = (queue.to_owned(), name.to_owned());
        let is_free = self.0.lock().insert(key.clone());
        is_free.then(|| Lock::new(LocalGuard { locks: self.clone(), key }))
    }
}

struct LocalGuard {
    locks: LocalLocks,
    key: (String, String),
}

impl Drop for LocalGuard {
    fn drop(&mut self) {
        self.locks.0.lock().remove(&self.key);
    }
}
