//! Backend services that settlements use, and the [`Successor`] that replaces a delivery.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use queuey_core::{Error, QueueConfig, Result};
use tracing::warn;
use uuid::Uuid;

use super::recently_settled::RecentlySettled;
use crate::{
    amqp::{
        connection::{ConnectionHandle, Dialler},
        message::Message,
        publisher::Publisher,
    },
    amqp1::Connector,
    blocked_settlements::BlockedSettlements,
    context::BackendContext,
    delay::{DelayQueues, DelayRequest, LateDelays},
    topology::{DeadRoute, StartupDeclare},
};

/// Interval between checks of the connection while the copy of a redelivery is being published.
const REPUBLISH_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Number of consecutive checks without a usable connection after which republishing a redelivered job is
/// cancelled. The worker then runs the original delivery.
const MAX_DISCONNECTED_POLLS: u32 = 10;

/// Minimum time between two probes for a broker alarm.
const MIN_PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Routing key of the alarm probe. No queue is expected to have this name.
const NONEXISTENT_QUEUE: &str = "queuey.nowhere";

/// Publisher, delay queues and probes shared by all deliveries of a backend.
pub(crate) struct SettleServices {
    pub(crate) context: BackendContext,
    /// The publish connection.
    pub(crate) connection: ConnectionHandle,
    pub(crate) publisher: Publisher,
    /// Connections that ask for the settings of queues.
    pub(crate) amqp1: Connector,
    pub(crate) delay_queues: DelayQueues,
    pub(crate) late_delays: LateDelays,
    pub(crate) blocked_settlements: BlockedSettlements,
    /// Recently settled messages, by queue name.
    recently_settled: Mutex<HashMap<String, Arc<RecentlySettled>>>,
    /// End time of the last probe for a broker alarm. `None` before the first probe.
    pub(crate) last_alarm_probe: tokio::sync::Mutex<Option<Instant>>,
    /// Lock that keeps concurrent settlements from declaring the same queue.
    declaring: tokio::sync::Mutex<()>,
}

impl SettleServices {
    /// Creates the services and starts the publisher on `connection`.
    pub(crate) fn new(context: BackendContext, connection: ConnectionHandle, dialler: &Dialler) -> Self {
        let publisher =
            Publisher::start(&connection, context.options.publish_channels, dialler.new_queues.clone());
        let blocked_settlements = BlockedSettlements::new(context.reporter.clone());
        let delay_queues = DelayQueues::new(
            connection.clone(),
            publisher.clone(),
            blocked_settlements.clone(),
            context.options.clone(),
        );
        SettleServices {
            context,
            connection,
            publisher,
            amqp1: Connector::new(dialler, "queue settings"),
            delay_queues,
            late_delays: LateDelays::default(),
            blocked_settlements,
            recently_settled: Mutex::default(),
            last_alarm_probe: tokio::sync::Mutex::default(),
            declaring: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the messages of a queue that were settled recently. All subscriptions to the queue share them.
    pub(super) fn recently_settled(&self, queue: &str) -> Arc<RecentlySettled> {
        let mut recently_settled = self.recently_settled.lock();
        recently_settled.entry(queue.to_owned()).or_default().clone()
    }

    pub(crate) fn dead_route(&self, queue: &QueueConfig) -> DeadRoute {
        DeadRoute::of(queue, &self.context.options)
    }

    /// Resolves when the publish of a redelivery copy should be cancelled: as soon as the broker blocks
    /// publishers, after a second without a connection, or at the normal publish timeout.
    pub(crate) async fn republish_timeout(&self) -> Error {
        let unavailable = async {
            let mut closed = 0;
            while closed < MAX_DISCONNECTED_POLLS && !self.connection.is_blocked() {
                tokio::time::sleep(REPUBLISH_POLL_INTERVAL).await;
                closed = if self.connection.accepts_publishes() { 0 } else { closed + 1 };
            }
            self.connection.timeout_reason()
        };
        tokio::select! {
            biased;
            reason = unavailable => reason,
            reason = self.connection.caller_timeout() => reason,
        }
    }

    /// Publishes an unroutable message to detect a broker alarm, at most once per `MIN_PROBE_INTERVAL`.
    ///
    /// The broker reports an alarm only to connections that publish, and accepts their messages after the
    /// alarm. Without the probe, a redelivery copy would arrive then, although its original has already run.
    pub(super) async fn probe_for_alarm(&self) {
        let mut last_alarm_probe = self.last_alarm_probe.lock().await;
        if last_alarm_probe.is_some_and(|at| at.elapsed() < MIN_PROBE_INTERVAL) {
            return;
        }
        if let Ok(probe) = Message::optional(NONEXISTENT_QUEUE, Uuid::now_v7(), Vec::new()) {
            // Without an alarm, the broker confirms the probe. lapin would log a warning if it came back.
            let _ = self.publisher.publish_until(probe, self.republish_timeout()).await;
        }
        *last_alarm_probe = Some(Instant::now());
    }

    pub(super) async fn publish(
        &self,
        successor: &Successor,
        cancel: impl Future<Output = Error>,
    ) -> Result<()> {
        match successor {
            Successor::Immediate(message) | Successor::DeadLetter(message) => {
                self.publisher.publish_until(message.clone(), cancel).await
            }
            Successor::Delayed(message, delay_request) => {
                self.delay_queues.publish(message, delay_request, cancel).await
            }
            Successor::DelayedElsewhere(message, delay_request) => {
                Box::pin(self.declare_once(&delay_request.config)).await?;
                self.delay_queues.publish(message, delay_request, cancel).await
            }
        }
    }

    /// Declares a queue that is new to this backend, because a hold queue drops the jobs of a missing queue.
    async fn declare_once(&self, config: &QueueConfig) -> Result<()> {
        let connection = &self.connection;
        let topology = &self.context.topology;
        let _one_at_a_time = self.declaring.lock().await;
        if topology.declared_config(&config.name).is_none() {
            let declare = StartupDeclare { connection, topology, configs: std::slice::from_ref(config) };
            declare.declare().await.map_err(|error| match error {
                // A lost connection or a timeout is transient.
                Error::Backend(why) => {
                    Error::Unavailable { queue: config.name.clone(), why: why.to_string() }
                }
                refused => refused,
            })?;
            topology.remember(config);
        }
        Ok(())
    }

    /// Redeclares the missing dead-letter queue of `queue`, if the options allow it. Logs failures.
    pub(super) async fn recreate_dead_queue(&self, queue: &str) {
        let making = async {
            let Ok(live) = self.connection.ready().await else { return };
            if let Err(error) = self.context.topology.declare_dead(&live.channels, queue).await {
                warn!(queue, error = error.why(), "the dead-letter queue is missing, and can't be declared");
            }
        };
        if tokio::time::timeout(self.context.options.publish_timeout, making).await.is_err() {
            warn!(queue, "the dead-letter queue is missing, and the broker does not answer its declare");
        }
    }
}

/// Message that replaces a delivery, such as a retry or a dead letter. It must be confirmed before the
/// original is acked.
#[derive(Clone)]
pub(crate) enum Successor {
    Immediate(Message),
    Delayed(Message, DelayRequest),
    /// A delayed job for a queue that this backend may have yet to declare.
    DelayedElsewhere(Message, DelayRequest),
    DeadLetter(Message),
}

impl Successor {
    pub(super) fn message(&self) -> &Message {
        match self {
            Successor::Immediate(message)
            | Successor::Delayed(message, _)
            | Successor::DelayedElsewhere(message, _)
            | Successor::DeadLetter(message) => message,
        }
    }
}
