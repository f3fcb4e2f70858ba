//! What settling needs of the backend, and what takes the place of a delivery.

use std::{
    collections::HashMap,
    future::Future,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use lapin::BasicProperties;
use queuey_core::{Error, Result};
use tracing::warn;
use uuid::Uuid;

use super::recently_settled::RecentlySettled;
use crate::{
    amqp::{
        connection::{ConnectionHandle, LiveConnection},
        message::Message,
        publisher::Publisher,
    },
    blocked_settlements::BlockedSettlements,
    context::BackendContext,
    delay::{DelayQueues, DelayRequest},
    topology::dead_queue_name,
};

/// How often it is looked at whether the copy of a redelivery can be published, and after how many looks in vain the
/// redelivery itself is run.
const REPUBLISH_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_DISCONNECTED_POLLS: u32 = 10;

/// How long the broker is taken to take messages, once it has.
const MIN_PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// A queue that is not there.
const NONEXISTENT_QUEUE: &str = "queuey.nowhere";

/// What settling needs of the backend.
pub(crate) struct SettleServices {
    pub(crate) context: BackendContext,
    /// The link that messages are published over.
    pub(crate) connection: ConnectionHandle,
    pub(crate) publisher: Publisher,
    pub(crate) delay_queues: DelayQueues,
    pub(crate) blocked_settlements: BlockedSettlements,
    /// The messages that were settled lately, by the queue of their jobs.
    recently_settled: Mutex<HashMap<String, Arc<RecentlySettled>>>,
    /// Held by the subscription that is tried alone, to find the queue with a message that can't be read.
    pub(crate) parse_error_probe: tokio::sync::Mutex<()>,
    /// When it was last tried whether the broker takes messages.
    pub(crate) last_alarm_probe: tokio::sync::Mutex<Option<Instant>>,
}

impl SettleServices {
    /// Starts what publishes over a link.
    pub(crate) fn new(context: BackendContext, connection: ConnectionHandle) -> Self {
        let publisher = Publisher::start(&connection, context.options.publish_channels);
        let blocked_settlements = BlockedSettlements::new(context.reporter.clone());
        let delay_queues = DelayQueues::new(
            connection.clone(),
            publisher.clone(),
            blocked_settlements.clone(),
            context.options.clone(),
        );
        let (recently_settled, parse_error_probe, last_alarm_probe) = Default::default();
        SettleServices {
            context,
            connection,
            publisher,
            delay_queues,
            blocked_settlements,
            recently_settled,
            parse_error_probe,
            last_alarm_probe,
        }
    }

    /// Returns the messages of a queue that were settled lately. All subscriptions to the queue share them.
    pub(super) fn recently_settled(&self, queue: &str) -> Arc<RecentlySettled> {
        let mut recently_settled = self.recently_settled.lock().unwrap_or_else(PoisonError::into_inner);
        recently_settled.entry(queue.to_owned()).or_default().clone()
    }

    /// The dead-letter queue of a queue.
    pub(crate) fn dead_queue(&self, queue: &str) -> String {
        dead_queue_name(queue, &self.context.options.dead_suffix)
    }

    /// Resolves when a copy is not to be waited for any more: at once in an alarm, soon where there is no connection, else
    /// with the patience of a producer.
    pub(super) async fn republish_timeout(&self) -> Error {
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

    /// Publishes something to nowhere, unless that was done a moment ago: of an alarm the broker tells only those who publish, and takes in what they
    /// have written when it is over. A copy would come then, though its original was run.
    pub(super) async fn probe_for_alarm(&self) {
        let mut last_alarm_probe = self.last_alarm_probe.lock().await;
        if last_alarm_probe.is_some_and(|at| at.elapsed() < MIN_PROBE_INTERVAL) {
            return;
        }
        // With an id, by which what comes back is known.
        let properties = BasicProperties::default().with_message_id(Uuid::now_v7().to_string().into());
        if let Ok(probe) = Message::raw(NONEXISTENT_QUEUE, properties, Vec::new()) {
            // It is refused as unroutable where there is no alarm.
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
        }
    }

    /// Makes a dead-letter queue that was found missing.
    pub(super) async fn recreate_dead_queue(&self, queue: &str) {
        let making = async {
            let Ok(live) = self.connection.ready().await else { return };
            self.declare_dead(&live, queue).await;
        };
        if tokio::time::timeout(self.context.options.publish_timeout, making).await.is_err() {
            warn!(queue, "the dead-letter queue is missing, and the broker does not answer its declare");
        }
    }

    async fn declare_dead(&self, live: &LiveConnection, queue: &str) {
        if let Err(error) = self.context.topology.declare_dead(&live.channels, queue).await {
            warn!(queue, error = error.why(), "the dead-letter queue is missing, and can't be declared");
        }
    }
}

/// What takes the place of a delivery.
#[derive(Debug, Clone)]
pub(crate) enum Successor {
    Immediate(Message),
    Delayed(Message, DelayRequest),
    DeadLetter(Message),
}

impl Successor {
    pub(super) fn message(&self) -> &Message {
        match self {
            Successor::Immediate(message)
            | Successor::Delayed(message, _)
            | Successor::DeadLetter(message) => message,
        }
    }
}
