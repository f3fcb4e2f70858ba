//! The queues that a backend has declared, and the refusals of later declares.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
};

use lapin::types::ShortString;
use parking_lot::Mutex;
use queuey_core::{Error, QueueConfig, QueueKind, Result, backend::validate_queues};
use queuey_syntax::auxiliary::Auxiliary;
use tracing::{error, warn};

use super::{
    dead_route::DeadRoute,
    levels::{LEVEL_COUNT, has_levels},
    names::{dead_queue_name, delay_level_name},
    queue_declare::DeclareError,
};
use crate::{
    error::RefusalDuration,
    options::{RabbitMqOptions, TopologyMode},
};

/// Registry of the queues that this backend has declared, with their configurations.
#[derive(Debug)]
pub(crate) struct Topology {
    pub(super) options: Arc<RabbitMqOptions>,
    known: Mutex<BTreeMap<String, DeclaredQueue>>,
    /// The existing dead-letter queues that settings name, by work queue.
    pub(super) named_dead_queues: Mutex<BTreeMap<String, String>>,
    /// Queues for which a warning about outdated arguments was logged.
    logged_drawbacks: Mutex<BTreeSet<ShortString>>,
    /// The sources and the exchanges that this backend has tried to create. Other programs may own them.
    pub(super) tried_sources: Mutex<BTreeSet<String>>,
    pub(super) tried_exchanges: Mutex<BTreeSet<String>>,
}

#[derive(Debug, Clone)]
struct DeclaredQueue {
    config: Arc<QueueConfig>,
    suspension: Option<Suspension>,
}

/// Reason and expected duration of the broker's refusal to redeclare a queue.
#[derive(Debug, Clone)]
pub(crate) struct Suspension {
    pub(crate) why: String,
    pub(crate) lasts: RefusalDuration,
}

impl Topology {
    pub(crate) fn new(options: Arc<RabbitMqOptions>) -> Self {
        Topology {
            options,
            known: Mutex::default(),
            named_dead_queues: Mutex::default(),
            logged_drawbacks: Mutex::default(),
            tried_sources: Mutex::default(),
            tried_exchanges: Mutex::default(),
        }
    }

    /// Validates queue configurations and checks for name collisions, without contacting the broker.
    pub(crate) fn check(&self, configs: &[QueueConfig]) -> Result<()> {
        // Check the new queues first, so that the error names the first invalid one in the caller's order.
        validate_queues(configs, self.options.names())?;
        // Names may also collide with queues that this backend declared earlier.
        let mut all: BTreeMap<String, QueueConfig> =
            self.known.lock().iter().map(|(name, known)| (name.clone(), (*known.config).clone())).collect();
        all.extend(configs.iter().map(|config| (config.name.clone(), config.clone())));
        for name in all.keys() {
            let Some(owner) = Auxiliary::Level(0).owner(name) else { continue };
            let is_level = |of: &&QueueConfig| {
                has_levels(of, &self.options)
                    && (0..LEVEL_COUNT).any(|level| delay_level_name(owner, level) == *name)
            };
            if let Some(of) = all.get(owner).filter(is_level) {
                let why = format!("that is the name of a delay level of queue `{}`", of.name);
                return Err(Error::InvalidQueue { name: name.clone(), why });
            }
        }
        validate_queues(&all.into_values().collect::<Vec<_>>(), self.options.names())
    }

    /// Returns the configuration of a queue, or `None` if this backend hasn't declared it.
    pub(crate) fn declared_config(&self, queue: &str) -> Option<Arc<QueueConfig>> {
        self.known.lock().get(queue).map(|known| known.config.clone())
    }

    pub(crate) fn declared_queues(&self) -> Vec<QueueConfig> {
        self.known.lock().values().map(|known| QueueConfig::clone(&known.config)).collect()
    }

    /// Records the dead-letter queue that `config` names, if there is one.
    pub(crate) fn name_dead_queue(&self, config: &QueueConfig) {
        if let Some(dead) = &config.dead_letter_queue {
            self.named_dead_queues.lock().insert(config.name.clone(), dead.clone());
        }
    }

    /// Returns the name of the queue that stores the dead letters of `queue`.
    pub(crate) fn dead_queue(&self, queue: &str) -> String {
        let named = self.named_dead_queues.lock().get(queue).cloned();
        named.unwrap_or_else(|| dead_queue_name(queue, &self.options.dead_suffix))
    }

    pub(crate) fn is_dead_queue(&self, name: &str) -> bool {
        name.ends_with(&self.options.dead_suffix)
            || self.named_dead_queues.lock().values().any(|dead| dead == name)
    }

    /// Returns `true` unless this backend declared the queue as non-durable.
    pub(crate) fn is_durable(&self, queue: &str) -> bool {
        self.declared_config(queue).is_none_or(|config| config.durable)
    }

    /// Returns the suspension of a queue, or `None` if the queue is usable or unknown.
    pub(crate) fn suspension(&self, queue: &str) -> Option<Suspension> {
        self.known.lock().get(queue).and_then(|known| known.suspension.clone())
    }

    /// Returns the name and the reason of each suspended queue.
    pub(crate) fn suspended_queues(&self) -> Vec<(String, String)> {
        let known = self.known.lock();
        known.iter().filter_map(|(name, known)| Some((name.clone(), known.suspension.clone()?.why))).collect()
    }

    /// Registers a queue to be redeclared after a reconnect. For a known queue, keeps the first configuration
    /// and clears the [`Suspension`].
    pub(crate) fn remember(&self, config: &QueueConfig) {
        self.name_dead_queue(config);
        match self.known.lock().entry(config.name.clone()) {
            Entry::Occupied(mut known) => known.get_mut().suspension = None,
            Entry::Vacant(entry) => {
                log_caveats(config, &self.options);
                entry.insert(DeclaredQueue { config: Arc::new(config.clone()), suspension: None });
            }
        }
    }

    /// Records that the broker refuses to redeclare a queue. Only a permanent refusal stops further
    /// redeclares. Returns `false` if the same reason was already recorded. Ignores an unknown queue and
    /// returns `true`.
    fn suspend(&self, queue: &str, suspension: Suspension) -> bool {
        let mut known = self.known.lock();
        let Some(known) = known.get_mut(queue) else { return true };
        let has_changed = known.suspension.as_ref().is_none_or(|before| before.why != suspension.why);
        known.suspension = Some(suspension);
        has_changed
    }

    /// Clears the suspension of a queue.
    pub(crate) fn resume(&self, queue: &str) {
        if let Some(known) = self.known.lock().get_mut(queue) {
            known.suspension = None;
        }
    }

    /// Logs a refused redeclare. A lasting refusal also suspends the queue, and is logged once per reason.
    pub(crate) fn record_refusal(&self, queue: &str, refused: &DeclareError) {
        let DeclareError::Refused { lasts, .. } = refused else { return };
        let why = refused.why();
        let suspension = Suspension { why: why.clone(), lasts: *lasts };
        if *lasts == RefusalDuration::ForNow || self.suspend(queue, suspension) {
            error!(queue, error = why, ?lasts, "queue can't be declared again; other queues continue");
        }
    }

    /// Returns the queues to declare on a new connection: all except those that the broker refuses
    /// permanently.
    pub(super) fn queues_to_redeclare(&self) -> Vec<Arc<QueueConfig>> {
        let is_allowed = |known: &&DeclaredQueue| {
            !known.suspension.as_ref().is_some_and(|f| f.lasts == RefusalDuration::ForEver)
        };
        self.known.lock().values().filter(is_allowed).map(|known| known.config.clone()).collect()
    }

    /// Records the warning about a queue's outdated arguments as logged. Returns false if it already was.
    pub(super) fn mark_drawback_logged(&self, queue: &ShortString) -> bool {
        self.logged_drawbacks.lock().insert(queue.clone())
    }
}

/// Logs the limitations that follow from the settings of a newly declared queue.
fn log_caveats(config: &QueueConfig, options: &RabbitMqOptions) {
    let queue = config.name.as_str();
    let dead = DeadRoute::of(config, options);
    if dead.is_rejected {
        warn!(
            queue,
            "dead letters are rejected: without a dead-letter policy for this queue the broker drops them"
        );
    }
    if options.topology == TopologyMode::Declare {
        return;
    }
    let dead = dead.key;
    if config.keeps_expired() && !config.requires_dead_route() {
        warn!(
            queue,
            "cannot check the arguments of a queue that this backend does not declare; without a dead-letter route to `{dead}`, the broker deletes the jobs that exceed `message_ttl`"
        );
    }
    if config.kind == QueueKind::Quorum {
        warn!(
            queue,
            "cannot check the delivery limit of a quorum queue that this backend does not declare; it should be twice `redelivery_limit`, with a dead-letter route to `{dead}`"
        );
    }
}
