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

/// Maximum number of deliveries that may be settling outside a queue's prefetch, as a multiple of the
/// prefetch.
const MAX_SETTLING_FACTOR: usize = 3;

/// One delivery on its way through the worker.
///
/// The consumer creates the execution, and the executor sets `handler` and `admission`. It then waits in the
/// backlog as `Execution<Pending>`. With a slot it becomes `Execution<Started>`, which the pipeline runs and
/// settles.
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
/// The delivery is kept here while the handler runs. A handler that blocks its thread can't be aborted, but a
/// shutdown can still take its delivery and requeue it. The handler's result is then ignored: only the task
/// that takes the delivery settles it.
pub(crate) struct InFlight {
    pub(crate) job_id: Uuid,
    pub(crate) queue: usize,
    shutdown: Arc<Cancellation>,
    delivery: Mutex<Option<Box<dyn Delivery>>>,
    /// Start time of the attempt. Set only if the worker has an observer or follows control messages.
    started_at: OnceLock<Instant>,
    has_ended: AtomicBool,
    /// Wakes the tasks that wait for the attempt to end.
    end: Notify,
}

impl InFlight {
    fn new(job_id: Uuid, queue: usize, shutdown: Arc<Cancellation>) -> Self {
        let (delivery, started_at) = (Mutex::new(None), OnceLock::new());
        let (has_ended, end) = (AtomicBool::new(false), Notify::new());
        InFlight { job_id, queue, shutdown, delivery, started_at, has_ended, end }
    }

    /// Stores the delivery for the duration of the attempt.
    pub(crate) fn hold(&self, delivery: Box<dyn Delivery>) {
        *self.lock() = Some(delivery);
    }

    /// Calls `inspect` with the delivery, if the delivery is stored here.
    pub(crate) fn inspect(&self, inspect: impl FnOnce(&dyn Delivery)) {
        if let Some(delivery) = &*self.lock() {
            inspect(&**delivery);
        }
    }

    /// Takes the delivery to settle it. Returns `None` if it was already taken, or if the attempt has yet to
    /// start.
    pub(crate) fn take(&self) -> Option<Box<dyn Delivery>> {
        self.lock().take()
    }

    /// Records the start time of the attempt. `now` is `None` if attempts are untimed.
    pub(crate) fn mark_started(&self, now: Option<Instant>) {
        if let Some(now) = now {
            let _ = self.started_at.set(now);
        }
    }

    /// Returns the time since the attempt started, or `None` if no start time was recorded.
    pub(crate) fn run_time(&self) -> Option<Duration> {
        self.started_at.get().map(Instant::elapsed)
    }

    /// Returns [`run_time`](Self::run_time) while the attempt runs, and `None` after it has ended.
    pub(crate) fn active_run_time(&self) -> Option<Duration> {
        self.run_time().filter(|_| !self.has_ended.load(SeqCst))
    }

    /// Records that the attempt has ended or was aborted, and wakes the tasks that wait for that.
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
            // Register before checking the flag, so that a notification in between is not missed.
            end.as_mut().enable();
            if !self.has_ended.load(SeqCst) {
                end.await;
            }
        })
    }
}

/// Limit on the unsettled deliveries of one queue. It enforces the prefetch even if the backend doesn't.
pub(crate) struct Prefetch {
    pub(crate) limit: usize,
    /// Number of permits that count against `limit`.
    in_flight: AtomicUsize,
    /// Number of settling deliveries that no longer count against `limit`.
    settling: AtomicUsize,
    waker: AtomicWaker,
}

/// Permit for one unsettled delivery of a queue; released on drop.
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

    /// Returns `Ready` if the queue is below its limit.
    pub(crate) fn poll_free(&self, cx: &Context<'_>) -> Poll<()> {
        let full = || self.in_flight.load(SeqCst) >= self.limit;
        if full() {
            self.waker.register(cx.waker());
            // A permit may have been released before the waker was registered.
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
    /// Stops counting this delivery against the prefetch, so that a slow settlement doesn't block new
    /// deliveries. Does nothing if the queue has reached the limit set by [`MAX_SETTLING_FACTOR`].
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
