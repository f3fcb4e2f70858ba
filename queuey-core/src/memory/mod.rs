//! An in-process backend that is as strict as a broker, for tests and for trying queuey out.

use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Duration,
};

use futures_util::StreamExt;
use parking_lot::RwLock;
use queuey_syntax::auxiliary::Auxiliary;
use uuid::Uuid;

use crate::{
    Backend, BoxFuture, DeliveryStream, Envelope, Error, Health, QueueConfig, QueueName, Result,
    backend::{Inbox, IntakeTransport, LocalLocks, Lock, ShardTransport},
    cancel::CancelStreams,
    control::Joining,
    operate::Operate,
    permits::PermitTransport,
    queue::{QueueSuffixes, validate_queues},
    recurring::{Listing, TakingSeat},
    signal::Signal,
};

mod delay;
mod ack_timer;
mod single_active;
mod control;
mod cancel;
mod permits;
mod body;
mod dead_letters;
mod queue;
mod arguments;
mod schedules;
mod history;
mod delivery;
mod delay_browser;
mod job_browser;
mod operate;
mod exchanges;
mod shard;
mod shard_consumer;
mod shard_transport;
mod shard_routes;

pub use history::AckKind;

use delay::deferral_delay;
use delivery::{AllQueues, Consumer};
use history::AckHistory;
use queue::{MemoryQueue, Message, check_size};

/// An in-process backend that behaves like the RabbitMQ backend: priorities, prefetch, delays, TTL,
/// redelivery counts, dead letters and errors.
///
/// Delays are exact, whereas RabbitMQ's are rounded up. They use tokio's clock, so tests can pause time.
/// A deferral of zero waits one second, as on RabbitMQ.
///
/// Clones share their queues. All waiting jobs stay in your process, without a limit.
///
/// Inspection methods such as [`pending`](Self::pending) return a snapshot. They take a variant of a queue
/// set or a queue name.
///
/// # Panics
///
/// Methods that inspect a queue's messages panic if the queue was never declared on this backend. A
/// misspelled name would otherwise look like an empty queue.
///
/// # Examples
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> queuey::Result<()> {
/// use queuey::{Backend, Envelope, MemoryBackend, QueueConfig};
///
/// let backend = MemoryBackend::new();
/// backend.declare(&[QueueConfig::new("emails")]).await?;
/// backend.publish(&Envelope::raw("emails.send", "emails", Default::default()), None).await?;
/// assert_eq!(backend.pending("emails").len(), 1);
/// assert!(backend.dead_letters("emails").is_empty());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Default)]
pub struct MemoryBackend(Arc<Shared>);

// The locks of parking_lot lack these traits, on which programs may rely.
impl std::panic::UnwindSafe for MemoryBackend {}
impl std::panic::RefUnwindSafe for MemoryBackend {}

#[derive(Default)]
struct Shared {
    queues: Arc<AllQueues>,
    /// The latest configuration of each queue. A queue itself keeps its first.
    declared: RwLock<BTreeMap<String, QueueConfig>>,
    inbox: Arc<Inbox>,
    shards: RwLock<BTreeMap<String, Arc<shard::Shard>>>,
    shard_routes: shard_routes::ShardRoutes,
    /// The numbers of shards and the largest prefetch of each ordered queue.
    shard_counts: RwLock<BTreeMap<String, shard_transport::ShardRecord>>,
    /// The names of the schedule queues, whose content is in their work queues.
    schedule_queues: RwLock<BTreeSet<String>>,
    history: Arc<AckHistory>,
    control: control::ControlLogs,
    cancel_streams: cancel::StreamMap,
    permits: permits::PermitQueues,
    locks: LocalLocks,
    exchanges: exchanges::Exchanges,
    /// Fires when the backend is closed. Unsettled deliveries are then lost.
    closed: Arc<Signal>,
    /// See `Backend::has_memory_address`.
    has_address: bool,
}

impl MemoryBackend {
    /// Creates a backend without queues.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates the backend of an address `memory://`.
    #[doc(hidden)]
    pub fn for_address() -> Self {
        MemoryBackend(Arc::new(Shared { has_address: true, ..Shared::default() }))
    }

    /// Returns the ready jobs of a queue in delivery order. Excludes delayed and in-flight jobs.
    #[track_caller]
    pub fn pending(&self, queue: impl QueueName) -> Vec<Envelope> {
        self.0.expect_with_shards(queue.queue_name()).iter().flat_map(|queue| queue.ready()).collect()
    }

    /// Returns the number of jobs of a queue that are delivered but not yet settled.
    #[track_caller]
    pub fn unsettled(&self, queue: impl QueueName) -> usize {
        self.0.expect_with_shards(queue.queue_name()).iter().map(|queue| queue.unsettled.load(SeqCst)).sum()
    }

    /// Returns true if, at one instant, these queues have no ready, delayed or unsettled messages. Malformed
    /// messages and intake queues count too.
    #[track_caller]
    pub fn is_idle(&self, queues: &[impl QueueName]) -> bool {
        let mut declared = Vec::with_capacity(queues.len());
        // With a closure, `track_caller` would report the closure as the location of a panic.
        for queue in queues {
            declared.extend(self.0.expect_with_shards(queue.queue_name()));
        }
        let names = Vec::from_iter(queues.iter().map(QueueName::queue_name));
        let activity_counts = || {
            let intakes = self.0.exchanges.borrow().activity_if_idle(&names);
            declared
                .iter()
                .map(|queue| queue.activity_if_idle())
                .chain([intakes])
                .collect::<Option<Vec<u64>>>()
        };
        // The queues are checked one by one, and a job may move between them meanwhile. Equal activity counts
        // in two passes rule that out.
        activity_counts().is_some_and(|first| activity_counts().as_ref() == Some(&first))
    }

    /// Returns the delayed jobs of a queue, including retries, ordered by due time.
    #[track_caller]
    pub fn deferred(&self, queue: impl QueueName) -> Vec<Envelope> {
        let queues = self.0.expect_with_shards(queue.queue_name());
        let delayed: BTreeMap<_, _> = queues.iter().flat_map(|queue| queue.delayed()).collect();
        delayed.into_values().collect()
    }

    /// Returns the time until the next delayed job of a queue is due. It is zero while a job is ready or unsettled, and
    /// [`Duration::MAX`] without a job.
    #[track_caller]
    pub fn time_until_work(&self, queue: impl QueueName) -> Duration {
        self.0
            .expect_with_shards(queue.queue_name())
            .iter()
            .map(|queue| queue.time_until_work())
            .fold(Duration::MAX, Duration::min)
    }

    /// Makes the delayed jobs of a queue due earlier, for a test that can't pause the clock.
    #[track_caller]
    pub fn advance_delays(&self, queue: impl QueueName, by: Duration) {
        self.0.expect_with_shards(queue.queue_name()).iter().for_each(|queue| queue.advance_delays(by));
    }

    /// Returns the dead-lettered jobs of a queue with their reasons, the oldest first.
    #[track_caller]
    pub fn dead_letters(&self, queue: impl QueueName) -> Vec<(Envelope, String)> {
        self.0.expect_queue(queue.queue_name()).with_dead_letters(|dead| dead.jobs())
    }

    /// Returns the body and parse error of each dead-lettered malformed message of a queue, the oldest first.
    #[track_caller]
    pub fn malformed(&self, queue: impl QueueName) -> Vec<(Vec<u8>, String)> {
        self.0.expect_queue(queue.queue_name()).with_dead_letters(|dead| dead.malformed())
    }

    /// Returns a queue's deliveries in the [`settled`](Self::settled) history, the oldest first.
    #[track_caller]
    pub fn acked(&self, queue: impl QueueName) -> Vec<Envelope> {
        self.0.history.for_queue(&self.0.expect_queue(queue.queue_name()), |_| true)
    }

    /// Returns a queue's succeeded jobs in the [`settled`](Self::settled) history, the oldest first.
    #[track_caller]
    pub fn succeeded(&self, queue: impl QueueName) -> Vec<Envelope> {
        self.0.history.for_queue(&self.0.expect_queue(queue.queue_name()), |kind| kind == AckKind::Succeeded)
    }

    /// Returns a queue's retried attempts in the [`settled`](Self::settled) history, the oldest first. Each
    /// envelope is that of the failed attempt.
    #[track_caller]
    pub fn retried(&self, queue: impl QueueName) -> Vec<Envelope> {
        self.0.history.for_queue(&self.0.expect_queue(queue.queue_name()), |kind| kind == AckKind::Retried)
    }

    /// Returns the succeeded, retried, deferred and discarded deliveries of all queues, the oldest first. The
    /// history keeps the last 10,000 deliveries, up to 64 MiB.
    pub fn settled(&self) -> Vec<(Envelope, AckKind)> {
        self.0.history.all()
    }

    /// Returns the sorted names of the declared queues, without dead-letter queues.
    pub fn queue_names(&self) -> Vec<String> {
        self.0.queues.read().keys().cloned().collect()
    }

    /// Returns the configuration that a queue was first declared with, or `None` if it is undeclared.
    pub fn queue_config(&self, queue: impl QueueName) -> Option<QueueConfig> {
        self.0.queues.read().get(queue.queue_name()).map(|queue| queue.config().clone())
    }

    /// Returns true if the backend was closed.
    pub fn is_closed(&self) -> bool {
        self.0.closed.is_cancelled()
    }

    /// Publishes raw bytes, as another client could. An invalid envelope is dead-lettered on delivery.
    ///
    /// # Errors
    ///
    /// [`Error::UnknownQueue`], [`Error::TooLarge`], [`Error::ShutDown`].
    pub fn publish_bytes(&self, queue: impl QueueName, body: impl Into<Vec<u8>>) -> Result<()> {
        let body = body.into();
        check_size(body.len())?;
        self.0.get_queue(queue.queue_name())?.push(Message::from_bytes(body));
        Ok(())
    }
}

impl Shared {
    /// Creates the schedule queue of `config`, and returns the work queue, which has its content.
    fn declare_schedules(&self, config: &QueueConfig) -> Result<Arc<MemoryQueue>> {
        let queue = self.get_queue(&config.name)?;
        self.schedule_queues.write().insert(Auxiliary::Schedules.name(&config.name));
        Ok(queue)
    }

    /// Returns the work queue that has the content of a schedule queue.
    fn schedule_owner(&self, name: &str) -> Result<Arc<MemoryQueue>> {
        let owner = Auxiliary::Schedules.owner(name).filter(|_| self.schedule_queues.read().contains(name));
        let owner = owner.and_then(|owner| self.queues.read().get(owner).cloned());
        owner.ok_or_else(|| Error::NoQueue(name.to_owned()))
    }

    fn has_stream(&self, name: &str) -> bool {
        self.control.contains(name) || self.cancel_streams.lock().contains_key(name)
    }

    /// Returns a queue for inspection. Panics if it is undeclared.
    #[track_caller]
    fn expect_queue(&self, name: &str) -> Arc<MemoryQueue> {
        let queues = self.queues.read();
        let Some(queue) = queues.get(name) else {
            let names: Vec<&str> = queues.keys().map(String::as_str).collect();
            let listed =
                if names.is_empty() { "none".to_owned() } else { format!("`{}`", names.join("`, `")) };
            panic!(
                "queue `{name}` was never declared on this backend, so there is nothing to look at; declared: {listed}"
            );
        };
        queue.clone()
    }

    fn ensure_open(&self) -> Result<()> {
        if self.closed.is_cancelled() { Err(Error::ShutDown) } else { Ok(()) }
    }

    fn get_queue(&self, queue: &str) -> Result<Arc<MemoryQueue>> {
        self.ensure_open()?;
        self.queues.read().get(queue).cloned().ok_or_else(|| Error::UnknownQueue(queue.to_owned()))
    }

    fn declare(&self, configs: &[QueueConfig]) -> Result<()> {
        self.ensure_open()?;
        let mut queues = self.queues.write();
        let others = queues.values().map(|queue| queue.config());
        let others = others.filter(|other| configs.iter().all(|config| config.name != other.name));
        let all: Vec<QueueConfig> = configs.iter().chain(others).cloned().collect();
        validate_queues(&all, QueueSuffixes::DEFAULT)?;
        let existing = configs.iter().filter_map(|config| Some((&**queues.get(&config.name)?, config)));
        arguments::check_equivalent(&Vec::from_iter(existing))?;
        for config in configs {
            self.declared.write().insert(config.name.clone(), config.clone());
            self.declare_shards(config);
            self.record_shard_counts(config);
            let new = || Arc::new(MemoryQueue::new(config.clone()));
            let queue = queues.entry(config.name.clone()).or_insert_with(new);
            self.switch_shard_routes(queue, config);
        }
        Ok(())
    }

    fn subscribe(
        &self,
        queue: Arc<MemoryQueue>,
        successors: Arc<MemoryQueue>,
        config: &QueueConfig,
    ) -> DeliveryStream {
        // The consumer of an ordered queue only moves jobs to the shards, so its acks stay out of the history.
        let history = if config.shards.is_some() { &Arc::default() } else { &self.history };
        Consumer::subscribe((queue, successors), &self.queues, history, &self.closed, config.prefetch)
    }

    fn publish(&self, envelope: &Envelope, delay: Option<Duration>) -> Result<()> {
        self.ensure_open()?;
        envelope.check()?;
        if let Some(shard) = envelope.shard()
            && delay.is_none_or(|delay| delay.is_zero())
        {
            return self.publish_to_shard(envelope, shard);
        }
        let queues = self.queues.read();
        let Some(queue) = queues.get(&envelope.queue) else {
            if let Some(route) = envelope.event_route() {
                return exchanges::publish_event(&self.exchanges, envelope, route);
            }
            let queue = envelope.queue.clone();
            return Err(match delay {
                None => Error::Unroutable { job_id: envelope.job_id, queue },
                Some(_) => Error::UnknownQueue(queue),
            });
        };
        let shard = self.shard_routes.find(envelope);
        shard.as_ref().unwrap_or(queue).publish(envelope.clone(), delay.unwrap_or(Duration::ZERO))
    }
}

impl Backend for MemoryBackend {
    fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.0.declare(queues) })
    }

    fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.0.publish(envelope, delay) })
    }

    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(async move { envelopes.iter().map(|envelope| self.0.publish(envelope, None)).collect() })
    }

    fn defer<'a>(&'a self, envelope: &'a Envelope, delay: Duration) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.0.publish(envelope, Some(deferral_delay(delay))) })
    }

    fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>> {
        Box::pin(async move {
            let declared = self.0.get_queue(&queue.name)?;
            Ok(self.0.subscribe(declared.clone(), declared, queue))
        })
    }

    fn consume_old<'a>(
        &'a self,
        queue: &'a QueueConfig,
        old: &'a str,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        Box::pin(async move {
            let declared = self.0.get_queue(&queue.name)?;
            let old = self.0.queues.read().get(old).cloned().ok_or_else(|| Error::NoQueue(old.to_owned()))?;
            Ok(self.0.subscribe(old, declared, queue).take_until(stop).boxed())
        })
    }

    fn prepare_schedules<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { queues.iter().try_for_each(|queue| self.0.declare_schedules(queue).map(drop)) })
    }

    fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a> {
        Box::pin(async move {
            let declared = self.0.declare_schedules(queue)?;
            let shards = self.0.shard_queues(queue);
            Ok(schedules::subscribe(declared.clone(), declared, shards, self.0.closed.clone()))
        })
    }

    fn take_former_seat<'a>(&'a self, queue: &'a QueueConfig, former: &'a str) -> TakingSeat<'a> {
        Box::pin(async move {
            let declared = self.0.get_queue(&queue.name)?;
            let owner = self.0.schedule_owner(&Auxiliary::Schedules.name(former))?;
            Ok(schedules::subscribe(owner, declared, self.0.shard_queues(queue), self.0.closed.clone()))
        })
    }

    fn has_queue<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>> {
        let exists = self.0.schedule_owner(name).is_ok() || self.0.exchanges.borrow().count(name).is_some();
        Box::pin(async move { self.0.ensure_open().map(|()| exists) })
    }

    fn has_stream<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { self.0.ensure_open().map(|()| self.0.has_stream(name)) })
    }

    fn schedules<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Listing>> {
        Box::pin(async move { Ok(schedules::listing(&*self.0.get_queue(queue)?)) })
    }

    fn try_lock<'a>(&'a self, queue: &'a str, name: &'a str) -> BoxFuture<'a, Result<Option<Lock>>> {
        Box::pin(async { self.0.ensure_open().map(|()| self.0.locks.try_lock(queue, name)) })
    }

    fn prepare_control<'a>(&'a self, log: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async { self.0.ensure_open().map(|()| self.0.control.declare(log)) })
    }

    fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a> {
        Box::pin(async move {
            self.0.ensure_open()?;
            Ok(self.0.control.join(log, self.0.closed.clone()))
        })
    }

    fn shard_transport(&self) -> Arc<dyn ShardTransport> {
        Arc::new(self.clone())
    }

    fn intake_transport(&self) -> Arc<dyn IntakeTransport> {
        Arc::new(self.clone())
    }

    fn reply_inbox(&self) -> BoxFuture<'_, Result<Arc<Inbox>>> {
        Box::pin(async { self.0.ensure_open().map(|()| self.0.inbox.clone()) })
    }

    fn publish_reply<'a>(&'a self, _: &'a str, job_id: Uuid, body: Vec<u8>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { check_size(body.len()).map(|()| self.0.inbox.deliver(job_id, body)) })
    }

    fn cancel_streams(&self) -> Arc<dyn CancelStreams> {
        let streams = self.0.cancel_streams.clone();
        let closed = self.0.closed.clone();
        Arc::new(cancel::MemoryStreams { streams, closed })
    }

    fn operator(self: Arc<Self>) -> Option<Box<dyn Any>> {
        Some(Box::new(self as Arc<dyn Operate>))
    }

    fn permit_transport(&self) -> &dyn PermitTransport {
        &self.0.permits
    }

    fn declared_queues(&self) -> Vec<QueueConfig> {
        self.0.declared.read().values().cloned().collect()
    }

    fn has_memory_address(&self) -> bool {
        self.0.has_address
    }

    fn highest_strict_priority(&self, queue: &QueueConfig) -> u8 {
        queue::highest_priority(queue)
    }

    fn count_ready_jobs<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            let events = self.0.exchanges.borrow().count(queue);
            match events {
                Some(events) => Ok(events),
                None => Ok(crate::operate::Operate::level(self, queue).await?.ready),
            }
        })
    }

    fn may_have_idle_consumer<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            crate::operate::Operate::level(self, queue)
                .await
                .map(|level| level.ready == 0 && level.consumers > 1)
        })
    }

    fn health(&self) -> BoxFuture<'_, Health> {
        Box::pin(async move {
            let queues = self.0.queues.read();
            let consumed = queues.values().filter(|queue| queue.consumers() > 0);
            let mut health = Health { connected: !self.is_closed(), ..Health::default() };
            if health.connected {
                health.consuming = consumed.map(|queue| queue.config().name.clone()).collect();
            }
            health
        })
    }

    fn close(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.0.closed.cancel();
            self.0.inbox.close();
            self.0.queues.read().values().for_each(|queue| queue.wake_all());
            Ok(())
        })
    }
}

impl fmt::Debug for MemoryBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryBackend").field("queues", &self.queue_names()).finish_non_exhaustive()
    }
}
