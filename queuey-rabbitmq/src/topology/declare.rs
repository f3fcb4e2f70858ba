//! Declares queues, and declares them again on a new connection.

use std::{sync::Arc, time::Duration};

use futures_util::{FutureExt, StreamExt, stream};
use queuey_core::{BoxFuture, Error, QueueConfig, QueueKind, Result};
use tracing::warn;

use super::{
    arguments::{QueueSpec, dead_queue_spec, schedule_queue_spec, shard_specs, work_queue_spec},
    dead_route::check_named,
    levels::{declare_level_exchange, has_levels},
    names::dead_queue_name,
    queue_declare::{
        DeclareError, declare_either, declare_passive, declare_queue, ensure_channel, local_refusal,
    },
    registry::Topology,
};
use crate::{
    amqp::{
        channels::{Channel, Channels},
        connection::{LiveConnection, Redeclare},
    },
    error::{RefusalDuration, failure, format_error_chain},
    options::{DeadLetterMode, TopologyMode},
};

/// Maximum number of concurrent declares. They run concurrently because one may take a minute.
pub(crate) const MAX_CONCURRENT_DECLARES: usize = 32;

/// Maximum time that a consumer waits for the bind of its queue to the delay levels.
const BIND_TIMEOUT: Duration = Duration::from_secs(1);

impl Topology {
    /// Declares or verifies a queue and its dead-letter queue, depending on the topology mode. Returns the
    /// names of the missing queues.
    pub(crate) async fn declare(
        &self,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<Vec<String>, DeclareError> {
        let mut channel = channels.take_idle();
        let mut missing = Vec::new();
        if self.options.topology != TopologyMode::Assume {
            skip_unavailable(config, check_named(&mut channel, channels, config).await)?;
        }
        for spec in self.specs(config).map_err(local_refusal)? {
            match self.declare_one(&mut channel, channels, &spec).await {
                Err(DeclareError::Refused { missing: true, .. }) => missing.push(spec.name.to_string()),
                other => skip_unavailable(config, other)?,
            }
        }
        let is_asked = self.options.topology != TopologyMode::Assume && missing.is_empty();
        if is_asked && self.declared_config(&config.name).is_some() {
            self.bind_to_levels(&mut channel, channels, config).await?;
        }
        channels.keep_idle(channel);
        Ok(missing)
    }

    /// Redeclares a known queue before a subscribe, and binds it to its delay levels.
    ///
    /// Before RabbitMQ 4.3, each bind waits until the cluster drops a frozen node. The consumer doesn't need the
    /// binding, so a slow bind continues in the background, and takes `channel` with it.
    pub(crate) async fn redeclare_for_consumer(
        self: &Arc<Self>,
        channel: &mut Option<Channel>,
        live: &Arc<LiveConnection>,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        self.redeclare_queue(channel, &live.channels, config).await?;
        let topology = self.clone();
        let on = live.clone();
        let config = config.clone();
        let mut taken = channel.take();
        let binding =
            async move { topology.bind_to_levels(&mut taken, &on.channels, &config).await.map(|()| taken) };
        let binding = tokio::spawn(live.lost.clone().run_until_cancelled_owned(binding));
        if let Ok(Ok(Some(bound))) = tokio::time::timeout(BIND_TIMEOUT, binding).await {
            *channel = bound?;
        }
        Ok(())
    }

    /// Redeclares a known queue, reusing `channel` if it is open. A refused dead-letter queue is only logged,
    /// because jobs can run while dead letters wait.
    async fn redeclare_queue(
        &self,
        channel: &mut Option<Channel>,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        let dead_queue = dead_queue_name(&config.name, &self.options.dead_suffix);
        for spec in self.specs(config).map_err(local_refusal)? {
            match self.declare_one(channel, channels, &spec).await {
                Err(DeclareError::Refused { error, .. }) if spec.name.as_str() == dead_queue => {
                    let error = format_error_chain(&error);
                    warn!(
                        queue = config.name,
                        error,
                        "cannot declare the dead-letter queue; dead letters will wait until it is available"
                    );
                }
                other => other?,
            }
        }
        Ok(())
    }

    /// Binds a work queue to the exchange of delay level 0, because a recreated queue has lost that binding.
    /// Also returns `Ok` if the queue uses no delay levels or the broker refuses.
    async fn bind_to_levels(
        &self,
        channel: &mut Option<Channel>,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        if !has_levels(config, &self.options) {
            return Ok(());
        }
        match declare_level_exchange(ensure_channel(channel, channels).await?, &config.name, 0).await {
            // The operator binds the queue.
            Err(DeclareError::Refused { error: Error::AccessRefused { .. }, .. })
                if self.options.topology != TopologyMode::Declare =>
            {
                Ok(())
            }
            Err(DeclareError::Refused { error, .. }) => {
                let error = format_error_chain(&error);
                warn!(
                    queue = config.name,
                    error, "the queue can't be bound to its delay levels: jobs will wait there"
                );
                Ok(())
            }
            other => other,
        }
    }

    /// Returns the queues to declare or verify for `config`. The dead-letter queue comes first, because the
    /// work queue routes to it.
    pub(super) fn specs(&self, config: &QueueConfig) -> Result<Vec<QueueSpec>> {
        let dead = dead_queue_spec(&config.name, config.kind, &self.options)?;
        let work = work_queue_spec(config, &self.options)?;
        let mut specs = match (self.options.topology, self.options.dead_letters) {
            (TopologyMode::Assume, _) => return Ok(vec![]),
            _ if config.dead_letter_queue.is_some() => vec![work],
            (TopologyMode::Declare, DeadLetterMode::Declare) => vec![dead, work],
            (TopologyMode::Declare, _) | (TopologyMode::Verify, DeadLetterMode::Reject) => vec![work],
            (TopologyMode::Verify, _) => vec![dead, work],
        };
        specs.extend(shard_specs(config, &self.options)?);
        Ok(specs)
    }

    /// Declares or verifies one queue. Accepts an existing queue that matches the spec's fallback.
    async fn declare_one(
        &self,
        channel: &mut Option<Channel>,
        channels: &Channels,
        spec: &QueueSpec,
    ) -> Result<(), DeclareError> {
        if self.options.topology == TopologyMode::Verify {
            return verify(ensure_channel(channel, channels).await?, spec).await;
        }
        let found = declare_either(channel, channels, spec).await?;
        if let Some(dead) = &found.dead_queue {
            declare_or_accept(ensure_channel(channel, channels).await?, dead).await?;
        }
        if let Some(drawback) = found.drawback
            && self.mark_drawback_logged(&found.name)
        {
            warn!(queue = found.name.as_str(), "{drawback}");
        }
        Ok(())
    }

    /// Declares the dead-letter queue of `queue`. Does nothing if the settings leave that to an operator.
    pub(crate) async fn declare_dead(&self, channels: &Channels, queue: &str) -> Result<(), DeclareError> {
        let may_declare = self.options.dead_letters == DeadLetterMode::Declare
            && self.options.topology == TopologyMode::Declare;
        if !may_declare || self.named_dead_queues.lock().contains_key(queue) {
            return Ok(());
        }
        let kind = self.declared_config(queue).map_or(QueueKind::default(), |config| config.kind);
        let spec = dead_queue_spec(queue, kind, &self.options).map_err(local_refusal)?;
        self.declare_on_idle_channel(channels, &spec).await
    }

    /// Declares or verifies one queue, depending on the topology mode. Reuses an idle channel if possible.
    async fn declare_on_idle_channel(
        &self,
        channels: &Channels,
        spec: &QueueSpec,
    ) -> Result<(), DeclareError> {
        let mut channel = channels.take_idle();
        let declared = self.declare_one(&mut channel, channels, spec).await;
        channels.keep_idle(channel);
        declared
    }

    /// Declares, verifies or assumes the schedule queue, depending on the topology mode.
    pub(crate) async fn declare_schedules(
        &self,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        if self.options.topology == TopologyMode::Assume {
            return Ok(());
        }
        self.declare_on_idle_channel(channels, &schedule_queue_spec(config).map_err(local_refusal)?).await
    }

    /// Declares a stream in `TopologyMode::Declare`. Checks that it exists in the other modes.
    pub(crate) async fn declare_stream(
        &self,
        channels: &Channels,
        spec: &QueueSpec,
    ) -> Result<(), DeclareError> {
        let channel = channels.open().await.map_err(DeclareError::Lost)?;
        match self.options.topology {
            TopologyMode::Declare => declare_queue(&channel, spec).await,
            _ => declare_passive(&channel, spec).await,
        }
    }

    /// Redeclares all known queues in `TopologyMode::Declare`. Logs and skips a refused queue.
    ///
    /// # Errors
    ///
    /// Fails if the connection is lost.
    async fn redeclare_all(&self, channels: &Channels) -> Result<(), lapin::Error> {
        if self.options.topology != TopologyMode::Declare {
            return Ok(());
        }
        let wanted = self.queues_to_redeclare();
        let redeclared = async |config: &QueueConfig| {
            let mut channel = channels.take_idle();
            let declared = match self.redeclare_queue(&mut channel, channels, config).await {
                Ok(()) => self.bind_to_levels(&mut channel, channels, config).await,
                failed => failed,
            };
            channels.keep_idle(channel);
            match declared {
                Ok(()) => self.resume(&config.name),
                Err(DeclareError::Lost(error)) => return Err(error),
                Err(refused) => self.record_refusal(&config.name, &refused),
            }
            Ok(())
        };
        let declaring: Vec<_> = wanted.iter().map(|config| redeclared(config).boxed()).collect();
        // Await all declares even if one breaks the connection, so that it is recorded and skipped next time.
        let concurrency = channels.declare_concurrency(MAX_CONCURRENT_DECLARES);
        let redeclared: Vec<_> = stream::iter(declaring).buffer_unordered(concurrency).collect().await;
        channels.close_idle();
        redeclared.into_iter().collect()
    }
}

impl Redeclare for Topology {
    fn redeclare<'a>(&'a self, channels: &'a Channels) -> BoxFuture<'a, lapin::Result<()>> {
        Box::pin(self.redeclare_all(channels))
    }
}

/// Logs that the node of a queue is down, and returns `T::default()`. Returns other results unchanged.
pub(super) fn skip_unavailable<T: Default>(
    config: &QueueConfig,
    declared: Result<T, DeclareError>,
) -> Result<T, DeclareError> {
    match declared {
        // The queue exists, and will be usable when its node is back.
        Err(DeclareError::Refused { error: error @ Error::Unavailable { .. }, .. }) => {
            let error = format_error_chain(&error);
            warn!(queue = config.name, error, "queue is unavailable; continuing without it");
            Ok(T::default())
        }
        declared => declared,
    }
}

/// Checks that a queue exists.
///
/// RabbitMQ 4.3 answers only users who have a permission on the queue, which a producer does not need.
/// Without a permission the queue is assumed to exist.
async fn verify(channel: &Channel, spec: &QueueSpec) -> Result<(), DeclareError> {
    match declare_passive(channel, spec).await {
        Err(DeclareError::Refused { error: error @ Error::AccessRefused { .. }, .. }) => {
            let error = format_error_chain(&error);
            warn!(
                queue = spec.name.as_str(),
                error, "cannot check whether the queue exists: assuming it does"
            );
            Ok(())
        }
        found => found,
    }
}

/// Declares a queue, or accepts an existing one with any arguments.
async fn declare_or_accept(channel: &Channel, spec: &QueueSpec) -> Result<(), DeclareError> {
    match declare_queue(channel, spec).await {
        Err(DeclareError::Refused { error: Error::QueueMismatch { .. }, .. }) => Ok(()),
        made => made,
    }
}

/// Fails with an error that lists the `missing` queues, if there are any.
pub(crate) fn ensure_none_missing(missing: &[String]) -> Result<(), DeclareError> {
    if missing.is_empty() {
        return Ok(());
    }
    let what = format!(
        "queues are missing on the broker; create them, or use `TopologyMode::Declare`: {}",
        missing.join(", ")
    );
    Err(DeclareError::Refused { error: failure(what), lasts: RefusalDuration::ForNow, missing: true })
}
