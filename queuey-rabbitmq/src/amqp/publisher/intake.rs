//! What was asked for and the writer has not taken in: never more than there are callers that wait.

use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use futures_util::task::AtomicWaker;

use super::{request::Request, schedule::Row};

/// Where callers put their requests, and the writer gets them.
#[derive(Default)]
pub(super) struct Intake {
    /// `None` once there is no writer any more.
    rows: Mutex<Option<Vec<Row<Request>>>>,
    /// Nobody can ask any more.
    is_closed: AtomicBool,
    /// The writer's task.
    pub(super) task: Arc<AtomicWaker>,
}

impl Intake {
    pub(super) fn new() -> Self {
        Intake { rows: Mutex::new(Some(Vec::new())), ..Self::default() }
    }

    /// Without a writer the request is answered by being dropped.
    pub(super) fn put(&self, row: Row<Request>) {
        if let Some(rows) = &mut *self.lock() {
            rows.push(row);
            self.task.wake();
        }
    }

    /// Moves what is there into `into`, which is empty.
    pub(super) fn take(&self, into: &mut Vec<Row<Request>>) {
        if let Some(rows) = &mut *self.lock() {
            std::mem::swap(rows, into);
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(SeqCst)
    }

    /// There is no writer any more.
    pub(super) fn end(&self) {
        let rows = self.lock().take();
        drop(rows);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Vec<Row<Request>>>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The callers' end: the writer stops once the last clone of it is gone, and all is written.
pub(super) struct Door(pub(super) Arc<Intake>);

impl Drop for Door {
    fn drop(&mut self) {
        self.0.is_closed.store(true, SeqCst);
        self.0.task.wake();
    }
}
