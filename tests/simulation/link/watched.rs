//! A value that tasks can wait for. Unlike tokio's `watch`, it wakes them in a fixed order.

use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

#[derive(Clone, Default)]
pub(crate) struct Watched<T>(Arc<(Mutex<T>, Notify)>);

impl<T: Clone> Watched<T> {
    pub(crate) fn new(value: T) -> Self {
        Watched(Arc::new((Mutex::new(value), Notify::new())))
    }

    pub(crate) fn get(&self) -> T {
        self.0.0.lock().unwrap().clone()
    }

    pub(crate) fn set(&self, value: T) {
        *self.0.0.lock().unwrap() = value;
        self.0.1.notify_waiters();
    }

    pub(crate) async fn wait_for(&self, condition: impl Fn(&T) -> bool) -> T {
        loop {
            let (changed, value) = (self.0.1.notified(), self.get());
            if condition(&value) {
                return value;
            }
            changed.await;
        }
    }
}
