//! A delivery on its way to a runner, and its place while the job runs.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use futures_util::future::OptionFuture;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::{
    sync::{Notify, oneshot},
    time::Instant,
};

use crate::{
    BoxFuture, Cancelled, Delivery, clock,
    handler::{
        context::{CancelSignals, CancelSource, OutputAccess, RunOutput, ThreadGuard},
        effect_calls::EffectCalls,
    },
    observe::Subject,
    permits::guard::CallGuard,
    signal::Signal,
    worker::{
        answer_times::Question,
        backlog::redelivery::Admission,
        cancel::state::Cancellations,
        handlers::batch::BatchPermit,
        lease::Lease,
        prefetch::PrefetchPermit,
        threads::{AttemptThreads, OverdueThreads},
    },
};

/// A delivery with the decisions that the starter made on it.
pub(crate) struct Execution {
    pub(crate) delivery: Box<dyn Delivery>,
    /// Index of the queue in `Settings::queues`.
    pub(crate) queue: usize,
    /// Index of the handler in the registry. `None` if this worker has no handler for the job.
    pub(crate) handler: Option<usize>,
    pub(crate) admission: Admission,
    /// `None` unless the job is a question that the starter has decided on.
    pub(crate) question: Option<Box<Question>>,
    /// The worker's lease on the job's shard. `None` unless the job comes from a shard.
    pub(crate) shard_lease: Option<Arc<Lease>>,
    /// `None` unless the job has a permit of a shared rate.
    pub(crate) call_guard: Option<Arc<CallGuard>>,
    /// `None` unless the job's queue has waited for a store's reply.
    pub(crate) screening: Option<Box<Screening>>,
    /// True if the job has no place in its key, and passes the layers only to be held.
    pub(crate) lacks_permit: bool,
}

/// A store's reply on a job that is about to use a rate.
pub(crate) enum Screened {
    Clear,
    Cancelled,
    Placed,
    NoPlace,
}

/// The question to a store whether a job may use a rate.
pub(crate) struct Screening {
    pub(crate) reply: oneshot::Receiver<Screened>,
    /// Held from the reply on.
    pub(crate) lease: Arc<Lease>,
}

impl Execution {
    /// Returns a lease that the job needs and the worker lacks, if any. Requests the renewal of each lease
    /// that ends soon.
    #[inline]
    pub(crate) fn missing_lease<'a>(&'a self, known: Option<&'a Cancellations>) -> Option<&'a Arc<Lease>> {
        let leases = [known.map(|known| &known.lease), self.shard_lease.as_ref()];
        let [cancel_log, shard] = leases.map(|lease| lease.filter(|lease| !lease.is_held()));
        cancel_log.or(shard)
    }
}

/// An execution in the backlog. The permit is last, so that a dropped delivery is requeued before the
/// consumer may receive the next one.
pub(crate) struct Pending {
    pub(crate) job: Execution,
    pub(crate) permit: PrefetchPermit,
}

/// Channel that closes once the worker has republished the suspects whose count a crash would raise. For
/// a redelivered job of a batch handler, the channel closes once the handler's previous call is settled.
pub(crate) type IsolationBarrier = oneshot::Receiver<()>;

/// Current attempt of a runner, shared between its task, the `JobContext` and the executor.
///
/// The delivery is kept here while the handler runs. A handler that blocks its thread can't be aborted, but a
/// shutdown can still take its delivery and requeue it. The handler's result is then ignored: only the task
/// that takes the delivery settles it.
pub(crate) struct InFlight {
    shutdown: Arc<Signal>,
    cancellations: Option<Arc<Cancellations>>,
    overdue_threads: Arc<OverdueThreads>,
    attempt: Mutex<Option<RunningAttempt>>,
    batch_permit: Mutex<Option<BatchPermit>>,
    /// Number of the runner's attempts that have ended. A context that outlives its job has a lower number.
    ended: AtomicU64,
    /// Wakes the tasks that wait for the attempt to end.
    end: Notify,
    /// Tells the executor that the job needs its slot no longer.
    free_slot: Box<dyn Fn() + Send + Sync>,
}

/// Delivery of a job whose handler runs.
pub(crate) struct RunningAttempt {
    pub(crate) delivery: Box<dyn Delivery>,
    /// `None` unless the worker has an observer or follows control messages.
    pub(crate) started_at: Option<Instant>,
    /// `None` unless the handler has set an answer or changed the next job.
    pub(crate) output: Option<Box<RunOutput>>,
    /// `None` unless the handler has started a thread that the attempt has yet to wait for.
    pub(crate) threads: Option<Box<AttemptThreads>>,
    pub(crate) effect_calls: EffectCalls,
}

impl InFlight {
    pub(crate) fn new(
        shutdown: Arc<Signal>,
        cancellations: Option<Arc<Cancellations>>,
        overdue_threads: Arc<OverdueThreads>,
        free_slot: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        InFlight {
            shutdown,
            cancellations,
            overdue_threads,
            attempt: Mutex::new(None),
            batch_permit: Mutex::new(None),
            ended: AtomicU64::new(0),
            end: Notify::new(),
            free_slot: Box::new(free_slot),
        }
    }

    /// Locks the running attempt. It is `None` between attempts, and after a shutdown has taken it.
    pub(crate) fn attempt(&self) -> MutexGuard<'_, Option<RunningAttempt>> {
        self.attempt.lock()
    }

    /// Locks the permit for a call of a batch handler. It is `None` unless a job of a batch is starting.
    pub(crate) fn batch_permit(&self) -> MutexGuard<'_, Option<BatchPermit>> {
        self.batch_permit.lock()
    }

    /// Returns the cancellation signals for the attempt that starts next.
    pub(crate) fn signals(self: &Arc<Self>) -> CancelSignals {
        CancelSignals::new(self.clone(), self.ended.load(SeqCst))
    }

    /// Returns the wait for the threads of the running attempt, or `None` if none is running.
    pub(crate) fn take_threads(&self) -> Option<BoxFuture<'static, ()>> {
        self.join_threads(self.ended.load(SeqCst))
    }

    /// Locks the attempt of the run with this number. Returns `None` if the run has ended.
    fn attempt_of(&self, run: u64) -> Option<MappedMutexGuard<'_, RunningAttempt>> {
        let attempt = self.attempt();
        if self.ended.load(SeqCst) != run {
            return None;
        }
        MutexGuard::try_map(attempt, Option::as_mut).ok()
    }

    /// Waits until the job of the run with this number is cancelled. Returns `None` without a cancel log.
    async fn cancel_requested(&self, run: u64) -> Option<()> {
        let known = self.cancellations.as_ref()?;
        let is_cancelled = |attempt: &RunningAttempt| {
            self.ended.load(SeqCst) == run && known.contains(attempt.delivery.envelope())
        };
        loop {
            let extended = known.extended();
            if self.attempt().as_ref().is_some_and(is_cancelled) {
                return Some(());
            }
            extended.await;
        }
    }

    /// Records that the attempt has ended or was aborted, and wakes the tasks that wait for that.
    pub(crate) fn mark_ended(&self) {
        self.ended.fetch_add(1, SeqCst);
        self.end.notify_waiters();
    }
}

impl CancelSource for InFlight {
    fn access_output(&self, run: u64, access: &mut OutputAccess<'_>) {
        if let Some(attempt) = self.attempt_of(run).as_deref_mut() {
            access(attempt.delivery.envelope(), &mut attempt.output);
        }
    }

    fn access_effect_calls(&self, run: u64, access: &mut dyn FnMut(&mut EffectCalls)) {
        if let Some(mut attempt) = self.attempt_of(run) {
            access(&mut attempt.effect_calls);
        }
    }

    fn free_slot(&self, run: u64) {
        if self.ended.load(SeqCst) == run {
            (self.free_slot)();
        }
    }

    fn add_thread(&self, run: u64, job: Subject<'static>) -> Option<ThreadGuard> {
        let mut attempt = self.attempt_of(run)?;
        let threads = attempt.threads.get_or_insert_with(|| Box::new(AttemptThreads::new(job)));
        Some(threads.add())
    }

    fn join_threads(&self, run: u64) -> Option<BoxFuture<'static, ()>> {
        let mut attempt = self.attempt_of(run)?;
        let threads = *attempt.threads.take_if(|threads| threads.are_running())?;
        self.overdue_threads.add(threads.clone());
        Some(Box::pin(threads.join(attempt.delivery.lost())))
    }

    fn cancelled(&self, run: u64) -> BoxFuture<'_, Cancelled> {
        let lost = OptionFuture::from(self.attempt().as_ref().map(|attempt| attempt.delivery.lost()));
        let ended = async move {
            // Create the future before the check, so that it gets a notification in between.
            let end = self.end.notified();
            if self.ended.load(SeqCst) == run {
                end.await;
            }
        };
        Box::pin(async move {
            // The end comes first, because `lost` may belong to a later job after the end.
            tokio::select! {
                biased;
                () = ended => Cancelled::Ended,
                Some(()) = self.cancel_requested(run) => Cancelled::Requested,
                () = self.shutdown.cancelled() => Cancelled::Shutdown,
                Some(()) = lost => Cancelled::Lost,
            }
        })
    }
}

/// Returns the time that a job has waited since its delay ended, or since its first attempt was due. The delays of a
/// whole type's breaker count as a wait.
///
/// Returns `None` if that time is unknown, and for a redelivery, whose wait includes time in another worker.
pub(crate) fn start_latency(delivery: &dyn Delivery) -> Option<Duration> {
    let envelope = delivery.envelope();
    if delivery.redelivered() || envelope.redeliveries > 0 {
        return None;
    }
    if let Some(wait) = envelope.breaker_wait().filter(|wait| !wait.is_of_key) {
        return Some(Duration::from_millis(clock::now_ms().saturating_sub(wait.since_ms)));
    }
    let is_first = envelope.attempt == 1 && envelope.deferrals == 0;
    delivery.overdue().or_else(|| is_first.then(|| envelope.age_awake()))
}
