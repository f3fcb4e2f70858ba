//! Dispatch of events to a list of observers.

use std::{
    fmt,
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use tokio::time::Instant;
use tracing::error;

use super::{Observation, Observer, Scope};

/// A list of observers, called in the order they were added. An empty list costs one check per event.
#[derive(Clone, Default)]
#[doc(hidden)]
pub struct Observers(Option<Arc<[GuardedObserver]>>);

/// An observer with a flag that limits logging to its first panic.
#[derive(Clone)]
struct GuardedObserver {
    observer: Arc<dyn Observer>,
    has_panicked: Arc<AtomicBool>,
}

impl GuardedObserver {
    /// Calls the observer. Returns `None` if it panics.
    #[inline]
    fn call<T>(&self, call: impl FnOnce(&dyn Observer) -> T) -> Option<T> {
        let result = std::panic::catch_unwind(AssertUnwindSafe(|| call(&*self.observer)));
        if result.is_err() && !self.has_panicked.swap(true, Relaxed) {
            error!("an observer panicked and missed an event; its further panics are not logged");
        }
        result.ok()
    }
}

impl Observers {
    /// Returns a copy of the list with `observer` appended.
    #[must_use]
    pub fn with(&self, observer: impl Observer) -> Self {
        let added = GuardedObserver { observer: Arc::new(observer), has_panicked: Arc::default() };
        Observers(Some(self.all().iter().cloned().chain([added]).collect()))
    }

    /// Returns a copy of the list with `others` appended.
    pub(crate) fn concat(&self, others: &Self) -> Self {
        let all: Arc<[GuardedObserver]> = self.all().iter().chain(others.all()).cloned().collect();
        Observers((!all.is_empty()).then_some(all))
    }

    /// Returns true if there are no observers.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Passes an event to every observer, catching panics.
    pub fn tell(&self, observation: &Observation<'_>) {
        for guarded in self.all() {
            guarded.call(|observer| observer.observe(observation));
        }
    }

    /// Returns the list for `scope`: each observer is replaced by its scoped observer, if it has one.
    #[must_use]
    pub(crate) fn within(&self, scope: Scope<'_>) -> Self {
        let narrowed = self.all().iter().map(|guarded| {
            match guarded.call(|observer| observer.within(scope)).flatten() {
                Some(observer) => GuardedObserver { observer, has_panicked: guarded.has_panicked.clone() },
                None => guarded.clone(),
            }
        });
        Observers(self.0.is_some().then(|| narrowed.collect()))
    }

    /// Returns the current time. Without observers, skips reading the clock and returns `None`.
    pub(crate) fn now(&self) -> Option<Instant> {
        self.0.as_ref().map(|_| Instant::now())
    }

    fn all(&self) -> &[GuardedObserver] {
        self.0.as_deref().unwrap_or_default()
    }
}

impl fmt::Debug for Observers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} observers", self.all().len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Unscoped(Arc<AtomicBool>);

    impl Observer for Unscoped {
        fn observe(&self, _: &Observation<'_>) {
            self.0.store(true, Relaxed);
        }

        fn within(&self, _: Scope<'_>) -> Option<Arc<dyn Observer>> {
            panic!("no scope")
        }
    }

    #[test]
    fn an_observer_that_panics_for_a_scope_gets_its_events() {
        let has_heard = Arc::new(AtomicBool::new(false));
        let scoped = Observers::default().with(Unscoped(has_heard.clone())).within(Scope::Queue("q"));
        scoped.tell(&Observation::CancelLog { is_readable: true });
        assert!(has_heard.load(Relaxed));
    }
}
