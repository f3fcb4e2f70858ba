//! A reference that identifies a backend without keeping it alive.

use std::sync::{Arc, Weak};

use crate::Backend;

/// A weak reference to a backend. It keeps the backend's address reserved, so two references are equal exactly if they
/// have the same backend.
#[derive(Clone)]
pub(crate) struct WeakBackend(Weak<dyn Backend>);

impl WeakBackend {
    pub(crate) fn of(backend: &Arc<impl Backend + ?Sized>) -> Self {
        WeakBackend(Arc::downgrade(&backend.clone().upcast()))
    }

    /// Returns the backend, or `None` if it was dropped.
    pub(crate) fn upgrade(&self) -> Option<Arc<dyn Backend>> {
        self.0.upgrade()
    }
}

impl PartialEq for WeakBackend {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }
}
