//! A backend within the process, as strict as a broker: for tests, and for a first run without one.

use std::{
    any::Any,
    collections::{HashMap, hash_map::Entry as MapEntry},
    fmt,
    sync::{Arc, PoisonError, RwLock, atomic::Ordering::SeqCst},
    time::Duration,
};

use futures_util::StreamExt;

use crate::{
    BoxFuture,
    backend::{Backend, DeliveryStream, Health},
    cancellation::Cancellation,
    control_log::Joining,
    envelope::Envelope,
    error::{Error, Result},
    operate::Operate,
    queue::{QueueConfig, QueueName, QueueSuffixes, validate_queues},
    recurring::{Listing, TakingSeat},
};

mod delay;
mod schedule_queue;
mod control;
mod body;
mod dead_letters;
mod queue;
mod arguments;
mod schedule_subscription;
mod history;
mod delivery;
mod operate;

pub use history::AckKind;

use delay::deferral_delay;
use delivery::Consumer;
use history::AckHistory;
use queue::{MemoryQueue, Message, check_size};

/// A backend within the process, with the contract of the RabbitMQ backend: priorities, prefetch, delays, TTL,
/// redelivery and its count, dead letters, and the same refusals.
///
/// Delays are exact (RabbitMQ's are rounded up) and run on tokio's clock, so that a paused clock works. A clone shares
/// the queues.
///
/// For tests it tells what is where. Every such look is a snapshot, takes the variant of a queue set or a name, and panics
/// for a queue that was never declared here, for a wrong name would look like an empty queue.
///
/// ```
/// # extern crate queuey_core as queuey;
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

#[derive(Default)]
struct Shared {
    queues: RwLock<HashMap<String, Arc<MemoryQueue>>>,
    history: Arc<AckHistory>,
    control: control::ControlLogs,
    /// Fires when the backend is closed: what is in hand then is lost.
    closed: Arc<Cancellation>,
}

impl MemoryBackend {
    /// A backend with no queues.
    pub fn new() -> Self {
        Self::default()
    }

    /// The jobs that are ready on a queue, the next one first. Those in a worker's hands are not among them.
    #[track_caller]
    pub fn pending(&self, queue: impl QueueName) -> Vec<Envelope> {
        self.0.expect_queue(queue.queue_name()).ready()
    }

    /// How many jobs of a queue are in the hands of workers.
    #[track_caller]
    pub fn unsettled(&self, queue: impl QueueName) -> usize {
        self.0.expect_queue(queue.queue_name()).unsettled.load(SeqCst)
    }

    /// Whether these queues have nothing ready, held or in the hands of workers, all at one instant; foreign messages
    /// count too.
    #[track_caller]
    pub fn is_idle(&self, queues: &[impl QueueName]) -> bool {
        let mut declared = Vec::with_capacity(queues.len());
        // A closure would be shown as the caller.
        for queue in queues {
            declared.push(self.0.expect_queue(queue.queue_name()));
        }
        let activity_counts =
            || declared.iter().map(|queue| queue.activity_if_idle()).collect::<Option<Vec<u64>>>();
        // A job may go from one queue to another between two looks; then something came in.
        activity_counts().is_some_and(|first| activity_counts().as_ref() == Some(&first))
    }

    /// The jobs that are held for a queue, the first one due first.
    #[track_caller]
    pub fn deferred(&self, queue: impl QueueName) -> Vec<Envelope> {
        self.0.expect_queue(queue.queue_name()).delayed()
    }

    /// The dead letters of a queue with their reasons, the oldest first.
    #[track_caller]
    pub fn dead_letters(&self, queue: impl QueueName) -> Vec<(Envelope, String)> {
        self.0.expect_queue(queue.queue_name()).dead_letters()
    }

    /// The messages of a queue that were no jobs, byte for byte with the reason, the oldest first.
    #[track_caller]
    pub fn malformed(&self, queue: impl QueueName) -> Vec<(Vec<u8>, String)> {
        self.0.expect_queue(queue.queue_name()).malformed()
    }

    /// Everything of a queue that was acknowledged, whatever came of it, the oldest first; as far as
    /// [`settled`](Self::settled) goes back.
    #[track_caller]
    pub fn acked(&self, queue: impl QueueName) -> Vec<Envelope> {
        self.0.history.for_queue(&self.0.expect_queue(queue.queue_name()), |_| true)
    }

    /// The jobs of a queue that were done, the oldest first; as far as [`settled`](Self::settled) goes back.
    #[track_caller]
    pub fn succeeded(&self, queue: impl QueueName) -> Vec<Envelope> {
        self.0.history.for_queue(&self.0.expect_queue(queue.queue_name()), |kind| kind == AckKind::Succeeded)
    }

    /// The attempts of a queue that were retried, as they were before the retry, the oldest first; as far as
    /// [`settled`](Self::settled) goes back.
    #[track_caller]
    pub fn retried(&self, queue: impl QueueName) -> Vec<Envelope> {
        self.0.history.for_queue(&self.0.expect_queue(queue.queue_name()), |kind| kind == AckKind::Retried)
    }

    /// Everything that was acknowledged on any queue with what came of it, the oldest first; the last 10,000,
    /// or as many of them as have 64 MiB.
    pub fn settled(&self) -> Vec<(Envelope, AckKind)> {
        self.0.history.all()
    }

    /// The names of the queues, sorted; their dead-letter queues are not among them.
    pub fn queue_names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.0.queues().keys().cloned().collect();
        names.sort_unstable();
        names
    }

    /// How a queue was first declared, if it was.
    pub fn queue_config(&self, queue: impl QueueName) -> Option<QueueConfig> {
        self.0.queues().get(queue.queue_name()).map(|queue| queue.config().clone())
    }

    /// Whether it was closed.
    pub fn is_closed(&self) -> bool {
        self.0.closed.is_cancelled()
    }

    /// Puts any bytes on a queue, as a foreign client may. What is no envelope is put aside when it is delivered.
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
    fn queues(&self) -> std::sync::RwLockReadGuard<'_, HashMap<String, Arc<MemoryQueue>>> {
        self.queues.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// A queue to look at.
    #[track_caller]
    fn expect_queue(&self, name: &str) -> Arc<MemoryQueue> {
        let queues = self.queues();
        let Some(queue) = queues.get(name) else {
            let mut names: Vec<&str> = queues.keys().map(String::as_str).collect();
            names.sort_unstable();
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
        self.queues().get(queue).cloned().ok_or_else(|| Error::UnknownQueue(queue.to_owned()))
    }

    fn declare(&self, configs: &[QueueConfig]) -> Result<()> {
        self.ensure_open()?;
        let mut queues = self.queues.write().unwrap_or_else(PoisonError::into_inner);
        let others = queues.values().map(|queue| queue.config());
        let others = others.filter(|other| configs.iter().all(|config| config.name != other.name));
        let all: Vec<QueueConfig> = configs.iter().chain(others).cloned().collect();
        validate_queues(&all, QueueSuffixes::DEFAULT)?;
        for config in configs {
            if let Some(existing) = queues.get(&config.name) {
                existing.check_equivalent(config)?;
            }
        }
        for config in configs {
            if let MapEntry::Vacant(entry) = queues.entry(config.name.clone()) {
                entry.insert(Arc::new(MemoryQueue::new(config.clone())));
            }
        }
        Ok(())
    }

    fn publish(&self, envelope: &Envelope, delay: Option<Duration>) -> Result<()> {
        self.ensure_open()?;
        envelope.check()?;
        let queues = self.queues();
        let Some(queue) = queues.get(&envelope.queue) else {
            let queue = envelope.queue.clone();
            return Err(match delay {
                None => Error::Unroutable { job_id: envelope.job_id, queue },
                Some(_) => Error::UnknownQueue(queue),
            });
        };
        queue.publish(envelope.clone(), delay.unwrap_or(Duration::ZERO))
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
            Ok(Consumer::subscribe(
                declared.clone(),
                declared,
                &self.0.history,
                &self.0.closed,
                queue.prefetch,
            ))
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
            let old = self.0.queues().get(old).cloned().ok_or_else(|| Error::NoQueue(old.to_owned()))?;
            let deliveries =
                Consumer::subscribe(old, declared, &self.0.history, &self.0.closed, queue.prefetch);
            Ok(Box::pin(deliveries.take_until(stop)) as DeliveryStream)
        })
    }

    fn prepare_schedules<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { queues.iter().try_for_each(|queue| self.0.get_queue(&queue.name).map(drop)) })
    }

    fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a> {
        Box::pin(async move {
            Ok(schedule_subscription::subscribe(self.0.get_queue(&queue.name)?, self.0.closed.clone()))
        })
    }

    fn schedules<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Listing>> {
        Box::pin(async move { Ok(self.0.get_queue(queue)?.schedules.listing()) })
    }

    fn prepare_control<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async { self.0.ensure_open() })
    }

    fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a> {
        Box::pin(async move {
            self.0.ensure_open()?;
            Ok(self.0.control.join(log, self.0.closed.clone()))
        })
    }

    fn operator(self: Arc<Self>) -> Option<Box<dyn Any>> {
        Some(Box::new(self as Arc<dyn Operate>))
    }

    fn health(&self) -> BoxFuture<'_, Health> {
        Box::pin(async move {
            let queues = self.0.queues();
            let consumed = queues.values().filter(|queue| queue.consumers() > 0);
            let mut health = Health { connected: !self.is_closed(), ..Health::default() };
            if health.connected {
                health.consuming = consumed.map(|queue| queue.config().name.clone()).collect();
                health.consuming.sort_unstable();
            }
            health
        })
    }

    fn close(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.0.closed.cancel();
            self.0.queues().values().for_each(|queue| queue.wake_all());
            Ok(())
        })
    }
}

impl fmt::Debug for MemoryBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryBackend").field("queues", &self.queue_names()).finish_non_exhaustive()
    }
}
