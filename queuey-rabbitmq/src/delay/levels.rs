//! Delays messages in delay levels, and declares each level when it is first needed. [`RefusedLevels`] replaces a route
//! that the broker refuses.

use std::{
    collections::HashMap,
    pin::Pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use lapin::types::ShortString;
use parking_lot::Mutex;
use queuey_core::{Error, QueueConfig, QueueKind, Result, backend::now_ms};
use queuey_syntax::auxiliary::LEVEL_INFIX;
use tracing::{debug, warn};
use uuid::Uuid;

use super::{
    declarer::{DECLARE_RETRY_PAUSE, Declarer, MAX_UNROUTABLE_RETRIES, may_be_missing},
    punctuality::{MAX_PLAIN_PRIORITY, has_priority_classes},
    refused_levels::RefusedLevels,
    request::DelayRequest,
};
use crate::{
    amqp::{
        connection::{LiveConnection, is_up},
        message::{Message, short_name},
        publisher::Publisher,
    },
    error::describe,
    options::{RabbitMqOptions, TopologyMode},
    topology::{
        DeclareError, LevelRoute, Levels, ShardRoute, declare_level_exchange, delay_level_name,
        keyed_level_name, switch_shard_routes,
    },
};

/// Time without a reply after which a bind counts as stalled.
const BIND_STALL: Duration = Duration::from_secs(2);

/// Publisher to the delay levels of all queues.
pub(super) struct DelayLevels {
    publisher: Publisher,
    /// The declared levels of each queue, with the connection that declared them.
    declared: Mutex<HashMap<ShortString, (Levels, Weak<LiveConnection>)>>,
    refused: RefusedLevels,
    declarer: Arc<Declarer>,
    /// True if an operator may have declared the levels.
    accepts_premade: bool,
    /// The option `punctual_delays`.
    is_punctual: Option<bool>,
    /// True if the node that has last declared levels has priority classes. Each new connection declares them again.
    has_priority_classes: AtomicBool,
}

impl DelayLevels {
    pub(super) fn new(publisher: Publisher, declarer: Arc<Declarer>, options: &RabbitMqOptions) -> Self {
        DelayLevels {
            publisher,
            declared: Mutex::default(),
            refused: RefusedLevels::default(),
            declarer,
            accepts_premade: options.topology != TopologyMode::Declare,
            is_punctual: options.punctual_delays,
            has_priority_classes: AtomicBool::new(false),
        }
    }

    /// Publishes a message to the delay levels of its queue. A confirmed message is safe, because each level
    /// is replicated and keeps the message until the next queue confirms it. With `shard`, the levels end there.
    /// Without it, a refusal of a higher level shortens the route, and a worker delays the job again.
    pub(super) async fn publish(
        &self,
        message: &Message,
        request: &DelayRequest,
        shard: Option<&ShardRoute>,
        mut cancel: Pin<&mut impl Future<Output = Error>>,
    ) -> Result<()> {
        let wanted = request.route()?;
        let queue = short_name(&request.config.name)?;
        let ordered = if shard.is_some() { Some(&*request.config) } else { None };
        // A job that waits repeatedly keeps its first due time.
        let not_before_ms = message.not_before_ms();
        let mut vanished = 0;
        let mut in_doubt = false;
        let error = loop {
            let route = tokio::select! {
                made = self.ensure_declared(&queue, wanted, ordered, message.id) => match made {
                    Ok(route) => route,
                    Err(error) => break error,
                },
                reason = cancel.as_mut() => break reason,
            };
            if shard.is_some() && route == LevelRoute::SHORTEST {
                // The exchange of level 0 leads this job to another queue than the one of its name.
                self.publisher.wait_if_new(&keyed_level_name(queue.as_str())).await;
            }
            let exchange = short_name(&delay_level_name(queue.as_str(), route.highest()))?;
            let key = shard.map_or_else(|| route.key(), |shard| shard.key(&route.key()));
            let mut held = self.cap_priority(message.clone(), request.config.kind);
            let mut due_ms = now_ms().saturating_add(u64::from(wanted.seconds()) * 1_000);
            if let Some(ms) = not_before_ms {
                due_ms = due_ms.max(ms);
            } else if route != wanted {
                held = held.not_before(now_ms().saturating_add(request.delay_ms()));
            }
            let held = held.for_delay_levels(exchange, key.into(), due_ms);
            let Err(error) = self.publisher.publish_until(held, cancel.as_mut()).await else { return Ok(()) };
            if vanished == MAX_UNROUTABLE_RETRIES || !may_be_missing(&error, cancel.as_mut()) {
                break error;
            }
            vanished += 1;
            in_doubt |= matches!(error, Error::Unconfirmed { .. });
            self.declared.lock().remove(&queue);
        };
        Err(if in_doubt { Error::Unconfirmed { job_id: message.id } } else { error })
    }

    /// Returns each queue whose levels the broker has recently refused, with the cause and the remedy.
    pub(super) fn refusals(&self) -> Vec<(String, String)> {
        self.refused.all()
    }

    /// Applies the option `punctual_delays`. It is on by default for a classic queue, where the capped priority
    /// still passes the lower ones.
    fn cap_priority(&self, message: Message, kind: QueueKind) -> Message {
        let is_punctual = self.is_punctual.unwrap_or(kind == QueueKind::Classic);
        if is_punctual && self.has_priority_classes.load(Relaxed) {
            message.with_priority_at_most(MAX_PLAIN_PRIORITY)
        } else {
            message
        }
    }

    /// Routes due jobs to the shards of `config` instead of those of the `former` numbers. Tries again after a
    /// lost connection, and logs a refusal.
    pub(super) async fn switch_shards(&self, config: &QueueConfig, former: &[u16]) {
        let switch = async |channel: &_, _: &_| switch_shard_routes(channel, config, former).await;
        while let Ok(switched) = self.declarer.declare(&config.name, switch).await {
            match switched {
                Ok(Ok(())) => return,
                Ok(Err(refused @ DeclareError::Refused { .. })) => {
                    let queue = &config.name;
                    let error = refused.why();
                    warn!(
                        queue,
                        error,
                        "cannot change the route of delayed jobs, so they may enter former shards; grant the permission to write to all shards"
                    );
                    return;
                }
                Ok(Err(DeclareError::Lost(_))) | Err(_) => tokio::time::sleep(DECLARE_RETRY_PAUSE).await,
            }
        }
    }

    /// Declares the levels of `wanted` and the route into the shards of `ordered`, unless they were already
    /// declared on this connection. Returns `wanted`, or a shorter route if the broker refuses a level.
    async fn ensure_declared(
        &self,
        queue: &ShortString,
        wanted: LevelRoute,
        ordered: Option<&QueueConfig>,
        job_id: Uuid,
    ) -> Result<LevelRoute> {
        // A shard would run a job that arrives early.
        let may_shorten = ordered.is_none();
        let plan = || {
            let levels = self.known_levels(queue);
            let route = if may_shorten { self.refused.route(queue.as_str(), wanted, levels) } else { wanted };
            let is_complete = levels.covers(route) && (ordered.is_none() || levels.has_shard_routes);
            (levels, route, is_complete)
        };
        if let (_, route, true) = plan() {
            return Ok(route);
        }
        let _name_guard = self.declarer.lock_name(queue).await;
        let mut is_forbidden = self.known_levels(queue).is_premade;
        loop {
            self.keep_levels_if_binds_stall(queue).await?;
            // Another caller may have declared the levels in the meantime, or met their refusal.
            let (mut levels, route, is_complete) = plan();
            if is_complete {
                return Ok(route);
            }
            let making = self.declarer.declare(queue.as_str(), async |channel, live| {
                self.has_priority_classes.store(has_priority_classes(live), Relaxed);
                let mut made = if is_forbidden {
                    levels.verify(channel, queue.as_str(), route, ordered.is_some()).await
                } else {
                    levels.declare_for(channel, queue.as_str(), route).await
                };
                if let (Ok(()), Some(config)) = (&made, ordered) {
                    made = levels.declare_for_shards(channel, config).await;
                }
                self.declared.lock().insert(queue.clone(), (levels, Arc::downgrade(live)));
                made
            });
            let (error, lasts) = match making.await? {
                Ok(Ok(())) => return Ok(route),
                Ok(Err(DeclareError::Refused { error: Error::AccessRefused { .. }, .. }))
                    if self.accepts_premade && !is_forbidden =>
                {
                    is_forbidden = true;
                    continue;
                }
                Ok(Err(DeclareError::Refused { missing: true, lasts, .. })) if is_forbidden => {
                    let what = format!(
                        "a queue `{queue}{LEVEL_INFIX}*` is missing, and the broker's user may not declare it; run `queuey topology declare --delays`"
                    );
                    (Error::AccessRefused { what }, lasts)
                }
                // The work queue or a shard is missing, so the lowest level can't be bound to it.
                Ok(Err(DeclareError::Refused { missing: true, .. })) => {
                    return Err(Error::Unroutable { job_id, queue: queue.to_string() });
                }
                Ok(Err(DeclareError::Refused { error, lasts, .. })) => (error, lasts),
                Ok(Err(DeclareError::Lost(error))) | Err(error) => {
                    debug!(queue = queue.as_str(), error = describe(&error), "delay levels not declared");
                    tokio::time::sleep(DECLARE_RETRY_PAUSE).await;
                    continue;
                }
            };
            if !may_shorten || route == LevelRoute::SHORTEST || matches!(error, Error::Unavailable { .. }) {
                return Err(error);
            }
            self.refused.record(queue.as_str(), route, &error, lasts);
        }
    }

    /// Keeps the levels of a lost connection if the broker completes no bind, and still has their queues.
    ///
    /// Before RabbitMQ 4.3, each bind waits until the cluster drops a frozen node. The retries that wait for it
    /// would fill the prefetch, and stop their whole queue.
    async fn keep_levels_if_binds_stall(&self, queue: &ShortString) -> Result<()> {
        let former = match self.declared.lock().get(queue) {
            Some((levels, live)) if !is_up(live) && !levels.is_premade => *levels,
            _ => return Ok(()),
        };
        let name = queue.as_str();
        self.declarer.connection.ready().await?;
        let binding =
            self.declarer.declare(name, async |channel, _| declare_level_exchange(channel, name, 0).await);
        if tokio::time::timeout(BIND_STALL, binding).await.is_ok() {
            return Ok(());
        }
        let keeping = self.declarer.declare(name, async |channel, live| {
            if former.exist(channel, name).await {
                self.declared.lock().insert(queue.clone(), (former, Arc::downgrade(live)));
            }
        });
        keeping.await.map(drop)
    }

    /// Returns the levels of `queue` that were declared on a connection that is still up.
    fn known_levels(&self, queue: &ShortString) -> Levels {
        match self.declared.lock().get(queue) {
            Some((levels, live)) if is_up(live) => *levels,
            _ => Levels::default(),
        }
    }
}

/// Queues whose delay levels the broker refused, each with the connection of the refusal. The levels are
/// tried again on the next connection.
#[derive(Default)]
pub(super) struct ForbiddenLevels(Mutex<HashMap<String, Weak<LiveConnection>>>);

impl ForbiddenLevels {
    /// Returns `true` if the levels of the queue were refused on the current connection.
    pub(super) fn contains(&self, queue: &str) -> bool {
        self.0.lock().get(queue).is_some_and(is_up)
    }

    /// Remembers a refusal for as long as `live` is up. Returns `true` if it is the first one of the queue.
    pub(super) fn record(&self, queue: &str, live: Option<&Arc<LiveConnection>>) -> bool {
        let live = live.map(Arc::downgrade).unwrap_or_default();
        self.0.lock().insert(queue.to_owned(), live).is_none()
    }
}
