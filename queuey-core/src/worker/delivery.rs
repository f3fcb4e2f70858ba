//! The delivery of a running job, where both the job's task and a shutdown can reach it: a handler that blocks its
//! thread can't be aborted, but its delivery can be handed back.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use tokio::{sync::Notify, time::Instant};
use uuid::Uuid;

use crate::{BoxFuture, backend::Delivery, cancellation::Cancellation, context::Run};

/// Holds a delivery while its job runs.
pub(crate) struct InFlight {
    pub(crate) job_id: Uuid,
    pub(crate) queue: usize,
    shutdown: Arc<Cancellation>,
    delivery: Mutex<Option<Box<dyn Delivery>>>,
    /// When its run began, where somebody wants to know.
    started_at: OnceLock<Instant>,
    has_ended: AtomicBool,
    /// Wakes those who wait for the end.
    end: Notify,
}

impl InFlight {
    pub(crate) fn new(job_id: Uuid, queue: usize, shutdown: Arc<Cancellation>) -> Self {
        let (delivery, started_at) = (Mutex::new(None), OnceLock::new());
        let (has_ended, end) = (AtomicBool::new(false), Notify::new());
        InFlight { job_id, queue, shutdown, delivery, started_at, has_ended, end }
    }

    pub(crate) fn hold(&self, delivery: Box<dyn Delivery>) {
        *self.lock() = Some(delivery);
    }

    /// Looks at it, if it is still there.
    pub(crate) fn inspect(&self, inspect: impl FnOnce(&dyn Delivery)) {
        if let Some(delivery) = &*self.lock() {
            inspect(&**delivery);
        }
    }

    /// Takes it for settling, or to hand it back. `None` where it was taken already, or where its job does not run yet.
    pub(crate) fn take(&self) -> Option<Box<dyn Delivery>> {
        self.lock().take()
    }

    /// The run begins; with the time, where somebody wants to know how long it takes.
    pub(crate) fn mark_started(&self, now: Option<Instant>) {
        if let Some(now) = now {
            let _ = self.started_at.set(now);
        }
    }

    /// How long it has run, where it has and somebody wants to know.
    pub(crate) fn run_time(&self) -> Option<Duration> {
        self.started_at.get().map(Instant::elapsed)
    }

    /// The same of a run that is not over yet.
    pub(crate) fn active_run_time(&self) -> Option<Duration> {
        self.run_time().filter(|_| !self.has_ended.load(SeqCst))
    }

    /// The run is over, however it came to its end.
    pub(crate) fn mark_ended(&self) {
        self.has_ended.store(true, SeqCst);
        self.end.notify_waiters();
    }

    fn lock(&self) -> MutexGuard<'_, Option<Box<dyn Delivery>>> {
        self.delivery.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Run for InFlight {
    fn stopped(&self) -> BoxFuture<'static, ()> {
        Box::pin(self.shutdown.cancelled())
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        match &*self.lock() {
            Some(delivery) => delivery.lost(),
            None => Box::pin(std::future::pending()),
        }
    }

    fn ended(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let end = self.end.notified();
            tokio::pin!(end);
            // Listens before it looks, so that an end in between is not missed.
            end.as_mut().enable();
            if !self.has_ended.load(SeqCst) {
                end.await;
            }
        })
    }
}
