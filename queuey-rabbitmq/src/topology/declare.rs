//! Declares queues, remembers them, and declares them again on a new connection.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use futures_util::{FutureExt, StreamExt, stream};
use lapin::types::ShortString;
use queuey_core::{__private::check_queues, Error, QueueConfig, QueueKind, Result};
use tracing::{error, info, warn};

use super::{
    arguments::{QueueShape, control_shape, dead_shape, schedules_shape, work_shape},
    levels::{LEVELS, has_levels, make_exchange, may_do_without_levels},
    making::{DeclareError, look_for, make, open, refused},
    names::{dead_queue_name, delay_level_name},
};
use crate::{
    amqp::channels::{Channel, Channels},
    error::{Lasting, failure, with_sources},
    options::{DeadLetters, RabbitMqOptions, TopologyMode},
};

/// How many queues are declared at once. None waits for another: a broker may leave one without an answer for a minute.
pub(crate) const AT_ONCE: usize = 32;

/// The queues this backend knows, and what they are declared with.
#[derive(Debug)]
pub(crate) struct Topology {
    pub(super) options: Arc<RabbitMqOptions>,
    known: Mutex<BTreeMap<String, Known>>,
    /// Queues whose drawback was logged.
    weaker: Mutex<BTreeSet<ShortString>>,
}

#[derive(Debug, Clone)]
struct Known {
    config: Arc<QueueConfig>,
    forbidden: Option<Forbidden>,
}

/// Why a queue is not declared any more, and for how long.
#[derive(Debug, Clone)]
pub(crate) struct Forbidden {
    pub(crate) why: String,
    pub(crate) lasts: Lasting,
}

impl Topology {
    pub(crate) fn new(options: Arc<RabbitMqOptions>) -> Self {
        Topology { options, known: Mutex::default(), weaker: Mutex::default() }
    }

    /// Checks queues before anything is made of them.
    pub(crate) fn check(&self, configs: &[QueueConfig]) -> Result<()> {
        // Each by itself, for the first that is wrong is told.
        check_queues(configs, self.options.names())?;
        // What was declared earlier belongs to the same backend: no name may be taken by it either.
        let mut all: BTreeMap<String, QueueConfig> =
            self.lock().iter().map(|(name, known)| (name.clone(), (*known.config).clone())).collect();
        all.extend(configs.iter().map(|config| (config.name.clone(), config.clone())));
        for name in all.keys() {
            let Some((owner, _)) = name.rsplit_once(".delay.") else { continue };
            let is_level = |of: &&QueueConfig| {
                has_levels(of, &self.options)
                    && (0..LEVELS).any(|level| delay_level_name(owner, level) == *name)
            };
            if let Some(of) = all.get(owner).filter(is_level) {
                let why = format!("that is the name of a delay level of queue `{}`", of.name);
                return Err(Error::InvalidQueue { name: name.clone(), why });
            }
        }
        check_queues(&all.into_values().collect::<Vec<_>>(), self.options.names())
    }

    /// How a queue was declared here; `None` for one that was not.
    pub(crate) fn known(&self, queue: &str) -> Option<Arc<QueueConfig>> {
        self.lock().get(queue).map(|known| known.config.clone())
    }

    /// Why a queue was given up on.
    pub(crate) fn forbidden(&self, queue: &str) -> Option<Forbidden> {
        self.lock().get(queue).and_then(|known| known.forbidden.clone())
    }

    /// The queues that were given up on, and why.
    pub(crate) fn all_forbidden(&self) -> Vec<(String, String)> {
        let known = self.lock();
        known.iter().filter_map(|(name, known)| Some((name.clone(), known.forbidden.clone()?.why))).collect()
    }

    /// Remembers a queue that is there, so that it is declared again when it may not be.
    pub(crate) fn remember(&self, config: &QueueConfig) {
        match self.lock().entry(config.name.clone()) {
            Entry::Occupied(mut known) => known.get_mut().forbidden = None,
            Entry::Vacant(place) => {
                warn_of_surprises(config, &self.options);
                place.insert(Known { config: Arc::new(config.clone()), forbidden: None });
            }
        }
    }

    /// Gives a queue up. Whether that is news.
    fn forbid(&self, queue: &str, forbidden: Forbidden) -> bool {
        let mut known = self.lock();
        let Some(known) = known.get_mut(queue) else { return true };
        let is_news = known.forbidden.as_ref().is_none_or(|before| before.why != forbidden.why);
        known.forbidden = Some(forbidden);
        is_news
    }

    /// A queue that was given up on is served again.
    pub(crate) fn allow(&self, queue: &str) {
        if let Some(known) = self.lock().get_mut(queue) {
            known.forbidden = None;
        }
    }

    /// Makes a queue and its dead-letter queue, or looks for them, as the mode says. Gives those that are missing, and not to be
    /// made.
    pub(crate) async fn declare(
        &self,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<Vec<String>, DeclareError> {
        let (mut channel, mut missing) = (channels.take_spare(), Vec::new());
        for shape in self.shapes(config).map_err(refused)? {
            match self.declare_one(&mut channel, channels, &shape).await {
                Err(DeclareError::Refused { missing: true, .. }) => missing.push(shape.name.to_string()),
                // It is there, and its node will be.
                Err(DeclareError::Refused { error: error @ Error::Unavailable { .. }, .. }) => {
                    warn!(queue = config.name, error = with_sources(&error), "gone on without it");
                }
                other => other?,
            }
        }
        let is_asked = self.options.topology != TopologyMode::Assume && missing.is_empty();
        if is_asked && self.known(&config.name).is_some() {
            self.bind_to_levels(&mut channel, channels, config).await?;
        }
        channels.keep_spare(channel);
        Ok(missing)
    }

    /// Declares a queue again that was declared before, on the channel at hand. It can be served without its dead-letter queue:
    /// what is to go there waits.
    pub(crate) async fn declare_again(
        &self,
        channel: &mut Option<Channel>,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        for shape in self.shapes(config).map_err(refused)? {
            match self.declare_one(channel, channels, &shape).await {
                Err(DeclareError::Refused { error, .. }) if shape.name.as_str() != config.name => {
                    let error = with_sources(&error);
                    warn!(
                        queue = config.name,
                        error, "the dead-letter queue can't be had: dead letters will wait"
                    );
                }
                other => other?,
            }
        }
        self.bind_to_levels(channel, channels, config).await
    }

    /// A queue that was made anew has lost its place behind its delay levels.
    async fn bind_to_levels(
        &self,
        channel: &mut Option<Channel>,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        if !has_levels(config, &self.options) {
            return Ok(());
        }
        match make_exchange(open(channel, channels).await?, &config.name, 0).await {
            // Delayed jobs then wait in hold queues.
            Err(DeclareError::Refused { error: Error::AccessRefused { .. }, .. })
                if may_do_without_levels(config, &self.options) =>
            {
                Ok(())
            }
            Err(DeclareError::Refused { error, .. }) => {
                let error = with_sources(&error);
                warn!(
                    queue = config.name,
                    error, "the queue can't be bound to its delay levels: jobs will wait there"
                );
                Ok(())
            }
            other => other,
        }
    }

    /// What there must be for a queue, in the order in which it is made: what leads somewhere comes after that.
    pub(super) fn shapes(&self, config: &QueueConfig) -> Result<Vec<QueueShape>> {
        let (dead, work) =
            (dead_shape(&config.name, config.kind, &self.options)?, work_shape(config, &self.options)?);
        Ok(match (self.options.topology, self.options.dead_letters) {
            (TopologyMode::Assume, _) => vec![],
            (TopologyMode::Declare, DeadLetters::Declare) => vec![dead, work],
            (TopologyMode::Declare, _) | (TopologyMode::Verify, DeadLetters::Reject) => vec![work],
            (TopologyMode::Verify, _) => vec![dead, work],
        })
    }

    /// Declares one queue, or finds one there that will do as well.
    async fn declare_one(
        &self,
        channel: &mut Option<Channel>,
        channels: &Channels,
        shape: &QueueShape,
    ) -> Result<(), DeclareError> {
        let opened = open(channel, channels).await?;
        if self.options.topology == TopologyMode::Verify {
            return verify(opened, shape).await;
        }
        let refused = match (make(opened, shape).await, &shape.or) {
            (Err(refused @ DeclareError::Refused { error: Error::QueueMismatch { .. }, .. }), Some(_)) => {
                refused
            }
            (made, _) => return made,
        };
        let Some(other) = &shape.or else { return Err(refused) };
        match make(open(channel, channels).await?, other).await {
            Err(DeclareError::Refused { .. }) => Err(refused),
            Ok(()) => {
                if let Some(dead) = &other.dead_queue {
                    make_any(open(channel, channels).await?, dead).await?;
                }
                if let Some(drawback) = other.drawback
                    && lock(&self.weaker).insert(other.name.clone())
                {
                    warn!(queue = other.name.as_str(), "{drawback}");
                }
                Ok(())
            }
            lost => lost,
        }
    }

    /// Declares the dead-letter queue of a queue alone, where that is ours to make; it was found missing.
    pub(crate) async fn declare_dead(&self, channels: &Channels, queue: &str) -> Result<(), DeclareError> {
        if self.options.dead_letters != DeadLetters::Declare || self.options.topology != TopologyMode::Declare
        {
            return Ok(());
        }
        let kind = self.known(queue).map_or(QueueKind::Classic, |config| config.kind);
        self.declare_alone(channels, &dead_shape(queue, kind, &self.options).map_err(refused)?).await
    }

    async fn declare_alone(&self, channels: &Channels, shape: &QueueShape) -> Result<(), DeclareError> {
        let mut channel = channels.take_spare();
        let declared = self.declare_one(&mut channel, channels, shape).await;
        channels.keep_spare(channel);
        declared
    }

    /// Makes the queue of the schedules of a queue, or looks for it, as the mode says.
    pub(crate) async fn declare_schedules(
        &self,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        if self.options.topology == TopologyMode::Assume {
            return Ok(());
        }
        self.declare_alone(channels, &schedules_shape(config).map_err(refused)?).await
    }

    /// Makes a control log, or looks for it where nothing is to be made.
    pub(crate) async fn declare_control(&self, channels: &Channels, log: &str) -> Result<(), DeclareError> {
        let shape = control_shape(log).map_err(refused)?;
        let mut channel = None;
        let opened = open(&mut channel, channels).await?;
        match self.options.topology {
            TopologyMode::Declare => make(opened, &shape).await,
            _ => look_for(opened, &shape).await,
        }
    }

    /// Declares again all that was declared. What is refused is told and left out, so that it costs the others nothing.
    ///
    /// # Errors
    ///
    /// When the connection breaks.
    pub(crate) async fn replay(&self, channels: &Channels) -> Result<(), lapin::Error> {
        if self.options.topology != TopologyMode::Declare {
            return Ok(());
        }
        let asked = |known: &&Known| !known.forbidden.as_ref().is_some_and(|f| f.lasts == Lasting::ForEver);
        let wanted: Vec<_> = self.lock().values().filter(asked).map(|known| known.config.clone()).collect();
        let replayed = async |config: &QueueConfig| {
            let mut channel = channels.take_spare();
            let declared = self.declare_again(&mut channel, channels, config).await;
            channels.keep_spare(channel);
            match declared {
                Ok(()) => self.allow(&config.name),
                Err(DeclareError::Lost(error)) => return Err(error),
                Err(refused) => self.note_refusal(&config.name, &refused),
            }
            Ok(())
        };
        let declaring: Vec<_> = wanted.iter().map(|config| replayed(config).boxed()).collect();
        // All of them, also where the connection breaks: the one that broke it is left out next time.
        let at_once = channels.for_declares(AT_ONCE);
        let replayed: Vec<_> = stream::iter(declaring).buffer_unordered(at_once).collect().await;
        channels.close_spare();
        replayed.into_iter().collect()
    }

    /// Tells of a declare that was refused after it had once been granted.
    pub(crate) fn note_refusal(&self, queue: &str, refused: &DeclareError) {
        let DeclareError::Refused { lasts, .. } = refused else { return };
        let why = refused.why();
        let forbidden = Forbidden { why: why.clone(), lasts: *lasts };
        if *lasts == Lasting::ForNow || self.forbid(queue, forbidden) {
            error!(queue, error = why, ?lasts, "queue can't be declared again: the others go on without it");
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Known>> {
        lock(&self.known)
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Checks that a queue exists.
///
/// RabbitMQ 4.3 answers only users who have a permission on the queue, which a producer does not need. Without a
/// permission the queue is assumed to exist.
async fn verify(channel: &Channel, shape: &QueueShape) -> Result<(), DeclareError> {
    match look_for(channel, shape).await {
        Err(DeclareError::Refused { error: error @ Error::AccessRefused { .. }, .. }) => {
            let error = with_sources(&error);
            warn!(
                queue = shape.name.as_str(),
                error, "cannot check whether the queue exists: assuming it does"
            );
            Ok(())
        }
        found => found,
    }
}

/// Makes a queue, or accepts the one that exists, whatever its arguments are.
async fn make_any(channel: &Channel, shape: &QueueShape) -> Result<(), DeclareError> {
    match make(channel, shape).await {
        Err(DeclareError::Refused { error: Error::QueueMismatch { .. }, .. }) => Ok(()),
        made => made,
    }
}

/// An error where queues are missing that are not to be made.
pub(crate) fn none_missing(missing: &[String]) -> Result<(), DeclareError> {
    if missing.is_empty() {
        return Ok(());
    }
    let what = format!(
        "queues are missing on the broker, which this backend was told not to make: {}",
        missing.join(", ")
    );
    Err(DeclareError::Refused { error: failure(what), lasts: Lasting::ForNow, missing: true })
}

/// Says once what its owner should know of a queue.
fn warn_of_surprises(config: &QueueConfig, options: &RabbitMqOptions) {
    let queue = config.name.as_str();
    if options.dead_letters == DeadLetters::Reject {
        warn!(
            queue,
            "dead letters are rejected: without a dead-letter policy for this queue the broker drops them"
        );
    }
    if config.kind == QueueKind::Quorum {
        info!(
            queue,
            "quorum queue: a deferral comes back ahead of the backlog on RabbitMQ 4.3, two for one on 4.0, and in its turn on 3.x"
        );
        if config.ack_timeout.is_some() {
            info!(
                queue,
                "`ack_timeout` needs RabbitMQ 3.12 or later: 3.10 and 3.11 use the node's `consumer_timeout`"
            );
        }
        if options.topology != TopologyMode::Declare {
            let dead = dead_queue_name(queue, &options.dead_suffix);
            warn!(
                queue,
                "the delivery limit of a quorum queue that is not declared here can't be seen: it should be twice `redelivery_limit`, with a dead-letter route to `{dead}`"
            );
        }
    }
}
