//! The struct that carries a delivery from receipt to settlement, and the parts that it holds on the way.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    task::{Context, Poll},
    time::Duration,
};

use futures_util::task::AtomicWaker;
use tokio::{sync::Notify, time::Instant};
use uuid::Uuid;

use crate::{
    BoxFuture,
    backend::Delivery,
    cancellation::Cancellation,
    context::CancelSource,
    worker::{backlog::redelivery::Admission, settings::ConsumedQueue, slot_guard::SlotGuard},
};

/// How many times its prefetch of a queue may be being settled, beside what waits and runs.
const MAX_SETTLING_FACTOR: usize = 3;

/// One delivery on its way through the worker.
///
/// The consumer creates the execution, and the executor sets `handler` and `admission`. It then waits in the backlog as
/// `Execution<Pending>`. With a slot it becomes `Execution<Started>`, which the pipeline runs and settles.
pub(crate) struct Execution<S = Pending> {
    pub(crate) delivery: Box<dyn Delivery>,
    /// Index of the queue in `Settings::queues`.
    pub(crate) queue: usize,
    /// Index of the handler in the registry. `None` if this worker has no handler for the job.
    pub(crate) handler: Option<usize>,
    pub(crate) admission: Admission,
    pub(crate) stage: S,
    /// Last field, so that a dropped delivery is requeued before the consumer may receive the next one.
    pub(crate) permit: PrefetchPermit,
}

/// Stage of an execution that waits for a slot.
pub(crate) struct Pending;

/// Stage of an execution that has a slot.
pub(crate) struct Started {
    pub(crate) in_flight: Arc<InFlight>,
    /// Slot of the job, released before the settlement begins.
    pub(crate) slot: SlotGuard,
}

impl Execution {
    pub(crate) fn new(delivery: Box<dyn Delivery>, queue: usize, permit: PrefetchPermit) -> Self {
        Execution { delivery, queue, handler: None, admission: Admission::Run, stage: Pending, permit }
    }

    /// Gives the execution its slot.
    pub(crate) fn start(self, slot: SlotGuard, shutdown: Arc<Cancellation>) -> Execution<Started> {
        let Execution { delivery, queue, handler, admission, stage: Pending, permit } = self;
        let in_flight = Arc::new(InFlight::new(delivery.envelope().job_id, queue, shutdown));
        Execution { delivery, queue, handler, admission, stage: Started { in_flight, slot }, permit }
    }
}

/// State of a running job, shared between its task, its `JobContext` and the executor.
///
/// The delivery is kept here while the handler runs. A handler that blocks its thread can't be aborted, but a shutdown
/// can still take its delivery and requeue it.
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
    fn new(job_id: Uuid, queue: usize, shutdown: Arc<Cancellation>) -> Self {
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

impl CancelSource for InFlight {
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

/// How many deliveries of a queue wait and run, and how many are being settled. A backend bounds that too; this holds for
/// those that don't.
pub(crate) struct Prefetch {
    pub(crate) limit: usize,
    in_flight: AtomicUsize,
    settling: AtomicUsize,
    waker: AtomicWaker,
}

/// A place in a queue's prefetch; given back when it is dropped.
pub(crate) struct PrefetchPermit {
    prefetch: Arc<Prefetch>,
    is_settling: bool,
}

impl Prefetch {
    pub(crate) fn new(queue: &ConsumedQueue) -> Arc<Self> {
        Arc::new(Prefetch {
            limit: queue.config.prefetch.into(),
            in_flight: AtomicUsize::new(0),
            settling: AtomicUsize::new(0),
            waker: AtomicWaker::new(),
        })
    }

    pub(crate) fn poll_free(&self, cx: &Context<'_>) -> Poll<()> {
        let full = || self.in_flight.load(SeqCst) >= self.limit;
        if full() {
            self.waker.register(cx.waker());
            // A ticket may have been given back in between.
            if full() {
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }

    /// Counts one more delivery, even if the limit is reached.
    pub(crate) fn acquire(self: &Arc<Self>) -> PrefetchPermit {
        self.in_flight.fetch_add(1, SeqCst);
        PrefetchPermit { prefetch: self.clone(), is_settling: false }
    }

    fn release(&self) {
        if self.in_flight.fetch_sub(1, SeqCst) == self.limit {
            self.waker.wake();
        }
    }
}

impl PrefetchPermit {
    /// The delivery is being settled. It leaves its place to another, as far as there is room for that: what can't be settled
    /// now must not keep the others from coming in.
    pub(crate) fn begin_settling(&mut self) {
        if self.prefetch.settling.fetch_add(1, SeqCst) < self.prefetch.limit * MAX_SETTLING_FACTOR {
            self.is_settling = true;
            self.prefetch.release();
        } else {
            self.prefetch.settling.fetch_sub(1, SeqCst);
        }
    }
}

impl Drop for PrefetchPermit {
    fn drop(&mut self) {
        if self.is_settling {
            self.prefetch.settling.fetch_sub(1, SeqCst);
        } else {
            self.prefetch.release();
        }
    }
}
