//! Settings of a worker without the types of its queue set and its backend.

use std::{
    any::TypeId,
    collections::{HashMap, HashSet},
    mem::take,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use tokio::task::spawn_blocking;
use tracing::warn;

use crate::{
    Backend, BackendProbe, BoxFuture, BuildError, Error, Origin, QueueConfig, QueueSet, Result, RetryPolicy,
    control::SetNames,
    dead_letter::ErasedHook,
    events::ErasedSource,
    handler::{extract::States, job_error::classify::duplicate_classifiers, layer::ErasedLayer},
    job::{NamedQueue, name_queues},
    observe::{Observers, Scope},
    propagator::Propagation,
    queue::{application::Application, identity::SetIdentity},
    recurring::{ScheduleRegistration, ScheduledJob},
    registration::JobRegistration,
    store::HealthCheck,
    worker::{
        builder::{
            batches::{check_batches, raise_prefetches},
            bounds::{check_nonzero_limits, check_retry_delays},
            breakers::check_breakers,
            concurrency::{check_concurrency, watch_held_jobs},
            layers::check_layers,
            logs::prepare_logs,
            prefetches::{apply_overrides, resolve_auto, resolve_slots},
            prepare::prepare_broker,
            priorities::check_priorities,
            signals::check_signals,
            sources::{collect_sources, prepare_sources},
            warnings::{warn_of_low_limits, warn_of_risky_settings, warn_of_timeouts},
        },
        handlers::{
            discovery::{discover, discoverable_origins},
            job_names::check_job_names,
            registry::{RegisteredHandler, Registry},
        },
        health::heartbeat::touch_with_timeout,
        health::stores::store_checks,
        schedules::table::{QueueSchedules, collect_schedules},
        settings::{ConsumedQueue, ConsumedSource, Settings},
        shared::WorkerShared,
    },
};

/// Default time for running jobs to finish in a shutdown. Container platforms kill a process after 30 s.
const DEFAULT_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(25);

/// Default time that a job waits for a worker with its handler. It is longer than most deploys take.
const DEFAULT_HANDLER_WAIT: Duration = Duration::from_secs(15 * 60);

/// Description of a worker's queue set, without its type parameter.
pub(super) struct ErasedQueueSet {
    id: TypeId,
    /// All queues of the set, consumed or not.
    names: Vec<&'static str>,
    set_identity: SetIdentity,
    set_names: SetNames,
    has_queue: fn(&str) -> bool,
    find_queue: fn(&str) -> Option<QueueConfig>,
    consumed: Vec<(&'static str, QueueConfig)>,
}

impl ErasedQueueSet {
    /// Describes the set `Q`. A worker consumes all of its queues if `consumed` is `None`.
    pub(super) fn of<Q: QueueSet>(consumed: Option<&[Q]>) -> Self {
        let mut names = Vec::new();
        for queue in Q::all() {
            names.push(queue.name());
        }
        ErasedQueueSet {
            id: TypeId::of::<Q>(),
            names,
            set_identity: SetIdentity::of::<Q>(),
            set_names: SetNames::of::<Q>(),
            has_queue: |name| Q::from_name(name).is_some(),
            find_queue: |name| match Q::from_name(name) {
                Some(queue) => Some(queue.config()),
                None => find_draining(name_queues(Q::all()), name),
            },
            consumed: name_queues(consumed.unwrap_or(Q::all())),
        }
    }
}

/// Returns the queue that drains the queue `old`, if any.
fn find_draining(queues: Vec<NamedQueue>, old: &str) -> Option<QueueConfig> {
    queues.into_iter().map(|(_, queue)| queue).find(|queue| queue.drains.as_deref() == Some(old))
}

/// Settings from the calls on a builder.
#[derive(Default)]
pub(super) struct WorkerOptions {
    pub(super) handlers: Vec<RegisteredHandler>,
    pub(super) discover_handlers: bool,
    pub(super) states: States,
    pub(super) scheduled: Vec<ScheduledJob>,
    pub(super) skips_declared_schedules: bool,
    pub(super) sources: Vec<ErasedSource>,
    /// Errors found during the builder calls. `build()` adds the rest.
    pub(super) errors: Vec<BuildError>,
    pub(super) concurrency: Option<usize>,
    pub(super) queue_concurrencies: HashMap<&'static str, usize>,
    pub(super) queue_rates: HashMap<&'static str, crate::Rate>,
    /// Prefetches in the order of the calls, each for one queue or for all.
    pub(super) prefetches: Vec<(Option<&'static str>, crate::Prefetch)>,
    pub(super) job_timeout: Option<Duration>,
    pub(super) queue_overrides: HashMap<&'static str, RetryPolicy>,
    pub(super) job_overrides: HashMap<&'static str, RetryPolicy>,
    pub(super) hook: Option<Box<dyn ErasedHook>>,
    pub(super) layers: Vec<Arc<dyn ErasedLayer>>,
    pub(super) checks: Vec<HealthCheck>,
    pub(super) observers: Observers,
    pub(super) propagation: Propagation,
    pub(super) shutdown_timeout: Option<Duration>,
    pub(super) close_backend: bool,
    pub(super) heartbeat_file: Option<PathBuf>,
    pub(super) handler_wait: Option<Duration>,
    /// `None` if the worker follows the logs that exist, and creates none.
    pub(super) control: Option<bool>,
    pub(super) cancel_log_wait: Option<Duration>,
    pub(super) pause_by_markers: bool,
    pub(super) allows_missing_handlers: bool,
}

/// The queues, handlers and schedules of a worker, as the builder has collected them.
struct Workload {
    queues: Vec<ConsumedQueue>,
    registry: Registry,
    schedules: Vec<QueueSchedules>,
    /// Missing handlers that cause only a warning.
    unhandled: Vec<BuildError>,
}

/// The queues and sources that a worker consumes, with its handlers and its number of slots.
struct Consumption {
    queues: Vec<ConsumedQueue>,
    registry: Registry,
    sources: Vec<ConsumedSource>,
    concurrency: usize,
}

impl WorkerOptions {
    /// Checks everything, prepares the broker, and returns the shared parts of the worker.
    ///
    /// The future is boxed, so that it is compiled here and not again for each queue set of a program.
    pub(super) fn build(
        mut self,
        mut set: ErasedQueueSet,
        backend: Arc<dyn Backend>,
        mut probe: BackendProbe,
    ) -> BoxFuture<'static, Result<WorkerShared>> {
        Box::pin(async move {
            let Workload { queues, registry, schedules, unhandled } = self.validate(&mut set, &probe).await?;
            if self.control == Some(true) {
                check_log_name(&set)?;
            }
            // Logged only after validation, because a build error may be the reason for a missing handler.
            warn_of_missing_handlers(&unhandled, &queues);

            // Before the declares, so that a new queue can still become a classic one.
            check_priorities(&*backend, set.id, &queues, &registry).await?;
            let mut consumption = self.plan_consumption(queues, registry, &set.names)?;
            consumption.prepare(&*backend, &schedules).await?;
            let control =
                prepare_logs(&*backend, &set.set_names, self.control, self.pause_by_markers).await?;

            let application = self.application(set.set_identity);
            let mut settings = self.take_settings(consumption, application, set.find_queue);

            warn_of_risky_settings(&settings, &self.queue_overrides);
            warn_of_timeouts(&settings, &*backend).await;
            warn_of_low_limits(&settings, &*backend);
            // The default time limit is no sign of long jobs, so the warnings ignore it.
            apply_default_timeouts(&mut settings);
            // The default concurrency and the warnings count slots, so they use the declared prefetch.
            raise_prefetches(&mut settings);

            watch_held_jobs(&settings);
            probe.given = self.checks;
            probe.given.extend(store_checks(&settings));
            Ok(WorkerShared::new(settings, schedules, control, probe))
        })
    }

    /// Collects the workload and checks it without the broker. [`Error::Build`] has the errors of all these checks.
    async fn validate(&mut self, set: &mut ErasedQueueSet, probe: &BackendProbe) -> Result<Workload> {
        if self.handlers.is_empty() && !self.discover_handlers {
            return Err(Error::NoHandler);
        }
        set.consumed.iter().try_for_each(|(_, config)| check_rate(config))?;
        let mut errors = take(&mut self.errors);
        let workload = self.collect_workload(set, &mut errors);
        let Workload { queues, registry, .. } = &workload;

        let consumed =
            registry.iter().filter(|handler| queues.iter().any(|queue| queue.name == handler.queue));
        check_layers(&self.layers, consumed, &probe.backend, &mut errors);
        check_retry_delays(queues, registry, &mut errors);
        check_nonzero_limits(registry, self.concurrency, self.job_timeout, &mut errors);
        check_batches(queues, registry, &mut errors);
        check_concurrency(registry, set.id, &mut errors);
        check_signals(registry, &mut errors);
        check_breakers(registry, set.id, &mut errors);
        errors.extend(duplicate_classifiers());
        if let Some(error) = check_heartbeat_file(self.heartbeat_file.clone()).await {
            errors.push(error);
        }
        if !errors.is_empty() {
            return Err(Error::Build(errors));
        }

        queues.iter().try_for_each(|queue| check_order(queue, set.id, registry))?;
        if registry.iter().next().is_none() && !self.allows_missing_handlers {
            return Err(Error::NoHandler);
        }
        Ok(workload)
    }

    /// Takes the consumed queues from `set`, and matches the handlers and schedules to them.
    fn collect_workload(&mut self, set: &mut ErasedQueueSet, errors: &mut Vec<BuildError>) -> Workload {
        let mut queues = self.consumed_queues(take(&mut set.consumed), errors);
        apply_overrides(&mut queues, &self.prefetches);
        let registry = self.registry(set.id, &queues, errors);
        for queue in &mut queues {
            queue.is_handlerless = registry.iter().all(|handler| handler.queue != queue.name);
        }
        check_job_names(set.id, &set.has_queue, &registry, errors);

        let discoverable = if self.discover_handlers { HashMap::new() } else { discoverable_origins(set.id) };
        let mut unhandled = missing_handlers(set.id, &queues, &registry, &discoverable, errors);
        if !self.allows_missing_handlers {
            errors.append(&mut unhandled);
        }

        let added = take(&mut self.scheduled);
        let names: Vec<&str> = queues.iter().map(|queue| queue.name).collect();
        let schedules = collect_schedules(self.declared_schedules(set.id), &names, &registry, added, errors);
        Workload { queues, registry, schedules, unhandled }
    }

    /// Returns the consumed queues, each once, and with the builder's concurrency and rate.
    fn consumed_queues(
        &self,
        consumed: Vec<(&'static str, QueueConfig)>,
        errors: &mut Vec<BuildError>,
    ) -> Vec<ConsumedQueue> {
        if consumed.is_empty() {
            errors.push(BuildError::NoQueues);
        }
        let mut seen = HashSet::new();
        let consumed = consumed.into_iter().filter(|(name, _)| seen.insert(*name));
        let configure = |(name, mut config): NamedQueue| {
            config.concurrency = self.queue_concurrencies.get(name).copied().or(config.concurrency);
            config.rate = self.queue_rates.get(name).copied().or(config.rate);
            ConsumedQueue::new(name, config, &self.observers)
        };
        consumed.map(configure).collect()
    }

    /// Registers the handlers, and applies the overrides to their retry policies and timeouts.
    fn registry(&mut self, set: TypeId, queues: &[ConsumedQueue], errors: &mut Vec<BuildError>) -> Registry {
        let mut handlers = take(&mut self.handlers);
        let is_consumed = |name: &str| queues.iter().any(|queue| queue.name == name);
        if self.discover_handlers {
            handlers.extend(discover(set, &handlers, &self.states, &is_consumed, errors));
        }
        let mut registry = Registry::collect(handlers, &is_consumed, errors);
        for handler in registry.iter_mut() {
            if let Some(policy) = self.queue_overrides.get(handler.queue) {
                handler.policy = policy.clone();
            }
            if let Some(policy) = self.job_overrides.get(handler.job) {
                handler.policy = policy.clone();
            }
            // `check_nonzero_limits` reports a job timeout of zero once, not for each job.
            handler.timeout = handler.timeout.or(self.job_timeout.filter(|limit| !limit.is_zero()));
        }
        if !self.observers.is_empty() {
            for handler in registry.iter_mut() {
                let scope = Scope::Job { queue: handler.queue, job_type: handler.job };
                handler.observers = self.observers.within(scope);
            }
        }
        let unused = self.job_overrides.keys().filter(|job| registry.find(job).is_none());
        errors.extend(unused.map(|job| BuildError::UnusedOverride { job }));
        registry
    }

    fn declared_schedules(&self, set: TypeId) -> Vec<ScheduledJob> {
        if self.skips_declared_schedules {
            return Vec::new();
        }
        ScheduleRegistration::all(set).collect()
    }

    /// Assigns slots, prefetches and sources to the queues. `own_names` has all queues of the set.
    fn plan_consumption(
        &mut self,
        mut queues: Vec<ConsumedQueue>,
        registry: Registry,
        own_names: &[&str],
    ) -> Result<Consumption> {
        let concurrency = resolve_slots(&mut queues, self.concurrency);
        resolve_auto(&mut queues, &registry, concurrency);
        let sources = collect_sources(take(&mut self.sources), &queues, &registry, own_names)?;
        Ok(Consumption { queues, registry, sources, concurrency })
    }

    /// Describes the worker's program for its stores.
    fn application(&self, queues: SetIdentity) -> Application {
        let scope = self.layers.iter().rev().find_map(|layer| layer.store()?.scope());
        let tracker = self.layers.iter().filter(|layer| layer.tracks()).find_map(|layer| layer.name());
        Application { scope: scope.unwrap_or_default().to_owned(), queues, tracker }
    }

    /// Moves the options that a running worker needs into its settings, and fills in the defaults.
    fn take_settings(
        &mut self,
        consumption: Consumption,
        application: Application,
        find_queue: fn(&str) -> Option<QueueConfig>,
    ) -> Settings {
        let Consumption { queues, registry, sources, concurrency } = consumption;
        let has_tracker = self.layers.iter().any(|layer| layer.tracks());
        let releases_keys = self.layers.iter().any(|layer| layer.releases_keys());
        Settings {
            queues,
            batch_queues: Vec::new(),
            find_queue,
            registry,
            sources,
            layers: take(&mut self.layers).into(),
            application: Arc::new(application),
            has_tracker,
            tracker_health: Arc::default(),
            releases_keys,
            key_health: Arc::default(),
            dead_letter_hook: self.hook.take(),
            observers: take(&mut self.observers),
            propagation: take(&mut self.propagation),
            concurrency,
            handler_wait: self.handler_wait.unwrap_or(DEFAULT_HANDLER_WAIT),
            cancel_log_wait: self.cancel_log_wait,
            heartbeat_file: self.heartbeat_file.take(),
            shutdown_timeout: self.shutdown_timeout.unwrap_or(DEFAULT_SHUTDOWN_TIMEOUT),
            close_backend: self.close_backend,
        }
    }
}

impl Consumption {
    /// Prepares the broker for the queues, schedules and sources, and reads the delay step of each queue.
    async fn prepare(&mut self, backend: &dyn Backend, schedules: &[QueueSchedules]) -> Result<()> {
        prepare_broker(backend, &mut self.queues, &self.registry, schedules).await?;
        for queue in &mut self.queues {
            queue.delay_step = backend.delay_step(&queue.config);
        }
        prepare_sources(backend, &mut self.sources, &self.queues, &self.registry).await
    }
}

/// Logs the missing handlers, except those of a queue that gets its own warning because it has no handler at all.
fn warn_of_missing_handlers(unhandled: &[BuildError], queues: &[ConsumedQueue]) {
    for missing in unhandled {
        if queue_of(missing, queues).is_none_or(|queue| !queue.is_handlerless) {
            warn!("{missing}; without one its jobs wait for another worker, and become dead letters");
        }
    }
}

fn apply_default_timeouts(Settings { queues, registry, .. }: &mut Settings) {
    for handler in registry.iter_mut().filter(|handler| handler.timeout.is_none()) {
        let queue = queues.iter().find(|queue| queue.name == handler.queue);
        handler.timeout = queue.map(ConsumedQueue::default_job_timeout);
    }
}

/// Returns the queue of a missing handler, or `None` for any other error.
fn queue_of<'a>(missing: &BuildError, queues: &'a [ConsumedQueue]) -> Option<&'a ConsumedQueue> {
    let BuildError::MissingHandler { queue: name, .. } = missing else { return None };
    queues.iter().find(|queue| queue.name == *name)
}

/// Time limit of the first write of the heartbeat file.
const HEARTBEAT_FILE_TIMEOUT: Duration = Duration::from_secs(10);

/// Touches the heartbeat file for the first time. Returns `None` on success, or if no file is configured.
async fn check_heartbeat_file(path: Option<PathBuf>) -> Option<BuildError> {
    let path = path?;
    let task_path = path.clone();
    let touching = spawn_blocking(move || touch_with_timeout(HEARTBEAT_FILE_TIMEOUT, task_path));
    let touched = touching.await.unwrap_or_else(|error| Err(error.into()));
    touched.err().map(|source| BuildError::HeartbeatFile { path, source })
}

/// Fails unless a queue with a rate says which workers share it. Tools and producers don't need to know that.
fn check_rate(queue: &QueueConfig) -> Result<()> {
    if queue.rate.is_some() && queue.rate_over.is_none() {
        let why = "its `rate` needs `rate_over`, which says whether all workers share it, or each has the whole rate";
        return Err(Error::InvalidQueue { name: queue.name.clone(), why: why.to_owned() });
    }
    Ok(())
}

/// Fails for an ordered queue whose jobs all lack a key. A handwritten job may have one without `HAS_ORDER_KEY`, and passes.
fn check_order(queue: &ConsumedQueue, set: TypeId, registry: &Registry) -> Result<()> {
    let is_own = |job: &&JobRegistration| job.find_queue(|name| name == queue.name).is_some();
    let derived = Vec::from_iter(JobRegistration::all(set).filter(is_own));
    let mut handlers = registry.iter().filter(|handler| handler.queue == queue.name);
    let knows_all = handlers.all(|handler| derived.iter().any(|job| job.job_type == handler.job_type));
    let lacks_keys = !derived.is_empty() && derived.iter().all(|job| !job.has_order_key);
    if queue.config.shards.is_some() && knows_all && lacks_keys {
        let why = "it has `shards`, but none of its jobs has a `key`, so they would run in any order: add `#[job(key = …)]`, or remove `shards`";
        return Err(Error::InvalidQueue { name: queue.name.to_owned(), why: why.to_owned() });
    }
    Ok(())
}

/// Fails if a queue of a set has the name of its control log.
fn check_log_name(set: &ErasedQueueSet) -> Result<()> {
    let name = set.set_names.new_log();
    if set.names.contains(&name.as_str()) {
        let why = "the control log of its queue set has the same name: give the queue another name, or leave out `control`";
        return Err(Error::InvalidQueue { name, why: why.to_owned() });
    }
    Ok(())
}

/// Returns an error for each known job of a consumed queue that has no handler. Skips jobs whose handler
/// lacks a `State` or a tracked job, which is reported separately. `discoverable` has the source locations of the functions
/// that `discover_handlers` would register.
fn missing_handlers(
    set: TypeId,
    queues: &[ConsumedQueue],
    registry: &Registry,
    discoverable: &HashMap<&'static str, Origin>,
    errors: &[BuildError],
) -> Vec<BuildError> {
    let consumed = |name: &str| queues.iter().any(|queue| queue.name == name);
    let is_incomplete = |name| {
        errors.iter().any(|error| matches!(error, BuildError::MissingState { job, .. } | BuildError::Untracked { job } if *job == name))
    };
    JobRegistration::all(set)
        .filter(|job| registry.find(job.name).is_none() && !is_incomplete(job.name))
        .filter_map(|job| {
            let queue = job.find_queue(consumed)?;
            let undiscovered = discoverable.get(job.name).copied();
            Some(BuildError::MissingHandler { job: job.name, queue, place: job.place, undiscovered })
        })
        .collect()
}
