//! The state that a worker and its tracker share for one delivery of a tracked job.

use std::{
    any::Any,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;
use serde_json::value::RawValue;
use tokio::{sync::mpsc, time::Instant};

use crate::{
    Check, Envelope, JobError, clock,
    control::{Problem, ProblemKind},
    envelope::key_limit::KeyLimit,
    signal::Signal,
    status::JobState,
};

/// Time for which health reports a problem for which no settlement waits.
const PROBLEM_LIFETIME: Duration = Duration::from_secs(15);

/// An answer, or the description of a value that JSON would change.
pub(crate) type Answer = Result<Box<RawValue>, String>;

/// Function that returns the limit of a payload, or `None` if its job type has no limit.
pub(crate) type ReadKeyLimit = fn(&RawValue) -> Option<KeyLimit>;

/// The facts of a handler's job type that a tracker needs.
#[derive(Clone, Copy)]
pub(crate) struct HandledType {
    pub(crate) name: &'static str,
    pub(crate) aliases: &'static [&'static str],
    pub(crate) read_key_limit: ReadKeyLimit,
    pub(crate) expires_after: Option<Duration>,
    pub(crate) takes_signals: bool,
}

/// State that lasts from the start of a tracked job to its settlement.
pub struct Tracking {
    run: OnceLock<Arc<dyn Any + Send + Sync>>,
    pub(crate) answer: Mutex<Option<Answer>>,
    pub(crate) is_superseded: AtomicBool,
    pub(crate) lacks_permit: AtomicBool,
    pub(crate) may_have_run: AtomicBool,
    pub(crate) has_earlier_run: AtomicBool,
    is_stored: AtomicBool,
    pub(crate) key_pause: OnceLock<(Duration, String)>,
    /// The way to end a handler with signals. It is set when that handler starts, and closes with its end.
    pub(crate) endings: OnceLock<mpsc::UnboundedSender<JobError>>,
    displaced: OnceLock<Arc<Signal>>,
    at_end: OnceLock<fn(&Tracking)>,
    ended_as: OnceLock<JobState>,
    exclusion: OnceLock<Duration>,
    health: Arc<TrackerHealth>,
    /// `None` if the job has no handler.
    job_type: Option<HandledType>,
    has_rate: bool,
    is_redelivery: bool,
}

impl Tracking {
    pub(crate) fn new(
        health: &Arc<TrackerHealth>,
        job_type: Option<HandledType>,
        has_rate: bool,
        is_redelivery: bool,
    ) -> Arc<Self> {
        Arc::new(Tracking {
            run: OnceLock::new(),
            answer: Mutex::default(),
            is_superseded: AtomicBool::new(false),
            lacks_permit: AtomicBool::new(false),
            may_have_run: AtomicBool::new(false),
            has_earlier_run: AtomicBool::new(false),
            is_stored: AtomicBool::new(false),
            key_pause: OnceLock::new(),
            endings: OnceLock::new(),
            displaced: OnceLock::new(),
            at_end: OnceLock::new(),
            ended_as: OnceLock::new(),
            exclusion: OnceLock::new(),
            health: health.clone(),
            job_type,
            has_rate,
            is_redelivery,
        })
    }

    /// Returns the name and the aliases of the job's type, or nothing if this worker has no handler for it.
    pub fn job_names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.job_type.into_iter().flat_map(|it| [it.name].into_iter().chain(it.aliases.iter().copied()))
    }

    /// Returns `true` if the job's type has a signal in this worker.
    pub fn takes_signals(&self) -> bool {
        self.job_type.is_some_and(|it| it.takes_signals)
    }

    /// Returns the limit that applies to the job, if any: that of its type in this worker, or otherwise that of its enqueue.
    #[doc(hidden)]
    pub fn key_limit(&self, job: &Envelope) -> Option<KeyLimit> {
        let enqueued = job.key_limit();
        let Some(HandledType { read_key_limit, expires_after, .. }) = self.job_type else { return enqueued };
        let mut own = read_key_limit(&job.payload).or_else(|| enqueued.clone())?;
        own.expires_after_ms = expires_after.map(clock::millis);
        own.is_admitted =
            enqueued.is_some_and(|it| it.is_admitted && (&it.group, &it.key) == (&own.group, &own.key));
        Some(own)
    }

    /// Returns `true` if the job uses a permit of a rate before it reaches the layers.
    pub fn has_rate(&self) -> bool {
        self.has_rate
    }

    /// Returns `true` if the job got no permit, because it [had no place](crate::store::StoreLayer::reserve_place). The
    /// tracker must hold, requeue or drop it.
    pub fn lacks_permit(&self) -> bool {
        self.lacks_permit.load(Relaxed)
    }

    /// Keeps a requeued job from expiring, because its status may say that it has started.
    pub fn mark_recorded(&self) {
        self.may_have_run.store(true, Relaxed);
    }

    /// Records that the job's status has counted a run before this one.
    pub fn mark_earlier_run(&self) {
        self.has_earlier_run.store(true, Relaxed);
    }

    /// Resolves the run's [`cancelled`](crate::JobContext::cancelled) with [`Displaced`](crate::Cancelled::Displaced).
    pub fn mark_displaced(&self) {
        self.displacement().cancel();
    }

    pub(crate) fn displacement(&self) -> Arc<Signal> {
        self.displaced.get_or_init(Arc::default).clone()
    }

    /// Returns `true` if an earlier delivery of this message was lost, so that its run may have crashed.
    pub fn is_redelivery(&self) -> bool {
        self.is_redelivery
    }

    /// Keeps the tracker's record of this run until the delivery is settled, lost or aborted.
    pub fn attach(&self, run: Arc<dyn Any + Send + Sync>) {
        let _ = self.run.set(run);
    }

    /// Sets a function that runs once the delivery is settled, lost or aborted. A spawned task may keep the record longer.
    pub fn call_at_end(&self, call: fn(&Tracking)) {
        let _ = self.at_end.set(call);
    }

    pub(crate) fn end(&self) {
        if let Some(call) = self.at_end.get() {
            call(self);
        }
    }

    /// Returns the attached record, or `None` if the tracker has started no run.
    pub fn run<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.run.get()?.clone().downcast().ok()
    }

    /// Records that the tracker keeps this delivery from the handler, because the job had ended in this state.
    pub fn mark_duplicate(&self, state: JobState) {
        let _ = self.ended_as.set(state);
    }

    /// Returns the state of [`mark_duplicate`](Self::mark_duplicate), or `None` if the job had not ended.
    pub fn ended_as(&self) -> Option<JobState> {
        self.ended_as.get().copied()
    }

    /// Asks the tracker to let a redelivery wait for a running copy, until that copy has been silent for `lease`. An outer
    /// layer calls it in place of taking a lease of its own.
    pub fn exclude_redeliveries(&self, lease: Duration) {
        let _ = self.exclusion.set(lease);
    }

    /// Returns the length of [`exclude_redeliveries`](Self::exclude_redeliveries), if any.
    pub fn exclusion(&self) -> Option<Duration> {
        self.exclusion.get().copied()
    }

    /// Returns the answer that the handler has set, if any.
    pub fn answer(&self) -> Option<Answer> {
        self.answer.lock().clone()
    }

    /// Refuses the final outcome of this run, because a newer run has started. That run may have lost its delivery,
    /// so the worker defers the job instead.
    pub fn mark_superseded(&self) {
        self.is_superseded.store(true, Relaxed);
    }

    /// Returns the length and the reason of the pause that the handler wants for the [key](Self::key_limit) of its job.
    pub fn key_pause(&self) -> Option<&(Duration, String)> {
        self.key_pause.get()
    }

    /// Records that the database has the next message of a deferred job. The worker then only acknowledges the delivery.
    pub fn mark_stored(&self) {
        self.is_stored.store(true, Relaxed);
    }

    /// Returns `true` after [`mark_stored`](Self::mark_stored).
    pub fn is_stored(&self) -> bool {
        self.is_stored.load(Relaxed)
    }

    /// Shows a problem in the worker's health.
    pub fn report(&self, problem: String) {
        self.health.report(problem);
    }
}

/// Shows a lasting problem of a tracker in the health of a worker.
#[derive(Debug, Clone)]
pub struct ProblemReporter(pub(crate) Weak<TrackerHealth>);

impl ProblemReporter {
    /// Sets the problem, or ends it with `None`. Returns `true` if a problem has begun.
    pub fn set(&self, problem: Option<String>) -> bool {
        let Some(health) = self.0.upgrade() else { return false };
        let mut lasting = health.lasting.lock();
        let since = lasting.take().map(|(since, _)| since);
        *lasting = problem.map(|problem| (since.unwrap_or_else(clock::now), problem));
        since.is_none() && lasting.is_some()
    }

    /// Returns `true` if the worker is gone.
    pub fn is_closed(&self) -> bool {
        self.0.strong_count() == 0
    }
}

impl std::fmt::Debug for Tracking {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tracking").finish_non_exhaustive()
    }
}

/// The problems of a worker's tracker, or of a layer that the worker lacks.
#[derive(Default)]
pub(crate) struct TrackerHealth {
    /// The latest reason for which the worker can't record jobs, with the times of its first and its last report.
    latest: Mutex<Option<(SystemTime, Instant, String)>>,
    /// The problem of a [`ProblemReporter`], with the time of its first report.
    lasting: Mutex<Option<(SystemTime, String)>>,
    /// Reference count of the settlements that wait for a failing layer. Each holds a clone, which keeps the latest problem.
    pub(crate) waiting: Arc<()>,
}

impl TrackerHealth {
    /// Returns `true` if the problem is the first of an outage.
    pub(crate) fn report(&self, problem: String) -> bool {
        let mut latest = self.latest.lock();
        let since = latest.take().filter(|(_, at, _)| self.is_current(*at)).map(|(since, ..)| since);
        *latest = Some((since.unwrap_or_else(clock::now), Instant::now(), problem));
        since.is_none()
    }

    /// Ends the latest problem, unless a settlement still waits.
    pub(crate) fn clear(&self) {
        self.latest.lock().take_if(|_| !self.has_waiting());
    }

    fn is_current(&self, reported_at: Instant) -> bool {
        self.has_waiting() || reported_at.elapsed() < PROBLEM_LIFETIME
    }

    fn has_waiting(&self) -> bool {
        Arc::strong_count(&self.waiting) > 1
    }

    /// Returns the degraded check, or `None` without a recent problem.
    pub(crate) fn check(&self, name: &'static str) -> Option<Check> {
        let latest = self.latest.lock().clone().filter(|(_, at, _)| self.is_current(*at));
        let (since, detail) =
            latest.map(|(since, _, detail)| (since, detail)).or_else(|| self.lasting.lock().clone())?;
        Some(Check::degraded(name, since, Problem::new(ProblemKind::Database, detail)))
    }
}
