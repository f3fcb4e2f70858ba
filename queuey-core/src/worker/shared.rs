//! The parts of a worker that its loop, its jobs and its handles share.

use std::sync::{Arc, OnceLock};

use futures_util::future::join_all;

use crate::{
    BoxFuture,
    cancellation::Cancellation,
    health::BackendProbe,
    queue::QueueConfig,
    worker::{
        control::{control_log::ControlLog, state::Control},
        handlers::unhandled::UnhandledWarnings,
        health::monitor::HealthMonitor,
        pause::state::Pauses,
        report::RunReport,
        schedules::table::{QueueSchedules, Schedules},
        settings::Settings,
    },
};

/// Settings and shutdown signals of a worker, and the state of each subsystem.
///
/// A subsystem (`pause`, `schedules`, `control`, `health`) holds only the parts that it needs, and never this
/// struct.
pub(crate) struct WorkerShared {
    pub(crate) settings: Arc<Settings>,
    pub(crate) pauses: Arc<Pauses>,
    pub(crate) schedules: Arc<Schedules>,
    /// `None` if the worker ignores control messages.
    pub(crate) control: Option<Arc<Control>>,
    pub(crate) health: Arc<HealthMonitor>,
    pub(crate) unhandled_warnings: UnhandledWarnings,
    /// Signal that begins the graceful shutdown.
    pub(crate) shutdown: Arc<Cancellation>,
    /// Signal that ends the shutdown without waiting for running jobs.
    pub(crate) stop_now: Cancellation,
    /// Report of the run, set after the drain.
    pub(crate) report: OnceLock<RunReport>,
}

impl WorkerShared {
    /// Creates the state of each subsystem. `control_log` is `None` if the worker ignores control messages.
    pub(crate) fn new(
        settings: Settings,
        schedules: Vec<QueueSchedules>,
        control_log: Option<ControlLog>,
        probe: BackendProbe,
    ) -> Self {
        let settings = Arc::new(settings);
        let shutdown = Arc::<Cancellation>::default();
        let pauses = Arc::new(Pauses::new(settings.queues.len()));
        let schedules = Arc::new(Schedules::new(schedules, settings.clone(), shutdown.clone()));
        let control = control_log.map(|log| {
            Arc::new(Control::new(log, settings.clone(), pauses.clone(), schedules.clone(), shutdown.clone()))
        });
        let health = Arc::new(HealthMonitor::new(probe, settings.clone(), pauses.clone(), shutdown.clone()));
        WorkerShared {
            settings,
            pauses,
            schedules,
            control,
            health,
            unhandled_warnings: UnhandledWarnings::default(),
            shutdown,
            stop_now: Cancellation::default(),
            report: OnceLock::new(),
        }
    }

    /// Waits until the broker has received all settlements. Errors are ignored: the broker then redelivers
    /// those jobs.
    pub(crate) fn flush(&self) -> BoxFuture<'static, ()> {
        let Some(backend) = self.health.liveness.backend.upgrade() else { return Box::pin(async {}) };
        let configs: Vec<QueueConfig> =
            self.settings.queues.iter().map(|queue| queue.config.clone()).collect();
        Box::pin(async move {
            join_all(configs.iter().map(|config| backend.flush(config))).await;
        })
    }
}
