//! Settings of a worker: everything that `build()` has resolved, and that stays the same while the worker
//! runs.

use std::{path::PathBuf, sync::Arc, time::Duration};

use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    Delivery, Envelope, QueueConfig, QueueKind,
    backend::QuorumPriorities,
    backend::{Intake, IntakeOwner, IntakeTransport},
    clock::FAR_FUTURE,
    dead_letter::ErasedHook,
    events::{Failure, JobReaders, Message, Program, Reader, unread},
    handler::{layer::Layers, tracking::TrackerHealth},
    job::{binding::subscribes, uniqueness::UNIQUE_METADATA},
    observe::{Observation, Observers, Operation, Scope},
    propagator::Propagation,
    queue::application::Application,
    worker::{former::Former, handlers::registry::Registry, prefetch::window::Bounds, slots::QueueSlots},
};

/// RabbitMQ's default limit on how long a delivery may stay unacknowledged.
pub(crate) const DEFAULT_ACK_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Resolved and checked settings of a worker.
pub(crate) struct Settings {
    /// Consumed queues. Every queue index in the worker refers to this list.
    pub(crate) queues: Vec<ConsumedQueue>,
    /// Indexes of the queues that have a batch handler.
    pub(crate) batch_queues: Vec<usize>,
    /// Finds any queue of the set, by its name or by the name that it drains.
    pub(crate) find_queue: fn(&str) -> Option<QueueConfig>,
    pub(crate) registry: Registry,
    pub(crate) sources: Vec<ConsumedSource>,
    pub(crate) layers: Layers,
    pub(crate) application: Arc<Application>,
    /// True if a layer records tracked jobs.
    pub(crate) has_tracker: bool,
    pub(crate) tracker_health: Arc<TrackerHealth>,
    /// True if a layer releases the keys of unique jobs.
    pub(crate) releases_keys: bool,
    /// The problem of a worker that gets unique jobs without such a layer.
    pub(crate) key_health: Arc<TrackerHealth>,
    pub(crate) dead_letter_hook: Option<Box<dyn ErasedHook>>,
    /// Observers of the worker as a whole.
    pub(crate) observers: Observers,
    pub(crate) propagation: Propagation,
    /// Maximum number of jobs that run at once.
    pub(crate) concurrency: usize,
    /// Time after which a job without a handler becomes a dead letter.
    pub(crate) handler_wait: Duration,
    /// Time after which jobs start although the cancel log can't be read. `None` if they keep waiting.
    pub(crate) cancel_log_wait: Option<Duration>,
    /// File that is touched while the worker is live.
    pub(crate) heartbeat_file: Option<PathBuf>,
    pub(crate) shutdown_timeout: Duration,
    /// True if the worker closes the backend after its run.
    pub(crate) close_backend: bool,
}

impl Settings {
    /// Returns `true` if a job is tracked, and the worker has no tracker.
    #[inline]
    pub(crate) fn lacks_tracker_for(&self, job: &Envelope) -> bool {
        job.is_tracked() && !self.has_tracker
    }

    /// Returns `true` if a job holds a unique key, and no layer releases such keys.
    #[inline]
    pub(crate) fn lacks_key_release_for(&self, job: &Envelope) -> bool {
        !self.releases_keys && job.metadata.contains_key(UNIQUE_METADATA)
    }

    /// Returns `true` if a job shows that a queue without a handler belongs to other workers.
    #[inline]
    pub(crate) fn must_leave(&self, queue: usize, job: &Envelope) -> bool {
        let is_of_own_source = || {
            unread::unwrap(job).is_some_and(|(name, _)| self.sources.iter().any(|source| source.reads(&name)))
        };
        let queue = &self.queues[queue];
        queue.is_handlerless && self.registry.index_for(job, queue.name).is_none() && !is_of_own_source()
    }
}

/// An intake queue that this worker consumes.
pub(crate) struct ConsumedSource {
    pub(crate) intake: Intake,
    pub(crate) reader: Reader,
    /// Index of the queue that it belongs to.
    pub(crate) queue: usize,
    /// The intake queue that a subscription had before a rename.
    pub(crate) former: Option<Former>,
}

impl ConsumedSource {
    /// Returns the name of the queue to which new messages are routed.
    pub(crate) fn name_in_use(&self) -> String {
        let former = self.former.as_ref().filter(|former| former.is_in_use());
        former.map_or_else(|| self.intake.name.clone(), Former::name)
    }

    /// Returns `true` if this source reads the messages of the queue `name`. A dead letter can outlast a rename, so a
    /// subscription accepts its name under any queue of jobs.
    pub(crate) fn reads(&self, name: &str) -> bool {
        self.intake.name == name
            || self.intake.owner == IntakeOwner::Subscription && name.ends_with(self.intake.suffix())
    }

    /// Returns `true` if a message has arrived through a binding that only another release has.
    pub(crate) fn is_foreign(&self, message: &Message, registry: &Registry) -> bool {
        self.has_own_route(message)
            && !subscribes(&self.intake.bindings, &message.routing_key, message.headers.get("CC"))
            && !registry.fanouts.deliver(&self.intake.bindings, (&message.exchange, &message.routing_key))
    }

    /// Finds out whether a message that seems foreign has arrived through a fanout.
    pub(crate) async fn learn_route(
        &self,
        message: &Message,
        registry: &Registry,
        transport: &dyn IntakeTransport,
    ) {
        if self.is_foreign(message, registry) {
            registry
                .fanouts
                .learn(transport, &self.intake.bindings, (&message.exchange, &message.routing_key))
                .await;
        }
    }

    /// Returns `true` if only a subscription's binding can have matched the message's routing key.
    fn has_own_route(&self, message: &Message) -> bool {
        self.intake.owner == IntakeOwner::Subscription && !message.exchange.is_empty()
    }

    /// Returns the job of a message and its delay, as [`Reader::read`] does.
    pub(crate) fn read(
        &self,
        message: &Message,
        fallback_id: Option<Uuid>,
        settings: &Settings,
    ) -> Result<(Envelope, Duration), Failure> {
        let read = self.reader.read(message, fallback_id, settings);
        let (mut job, delay) = read.map_err(|failure| {
            if self.is_foreign(message, &settings.registry) { Failure::Unhandled } else { failure }
        })?;
        if self.has_own_route(message) {
            job.mark_subscribed(
                self.intake.bindings.iter().any(|binding| binding.exchange == message.exchange),
            );
        }
        Ok((job, delay))
    }
}

impl Program for Settings {
    fn readers(&self, job: &str) -> Option<JobReaders> {
        self.registry.find(job).map(|handler| handler.readers)
    }

    fn queue(&self, name: &str) -> Option<QueueConfig> {
        (self.find_queue)(name)
    }
}

/// A queue this worker consumes.
pub(crate) struct ConsumedQueue {
    pub(crate) name: &'static str,
    pub(crate) config: QueueConfig,
    /// `None` unless the worker changes the prefetch while it runs. `config` then has the first prefetch.
    pub(crate) auto: Option<Bounds>,
    pub(crate) slots: QueueSlots,
    /// True if this worker has no handler for the queue.
    pub(crate) is_handlerless: bool,
    /// Most by which the backend rounds a delay up.
    pub(crate) delay_step: Duration,
    /// The schedule queue from before a rename.
    pub(crate) former_schedules: Option<Former>,
    /// Observers of this queue, and of its jobs that have no handler.
    pub(crate) observers: Observers,
}

impl ConsumedQueue {
    pub(crate) fn new(name: &'static str, config: QueueConfig, observers: &Observers) -> Self {
        ConsumedQueue {
            name,
            config,
            auto: None,
            slots: QueueSlots::ALL,
            is_handlerless: false,
            delay_step: Duration::ZERO,
            former_schedules: None,
            observers: observers.within(Scope::Queue(name)),
        }
    }

    /// Returns the queue after which the schedule queue and the locks of its runs are named now.
    pub(crate) fn schedule_owner(&self) -> &str {
        let former = self.former_schedules.as_ref().filter(|former| former.is_in_use());
        former.map_or(self.name, |former| &former.owner)
    }

    /// Reports an event to the queue's observers. Events of a job go through `DeliveryContext`.
    pub(crate) fn notify(&self, observation: &Observation<'_>) {
        self.observers.tell(observation);
    }

    /// Reports a received delivery to the observers, with its lateness if it comes from a delay.
    pub(crate) fn notify_delivered(&self, delivery: &dyn Delivery) {
        if self.observers.is_empty() {
            return;
        }
        let deferral_priority =
            if self.config.deferral_keeps_priority { 0 } else { self.config.deferral_priority() };
        let wait = |late| (Operation::of_delayed(delivery.envelope(), deferral_priority), late);
        let late = if delivery.redelivered() { None } else { delivery.overdue().map(wait) };
        self.notify(&Observation::Delivered { queue: self.name, late });
    }

    /// Returns `true` if the queue or one of its handlers has a rate that all workers share.
    pub(crate) fn needs_permits(&self, registry: &Registry) -> bool {
        self.config.shared_rate().is_some()
            || registry.iter().any(|handler| handler.queue == self.name && handler.rate.is_some())
    }

    /// Returns the maximum time that a delivery may wait in the backlog: half of the ack timeout.
    pub(crate) fn max_pending_time(&self) -> Duration {
        self.config.ack_timeout.map_or(DEFAULT_ACK_TIMEOUT, |timeout| timeout.min(FAR_FUTURE)) / 2
    }

    /// Returns the time limit of an attempt that has no other.
    pub(crate) fn default_job_timeout(&self) -> Duration {
        self.max_pending_time() * 2 / 3
    }

    /// Returns the time that a delivery has spent in the backlog, from the end of its maximum time there.
    pub(crate) fn waited(&self, overdue_at: Instant, now: Instant) -> Duration {
        self.max_pending_time().saturating_sub(overdue_at.saturating_duration_since(now))
    }

    /// Maps a job's priority to the level that the broker uses. A queue with shards has no priorities of its own, but its
    /// deferred jobs are in the higher of a quorum queue's two classes.
    pub(crate) fn effective_priority(&self, priority: u8) -> u8 {
        match (self.config.highest_priority(), self.config.kind) {
            (Some(_), _) => priority.min(self.config.deferral_priority()),
            (None, QueueKind::Quorum) => QuorumPriorities::TwoClasses.class_of(priority),
            (None, _) => 0,
        }
    }
}
