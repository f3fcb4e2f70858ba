//! The parts of a worker that its loop, its jobs and its handles share.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};

use crate::{
    Backend, BackendProbe, BoxFuture, Envelope, QueueConfig, RunReport,
    signal::Signal,
    worker::{
        cancel::{groups::CancelledGroups, state::Cancellations},
        control::{
            control_log::ControlLog,
            run_notes::{MIN_NOTED_REDELIVERIES, RunNotes},
            state::Control,
        },
        delivery::IsolationBarrier,
        handlers::warned::Warned,
        health::monitor::HealthMonitor,
        inquiry::Inquiries,
        pause::state::Pauses,
        schedules::table::{QueueSchedules, Schedules},
        settings::{ConsumedQueue, Settings},
        state::{activity::Activity, breakers::Breakers, circuits::Circuits, queue::QueueState},
        subscription::Outages,
    },
};

/// Maximum time that a possible poison job waits for its [`IsolationBarrier`].
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum time that such a job then waits for earlier settlements to reach the broker.
const GATE_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of unconfirmed copies in a shutdown. Each becomes a duplicate if the shutdown ends before its confirm.
const MAX_STOP_COPIES: usize = 64;

/// Settings and shutdown signals of a worker, and the state of each subsystem.
///
/// A subsystem (`pause`, `schedules`, `control`, `health`) holds only the parts that it needs, and never this
/// struct.
pub(crate) struct WorkerShared {
    pub(crate) settings: Arc<Settings>,
    /// State of each queue, in the order of `Settings::queues`.
    pub(crate) states: Arc<[QueueState]>,
    /// `None` if the worker has opted out of the cancel log, or the backend has none.
    pub(crate) cancellations: Option<Arc<Cancellations>>,
    pub(crate) cancelled_groups: CancelledGroups,
    pub(crate) outages: Arc<Outages>,
    pub(crate) pauses: Arc<Pauses>,
    pub(crate) inquiries: Arc<Inquiries>,
    pub(crate) schedules: Arc<Schedules>,
    /// `None` if the worker ignores control messages.
    pub(crate) control: Option<Arc<Control>>,
    pub(crate) health: Arc<HealthMonitor>,
    /// Job types that were logged for lacking a handler, or for waiting on a former queue.
    pub(crate) warned_job_types: Warned,
    /// Signal that begins the graceful shutdown.
    pub(crate) shutdown: Arc<Signal>,
    /// Signal that ends the shutdown without waiting for running jobs.
    pub(crate) stop_now: Signal,
    /// Report of the run, set after the drain.
    pub(crate) report: OnceLock<RunReport>,
    /// The time at which a shutdown that has begun aborts the jobs.
    pub(crate) shutdown_deadline: OnceLock<Instant>,
    /// Permits for the copies that replace deliveries in a shutdown.
    pub(crate) stop_copies: Semaphore,
    /// Work of a store between the drain and the closing of the backend.
    pub(crate) after_drain: Mutex<Option<BoxFuture<'static, ()>>>,
}

impl WorkerShared {
    /// Returns `true` if the job has an expiry or a lock, which apply only until it starts.
    pub(crate) fn may_lapse(&self, job: &Envelope) -> bool {
        job.may_lapse(self.settings.registry.find(&job.job_type).and_then(|handler| handler.expires_after))
    }

    /// Creates the state of each subsystem. `control_log` is `None` if the worker ignores control messages.
    pub(crate) fn new(
        settings: Settings,
        schedules: Vec<QueueSchedules>,
        control_log: Option<ControlLog>,
        probe: BackendProbe,
    ) -> Self {
        let settings = Arc::new(settings);
        let shutdown = Arc::<Signal>::default();
        let pauses = Arc::new(Pauses::new(settings.queues.len()));
        let schedules = Arc::new(Schedules::new(schedules, settings.clone(), shutdown.clone()));
        let cancellations = control_log
            .as_ref()
            .is_some_and(ControlLog::is_followed)
            .then(|| Arc::new(Cancellations::new(settings.layers.clone(), settings.application.clone())));
        let state = |queue: &ConsumedQueue| QueueState {
            name: queue.name,
            has_target: queue.config.start_within.is_some(),
            activity: Arc::new(Mutex::new(Activity::new(
                queue.config.start_within,
                settings.registry.batch_sizes(queue.name),
            ))),
            breakers: breakers_of(queue, &settings),
            is_left_alone: queue.is_handlerless.into(),
            ..QueueState::default()
        };
        let inquiries = Arc::<Inquiries>::default();
        let states: Arc<[_]> = settings.queues.iter().map(state).collect();
        let health = Arc::new(HealthMonitor::new(
            probe,
            settings.clone(),
            states.clone(),
            pauses.clone(),
            shutdown.clone(),
        ));
        let control = control_log.map(|log| {
            Arc::new(Control {
                log,
                run_notes: RunNotes::new(),
                settings: settings.clone(),
                states: states.clone(),
                pauses: pauses.clone(),
                inquiries: inquiries.clone(),
                cancellations: cancellations.clone(),
                schedules: schedules.clone(),
                health: health.clone(),
                shutdown: shutdown.clone(),
            })
        });
        if let Some(control) = &control
            && (control.log.name.get().is_some() || control.log.polls_markers)
        {
            control.begin_reporting();
        }
        WorkerShared {
            settings,
            states,
            cancellations,
            cancelled_groups: CancelledGroups::default(),
            outages: health.outages.clone(),
            pauses,
            inquiries,
            schedules,
            control,
            health,
            warned_job_types: Warned::default(),
            shutdown,
            stop_now: Signal::default(),
            report: OnceLock::new(),
            shutdown_deadline: OnceLock::new(),
            stop_copies: Semaphore::new(MAX_STOP_COPIES),
            after_drain: Mutex::new(None),
        }
    }

    /// Returns the notes for the runs of a job with this count. `None` if the count is low, or the worker has no control log.
    #[inline]
    pub(crate) fn run_notes(&self, redeliveries: u32) -> Option<&RunNotes> {
        if redeliveries < MIN_NOTED_REDELIVERIES {
            return None;
        }
        self.control
            .as_ref()
            .filter(|control| control.log.name.get().is_some())
            .map(|control| &control.run_notes)
    }

    /// Returns the backend, or `None` if it was dropped.
    pub(crate) fn backend(&self) -> Option<Arc<dyn Backend>> {
        self.health.probe.upgrade()
    }

    /// Returns `true` if the worker knows a cancellation of the job.
    pub(crate) fn is_cancelled(&self, job: &Envelope) -> bool {
        self.cancellations.as_ref().is_some_and(|known| known.contains(job))
    }

    /// Waits until the broker has received all settlements. Errors are ignored: the broker then redelivers
    /// those jobs.
    pub(crate) fn flush(&self) -> BoxFuture<'static, ()> {
        let Some(backend) = self.backend() else { return Box::pin(async {}) };
        let configs: Vec<QueueConfig> =
            self.settings.queues.iter().map(|queue| queue.config.clone()).collect();
        Box::pin(async move {
            join_all(configs.iter().map(|config| backend.flush(config))).await;
        })
    }

    /// Prepares for a crash by a possible poison job: waits for its barrier, and flushes earlier settlements.
    pub(crate) async fn pass_barrier(&self, barrier: IsolationBarrier) {
        let _ = timeout(BARRIER_TIMEOUT, barrier).await;
        self.prepare_for_crash().await;
    }

    /// Waits a moment until the broker has the settlements so far.
    pub(crate) async fn prepare_for_crash(&self) {
        let _ = timeout(GATE_FLUSH_TIMEOUT, self.flush()).await;
    }
}

/// Creates the closed breakers of a queue's handlers.
fn breakers_of(queue: &ConsumedQueue, settings: &Settings) -> Breakers {
    let slots = settings.concurrency.min(queue.slots.max);
    let handlers = settings.registry.iter().filter(|handler| handler.queue == queue.name);
    let circuits = handlers.filter_map(|handler| {
        let own_slots = handler.concurrency.map_or(slots, |limit| limit.min(slots));
        Some((handler.job, Circuits::new(handler.breaker?, own_slots)))
    });
    Breakers::new(circuits.collect())
}
