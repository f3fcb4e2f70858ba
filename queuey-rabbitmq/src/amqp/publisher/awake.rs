//! Which publishes of a channel are worth a look: those that were woken. Hundreds are under way, and a confirm is about one.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    task::{Wake, Waker},
};

use futures_util::task::AtomicWaker;

/// The places of a window whose publishes were woken, in the order of that.
#[derive(Clone)]
pub(super) struct Awake(Arc<Shared>);

struct Shared {
    woken: Mutex<Vec<usize>>,
    /// The task that looks.
    task: Arc<AtomicWaker>,
}

/// Wakes the task for one place, which is listed once however often that happens.
pub(super) struct Alarm {
    bell: Arc<Bell>,
    pub(super) waker: Waker,
}

struct Bell {
    place: usize,
    is_listed: AtomicBool,
    shared: Arc<Shared>,
}

impl Awake {
    pub(super) fn new(task: &Arc<AtomicWaker>) -> Self {
        Awake(Arc::new(Shared { woken: Mutex::default(), task: task.clone() }))
    }

    /// The alarm of a place, for as many publishes as there are in it, one after the other.
    pub(super) fn alarm(&self, place: usize) -> Alarm {
        let bell = Arc::new(Bell { place, is_listed: AtomicBool::new(false), shared: self.0.clone() });
        Alarm { waker: bell.clone().into(), bell }
    }

    /// Moves the places that were woken into `into`, which is empty.
    pub(super) fn take(&self, into: &mut Vec<usize>) {
        std::mem::swap(&mut *self.0.woken.lock().unwrap_or_else(PoisonError::into_inner), into);
    }
}

impl Alarm {
    /// Lists the place, as if it was woken.
    pub(super) fn ring(&self) {
        self.bell.ring();
    }

    /// What wakes the place from now on lists it again. Called before the look, so that nothing is missed.
    pub(super) fn set(&self) {
        self.bell.is_listed.store(false, SeqCst);
    }
}

impl Bell {
    fn ring(&self) {
        if !self.is_listed.swap(true, SeqCst) {
            self.shared.woken.lock().unwrap_or_else(PoisonError::into_inner).push(self.place);
            self.shared.task.wake();
        }
    }
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.ring();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.ring();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_listed_once_until_it_is_looked_at() {
        let awake = Awake::new(&Arc::default());
        let (first, second) = (awake.alarm(0), awake.alarm(1));
        let mut woken = Vec::new();
        second.waker.wake_by_ref();
        first.waker.wake_by_ref();
        second.waker.wake_by_ref();
        awake.take(&mut woken);
        assert_eq!(woken, [1, 0]);
        woken.clear();
        first.waker.wake_by_ref();
        second.set();
        second.waker.wake_by_ref();
        awake.take(&mut woken);
        assert_eq!(woken, [1], "the first was not looked at since");
    }
}
