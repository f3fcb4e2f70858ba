//! [`RabbitMqBackend`], which implements [`Backend`] by delegating to the other modules.

use std::{
    any::Any,
    fmt,
    sync::{Arc, Once},
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;
use queuey_core::{
    __private::Resizes,
    Backend, BoxFuture, DeliveryStream, Envelope, Error, Health, QueueConfig, Reconnecting, Result,
    backend::{Inbox, IntakeTransport, Lock, QuorumPriorities, ShardTransport},
    cancel::CancelStreams,
    control::Joining,
    operate::Operate,
    permits::PermitTransport,
    recurring::{Listing, Seated, TakingSeat},
};
use tokio::sync::OnceCell;
use tokio_util::sync::DropGuard;
use uuid::Uuid;

mod connect;
mod declare;
mod batch;
mod health;
mod cancel;
mod intakes;
mod kinds;
mod locks;
mod source_locks;
mod stand_ins;
mod operate;
mod partitions;
mod permits;
mod probes;
mod server;
mod rare_queues;
mod renewal;
mod reserve;
mod shard_counts;
mod shards;

use crate::{
    amqp::{
        connection::{ConnectionHandle, Dialler, SideConnection},
        message::{Message, short_name},
    },
    consumer::{Consumers, Controls},
    context::BackendContext,
    control::{join_control, prepare_control},
    delay::DelayRequest,
    delivery::{ConsumeTarget, SettleServices},
    error::{failure, format_error_chain},
    replies::Replies,
    schedules::{schedules, take_seat},
    topology::ShardRoute,
};

/// Time that `close` waits for pending acks to reach the broker, which can take several round trips.
const FINAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// A [`Backend`] for RabbitMQ, tested with versions 3.13, 4.0, 4.2 and 4.3.
///
/// Clones share the connections. They close when the backend is closed or its last clone is dropped.
///
/// The broker closes a channel when it refuses a request, and a connection can open only a limited number of
/// channels in its lifetime. Before that limit, the backend switches to a new connection without interrupting
/// jobs.
///
/// ```no_run
/// # async fn example() -> queuey_core::Result<()> {
/// use queuey::{RabbitMqBackend, RabbitMqOptions};
///
/// let options = RabbitMqOptions::default().connection_name("mailer");
/// let backend = RabbitMqBackend::with_options("amqp://mailer:secret@broker/production", options).await?;
/// let backend = std::sync::Arc::new(backend); // for a worker, a producer or a store
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct RabbitMqBackend(Arc<Shared>);

/// State shared by all clones of a backend.
struct Shared {
    context: BackendContext,
    dialler: Dialler,
    services: Arc<SettleServices>,
    replies: Replies,
    /// Set once a start with `retry_first_connect` has seen a connection.
    was_connected: OnceCell<()>,
    /// Consume connection, opened on first use. It is separate because a broker that throttles publishers
    /// stops reading from their connections, which would also block acks.
    consuming: OnceCell<ConnectionHandle>,
    /// Failed attempts to open the consume connection. `None` before the first attempt and after a success.
    consume_connect_failure: Mutex<Option<Reconnecting>>,
    consumers: Arc<Consumers>,
    /// Starts the reservation of channels on the publish connection.
    reserving: Once,
    /// Connection for the permit queues.
    rates: SideConnection,
    /// Connection for streams that have no replica on the node of the consume connection.
    other_node: SideConnection,
    /// Connection for the intake queues and the sources that one worker at a time consumes.
    intakes: SideConnection,
    /// Connection for all other sources.
    plain_sources: SideConnection,
    intake_bodies: Arc<queuey_core::__private::Spill>,
    shard_counts: shard_counts::ShardCounts,
    found_queues: rare_queues::FoundQueues,
    renewals: renewal::Renewals,
    locks: Arc<locks::OwnLocks>,
    server: server::Server,
    watched_queues: partitions::WatchedQueues,
    /// The backends that close with this one, such as that of a dashboard.
    dependents: Mutex<Vec<std::sync::Weak<Shared>>>,
    /// Stops all background tasks when the last clone is dropped.
    _close_guard: DropGuard,
}

impl RabbitMqBackend {
    /// Runs a `request` that no alarm holds up, for at most `publish_timeout`. Fails at once if the backend is closed.
    async fn with_timeout<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T> {
        self.0.ensure_open()?;
        tokio::select! {
            answered = request => answered,
            () = self.0.context.closed.cancelled() => Err(Error::ShutDown),
            () = tokio::time::sleep(self.0.context.options.publish_timeout) => Err(Error::NotConnected),
        }
    }

    /// Runs a `request` on the publish connection, with the timeouts of a publish. Fails at once if the backend is closed.
    async fn with_publish_timeout<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T> {
        self.0.ensure_open()?;
        tokio::select! {
            answered = request => answered,
            late = self.0.services.connection.caller_timeout() => Err(late),
        }
    }
}

impl Shared {
    /// Fails with [`Error::ShutDown`] if the backend is closed.
    fn ensure_open(&self) -> Result<()> {
        if self.context.closed.is_cancelled() { Err(Error::ShutDown) } else { Ok(()) }
    }

    /// Returns the consume connection, opening it on first use. Records a failure for `health`.
    async fn consume_connection(&self) -> Result<&ConnectionHandle> {
        let open = || {
            ConnectionHandle::open(
                "consume",
                self.context.for_connection(),
                self.dialler.named("consume"),
                false,
            )
        };
        let connection = self.consuming.get_or_try_init(open).await;
        let mut why = self.consume_connect_failure.lock();
        *why = connection.as_ref().err().map(|error| {
            let (since, attempts) =
                why.as_ref().map_or((SystemTime::now(), 0), |why| (why.since, why.attempts));
            Reconnecting::new(since, attempts.saturating_add(1), format_error_chain(error))
        });
        connection
    }

    /// Subscribes to the schedule queue of a declared queue.
    async fn take_seat(&self, config: &QueueConfig, former: Option<&str>) -> Result<Seated> {
        self.ensure_open()?;
        self.declared_config(&config.name)?;
        take_seat(&self.services.connection, &self.context, config, former).await
    }

    /// Encodes a job and returns the future that publishes it. The future also reports encoding errors.
    fn publish(&self, envelope: &Envelope) -> impl Future<Output = Result<()>> + Send + use<'_> {
        let publishing = self.encode(envelope).map(|message| self.services.publisher.publish(message));
        async move { publishing?.await }
    }

    /// Validates and encodes a job. The message is persistent unless its queue was declared non-durable.
    fn encode(&self, envelope: &Envelope) -> Result<Message> {
        self.ensure_open()?;
        envelope.check()?;
        if let Some(route) = envelope.event_route() {
            return Message::event(envelope, &route);
        }
        self.warn_of_priority(envelope);
        let durable = self.context.topology.is_durable(&envelope.queue);
        Message::job(envelope, &envelope.queue, durable)?.routed_to_shard(envelope)
    }

    async fn publish_delayed(
        &self,
        envelope: &Envelope,
        delay: Duration,
        granularity: Duration,
    ) -> Result<()> {
        self.ensure_open()?;
        envelope.check()?;
        let config = self.declared_config(&envelope.queue)?;
        self.warn_of_priority(envelope);
        let message = Message::job(envelope, &config.name, config.durable)?;
        let wait = DelayRequest { config, delay, granularity, may_be_longer: false };
        let SettleServices { delay_queues, connection, .. } = &*self.services;
        if let Some(shard) = ShardRoute::of(envelope, &wait.config)
            && Box::pin(delay_queues.publish_to_shard(&message, &wait, &shard, connection.caller_timeout()))
                .await?
        {
            return Ok(());
        }
        delay_queues.publish(&message, &wait, connection.caller_timeout()).await
    }

    fn declared_config(&self, queue: &str) -> Result<Arc<QueueConfig>> {
        self.context.topology.declared_config(queue).ok_or_else(|| Error::UnknownQueue(queue.to_owned()))
    }

    /// Subscribes to a declared queue, or to its former name `old`.
    async fn consume(
        &self,
        config: &QueueConfig,
        old: Option<&str>,
        controls: Controls,
    ) -> Result<DeliveryStream> {
        self.ensure_open()?;
        self.declared_config(&config.name)?;
        let connection = self.consume_connection().await?;
        self.watch_for_partitions(config, connection);
        self.reserve_publish_channels();
        let target =
            ConsumeTarget { config: Arc::new(config.clone()), old_queue: old.map(short_name).transpose()? };
        self.consumers.open(&self.services, connection, target, controls).await
    }
}

impl Backend for RabbitMqBackend {
    fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.0.declare(queues).await?;
            self.0.identify_server(queues);
            self.record_shard_counts(queues).await;
            Ok(())
        })
    }

    fn prepare_holds<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.0.prepare_holds(queues).await?;
            self.0.keep_renewed(queues);
            Ok(())
        })
    }

    fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>) -> BoxFuture<'a, Result<()>> {
        // Each branch is boxed separately to keep the future of an undelayed publish small.
        match delay {
            None => Box::pin(self.0.publish(envelope)),
            Some(delay) if delay.is_zero() => Box::pin(async move {
                self.0.ensure_open()?;
                envelope.check()?;
                self.0.declared_config(&envelope.queue)?;
                self.0.publish(envelope).await
            }),
            Some(delay) => {
                Box::pin(self.0.publish_delayed(envelope, delay, self.0.context.options.retry_granularity))
            }
        }
    }

    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(self.0.publish_many(envelopes))
    }

    fn defer<'a>(&'a self, envelope: &'a Envelope, delay: Duration) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.0.publish_delayed(envelope, delay, self.0.context.options.deferred_granularity))
    }

    fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>> {
        Box::pin(self.0.consume(queue, None, Controls::until(Box::pin(std::future::pending()))))
    }

    fn consume_until<'a>(
        &'a self,
        queue: &'a QueueConfig,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        Box::pin(self.0.consume(queue, None, Controls::until(stop)))
    }

    fn consume_resizable<'a>(
        &'a self,
        queue: &'a QueueConfig,
        stop: BoxFuture<'static, ()>,
        resizes: Resizes,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        Box::pin(self.0.consume(queue, None, Controls { stop, resizes: Some(resizes) }))
    }

    fn announce_pause(&self, queue: &str) {
        self.spawn_stand_ins(queue);
    }

    fn consume_old<'a>(
        &'a self,
        queue: &'a QueueConfig,
        old: &'a str,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        Box::pin(self.0.consume(queue, Some(old), Controls::until(stop)))
    }

    fn flush<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let flushing = self.0.consumers.flush(&queue.name);
            tokio::select! {
                () = flushing => Ok(()),
                () = self.0.context.closed.cancelled() => Err(Error::ShutDown),
                () = tokio::time::sleep(self.0.context.options.publish_timeout) => Err(failure(format!(
                    "the acknowledgements for queue `{}` have not reached the broker in time",
                    queue.name
                ))),
            }
        })
    }

    fn ping(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.with_timeout(self.0.ping()))
    }

    fn count_ready_jobs<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>> {
        Box::pin(self.with_timeout(async move { Ok(self.0.count(queue).await?.0) }))
    }

    fn may_have_idle_consumer<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.with_timeout(self.0.may_have_idle_consumer(queue)))
    }

    fn prepare_schedules<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.0.prepare_schedules(queues))
    }

    fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a> {
        Box::pin(self.0.take_seat(queue, None))
    }

    fn take_former_seat<'a>(&'a self, queue: &'a QueueConfig, former: &'a str) -> TakingSeat<'a> {
        Box::pin(self.0.take_seat(queue, Some(former)))
    }

    fn has_queue<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.with_timeout(self.queue_exists(name)))
    }

    fn has_stream<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.with_timeout(self.stream_exists(name)))
    }

    fn schedules<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Listing>> {
        Box::pin(self.with_publish_timeout(schedules(&self.0.services.connection, queue)))
    }

    fn try_lock<'a>(&'a self, queue: &'a str, name: &'a str) -> BoxFuture<'a, Result<Option<Lock>>> {
        Box::pin(self.with_timeout(self.0.try_lock(queue, name)))
    }

    fn is_lock_held<'a>(&'a self, queue: &'a str, name: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(self.0.is_lock_held(queue, name))
    }

    fn prepare_control<'a>(&'a self, log: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_timeout(self.0.on_unblocked(move |connection| async move {
            prepare_control(&*connection.ready().await?, &self.0.context, log).await
        })))
    }

    fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a> {
        Box::pin(self.with_timeout(async move {
            let consuming = self.0.consume_connection().await?;
            join_control(consuming, &self.0.other_node, &self.0.services.connection, log).await
        }))
    }

    fn cancel_streams(&self) -> Arc<dyn CancelStreams> {
        Arc::new(cancel::Streams(self.clone()))
    }

    fn is_marked<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.with_publish_timeout(self.has_pause_marker(queue)))
    }

    fn shard_transport(&self) -> Arc<dyn ShardTransport> {
        Arc::new(self.clone())
    }

    fn intake_transport(&self) -> Arc<dyn IntakeTransport> {
        Arc::new(self.clone())
    }

    fn reply_inbox(&self) -> BoxFuture<'_, Result<Arc<Inbox>>> {
        Box::pin(self.0.replies.inbox())
    }

    fn publish_reply<'a>(
        &'a self,
        address: &'a str,
        job_id: Uuid,
        body: Vec<u8>,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { self.0.replies.publish(address, job_id, body).await.map(|()| true) })
    }

    fn operator(self: Arc<Self>) -> Option<Box<dyn Any>> {
        Some(Box::new(self as Arc<dyn Operate>))
    }

    fn permit_transport(&self) -> &dyn PermitTransport {
        self
    }

    fn declared_queues(&self) -> Vec<QueueConfig> {
        self.0.context.topology.declared_queues()
    }

    fn delay_step(&self, queue: &QueueConfig) -> Duration {
        self.0.services.delay_queues.step(queue)
    }

    fn highest_strict_priority(&self, queue: &QueueConfig) -> u8 {
        self.0.highest_strict_priority(queue)
    }

    fn quorum_priorities(&self) -> BoxFuture<'_, Result<QuorumPriorities>> {
        Box::pin(self.0.quorum_priorities())
    }

    fn counts_requeues(&self) -> bool {
        self.0.counts_requeues()
    }

    fn copy_passes(&self, priority: u8) -> bool {
        self.0.copy_passes(priority)
    }

    fn ack_timeout<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Option<Duration>> {
        Box::pin(async { self.0.ack_timeout(queue) })
    }

    fn virtual_host(&self) -> Option<String> {
        self.0.dialler.addresses.first().map(|address| address.vhost.clone())
    }

    fn health(&self) -> BoxFuture<'_, Health> {
        Box::pin(async { self.0.health() })
    }

    fn close(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async {
            // Recent acks may still be buffered. The backend closes even if the caller doesn't wait for them.
            let close_on_drop = self.0.context.closed.clone().drop_guard();
            let _ = tokio::time::timeout(FINAL_FLUSH_TIMEOUT, self.0.consumers.flush_all()).await;
            drop(close_on_drop);
            self.0.services.connection.closed().await;
            if let Some(connection) = self.0.consuming.get() {
                connection.closed().await;
            }
            self.0.dialler.closers.close();
            self.0.dialler.closers.wait().await;
            let dependents = std::mem::take(&mut *self.0.dependents.lock());
            for dependent in dependents.iter().filter_map(std::sync::Weak::upgrade) {
                RabbitMqBackend(dependent).close().await?;
            }
            Ok(())
        })
    }
}

impl fmt::Debug for RabbitMqBackend {
    /// Shows only host and port of each address, because the rest may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let broker = self.0.dialler.display_host();
        f.debug_struct("RabbitMqBackend")
            .field("broker", &format_args!("{broker}"))
            .field("options", &self.0.context.options)
            .finish_non_exhaustive()
    }
}
