//! Declares a program's queues concurrently at startup. A queue whose node is down doesn't block the start.

use std::sync::Arc;

use futures_util::{FutureExt, StreamExt, stream};
use lapin::ErrorKind;
use queuey_core::{Error, QueueConfig, Result};
use tokio::time::timeout;
use tracing::{error, warn};

use super::{
    arguments::permit_queue_spec,
    declare::{MAX_CONCURRENT_DECLARES, ensure_none_missing, skip_unavailable},
    queue_declare::{DeclareError, declare_either, ensure_channel, local_refusal},
    registry::Topology,
};
use crate::{
    amqp::connection::{ConnectionHandle, LiveConnection},
    error::{describe, failure},
};

/// Startup waits for each queue for `publish_timeout` divided by this number. Since RabbitMQ 4.3, a declare
/// takes a minute if the queue's node has crashed.
const QUEUE_TIMEOUT_DIVISOR: u32 = 3;

/// Maximum number of times that the declares start again on a new connection after a loss.
const MAX_RESTARTS: u32 = 3;

/// The queues of a program that starts, and the connection over which they are declared.
pub(crate) struct StartupDeclare<'a> {
    pub(crate) connection: &'a ConnectionHandle,
    pub(crate) topology: &'a Arc<Topology>,
    pub(crate) configs: &'a [QueueConfig],
}

impl StartupDeclare<'_> {
    /// Declares or verifies the queues and their dead-letter queues, depending on the topology mode.
    ///
    /// # Errors
    ///
    /// The first refusal, the list of missing queues, a lost connection or a timeout.
    pub(crate) async fn declare(self) -> Result<()> {
        self.with_timeout(async {
            let declaring = self.declare_across_connections(|topology, live, config| async move {
                topology.declare(&live.channels, &config).await
            });
            let (live, declared) = declaring.await?;
            match declared.and_then(|missing| ensure_none_missing(&missing.concat())) {
                Err(DeclareError::Refused { error, .. }) => {
                    Err(self.topology.with_all_differences(&live.channels, self.configs, error).await)
                }
                declared => Ok(declared),
            }
        })
        .await
    }

    /// Declares the shortest delay queue of each queue, to check that the broker accepts it.
    ///
    /// # Errors
    ///
    /// A missing permission, a refused delay level, a lost connection or a timeout.
    pub(crate) async fn check_delay_permissions(self) -> Result<()> {
        self.declare_when_ready(|topology, live, config| async move {
            topology.check_delay_permissions(&live.channels, &config).await
        })
        .await
    }

    /// Declares or verifies the schedule queue of each queue, depending on the topology mode.
    ///
    /// # Errors
    ///
    /// The first refusal, a lost connection or a timeout.
    pub(crate) async fn declare_schedules(self) -> Result<()> {
        self.declare_when_ready(|topology, live, config| async move {
            topology.declare_schedules(&live.channels, &config).await
        })
        .await
    }

    /// Declares the permit queue of each queue. It expires, so it is declared in every topology mode. Also
    /// checks the permission to read it.
    ///
    /// # Errors
    ///
    /// The first refusal, a lost connection or a timeout.
    pub(crate) async fn declare_permits(self) -> Result<()> {
        self.declare_when_ready(|topology, live, config| async move {
            let spec = permit_queue_spec(&config, &topology.options).map_err(local_refusal)?;
            let mut kept = None;
            if let Some(drawback) = declare_either(&mut kept, &live.channels, &spec).await?.drawback {
                warn!(queue = config.name, "{drawback}");
            }
            let channel = ensure_channel(&mut kept, &live.channels).await?;
            let consuming = channel.consume(spec.name.as_str(), "", 1, Default::default()).await;
            // The consumer must outlast its channel. After a cancel, the next leader would miss its message.
            let _consumer = consuming.map_err(|error| DeclareError::of(error, spec.name.as_str()))?;
            channel.close().await;
            Ok(())
        })
        .await
    }

    /// Waits until the connection accepts publishes, then runs `declare` for all queues, with a timeout.
    async fn declare_when_ready<F: Future<Output = Result<(), DeclareError>> + Send + 'static>(
        &self,
        declare: impl Fn(Arc<Topology>, Arc<LiveConnection>, QueueConfig) -> F,
    ) -> Result<()> {
        self.with_timeout(async {
            let (_, declared) = self.declare_across_connections(declare).await?;
            Ok(declared.map(drop))
        })
        .await
    }

    /// Runs `declare` for all queues, and starts again if the channels are exhausted or the connection is lost
    /// meanwhile. Also returns the last connection.
    async fn declare_across_connections<T, F>(
        &self,
        declare: impl Fn(Arc<Topology>, Arc<LiveConnection>, QueueConfig) -> F,
    ) -> Result<(Arc<LiveConnection>, Result<Vec<T>, DeclareError>)>
    where
        T: Default + Send + 'static,
        F: Future<Output = Result<T, DeclareError>> + Send + 'static,
    {
        let mut first = Some(self.connection.declare_turn.read().await);
        let mut _alone = None;
        let mut restarts_left = if self.topology.options.reconnect.is_some() { MAX_RESTARTS } else { 0 };
        loop {
            let live = self.connection.ready().await?;
            match self.declare_each(&live, &declare).await {
                // Other declares may have used the channels. A second failure shows that the limit is too low.
                Err(DeclareError::Lost(error)) if first.is_some() && is_channel_limit(&error) => {}
                // The broker closes the connection of a consumer whose quorum queue is still being created.
                Err(DeclareError::Lost(_)) if restarts_left > 0 && !live.is_connected() => {
                    restarts_left -= 1;
                    continue;
                }
                declared => return Ok((live, declared)),
            }
            if let Some(shared) = first.take() {
                drop(shared);
                _alone = Some(self.connection.declare_turn.write().await);
            }
        }
    }

    /// Runs `declare` for all queues concurrently. Returns the results in the order of `configs`.
    async fn declare_each<T, F>(
        &self,
        live: &Arc<LiveConnection>,
        declare: impl Fn(Arc<Topology>, Arc<LiveConnection>, QueueConfig) -> F,
    ) -> Result<Vec<T>, DeclareError>
    where
        T: Default + Send + 'static,
        F: Future<Output = Result<T, DeclareError>> + Send + 'static,
    {
        let declaring: Vec<_> = self
            .configs
            .iter()
            .enumerate()
            .map(|(at, config)| {
                let declaring = declare(self.topology.clone(), live.clone(), config.clone());
                self.declare_or_detach(live, config, declaring).map(move |declared| (at, declared)).boxed()
            })
            .collect();
        // Await all declares, so that the order of the queues decides which error is returned.
        let concurrency = live.channels.declare_concurrency(MAX_CONCURRENT_DECLARES);
        let mut declared: Vec<_> = stream::iter(declaring).buffer_unordered(concurrency).collect().await;
        live.channels.close_idle();
        // Prefer a refusal to a lost connection, which the refused declare may have caused.
        let is_lost = |declared: &Result<T, _>| matches!(declared, Err(DeclareError::Lost(_)));
        declared.sort_unstable_by_key(|(at, declared)| (is_lost(declared), *at));
        declared.into_iter().map(|(_, declared)| declared).collect()
    }

    /// Runs one declare with a timeout. Returns `T::default()` if the queue's node is down or the declare
    /// times out, so that startup continues without the queue.
    ///
    /// A timed-out declare continues in the background, because its channel can't close before the reply.
    async fn declare_or_detach<T: Default + Send + 'static>(
        &self,
        live: &LiveConnection,
        config: &QueueConfig,
        declaring: impl Future<Output = Result<T, DeclareError>> + Send + 'static,
    ) -> Result<T, DeclareError> {
        let mut declaring = tokio::spawn(declaring);
        if let Ok(declared) =
            timeout(self.connection.timeouts().publish / QUEUE_TIMEOUT_DIVISOR, &mut declaring).await
        {
            let declared = declared.unwrap_or_else(|ended| std::panic::resume_unwind(ended.into_panic()));
            return skip_unavailable(config, declared);
        }
        // Opening a channel distinguishes one unavailable queue from an unresponsive broker.
        live.channel().await.map_err(DeclareError::Lost)?;
        let queue = config.name.clone();
        warn!(
            queue,
            "the broker does not answer a declare of this queue: its node may be down; continuing without it"
        );
        tokio::spawn(async move {
            if let Ok(Err(refused)) = declaring.await {
                error!(queue, error = refused.why(), "the background declare of the queue failed");
            }
        });
        Ok(T::default())
    }

    /// Describes how many channels the broker allows, and how many the program needs.
    fn channel_limit_hint(&self) -> String {
        /// Channels of a connection that belong to no queue: for publishing, declares and delays.
        const SHARED_CHANNELS: usize = 8;
        let allowed = self.connection.state().live.map_or(0, |live| live.channels.channel_max());
        let needed = self.configs.len() + SHARED_CHANNELS;
        format!(
            "the broker allows {allowed} channels on a connection; set its `channel_max` to {needed} or more"
        )
    }

    /// Runs `declaring` with the same timeout as a publish, and converts its error for the caller.
    async fn with_timeout(
        &self,
        declaring: impl Future<Output = Result<Result<(), DeclareError>>>,
    ) -> Result<()> {
        let failed = |why: &str| {
            Err(failure(format!("{} could not be declared: {why}", format_queue_names(self.configs))))
        };
        tokio::select! {
            declared = declaring => match declared? {
                Ok(()) => Ok(()),
                Err(DeclareError::Lost(error)) if is_channel_limit(&error) => failed(&self.channel_limit_hint()),
                Err(DeclareError::Lost(error)) => failed(&describe(&error)),
                Err(DeclareError::Refused { error, .. }) => Err(error),
            },
            reason = self.connection.caller_timeout() => match reason {
                Error::NotConnected if self.connection.accepts_publishes() => failed("the broker did not answer in time"),
                reason => Err(reason),
            },
        }
    }
}

fn is_channel_limit(error: &lapin::Error) -> bool {
    matches!(error.kind(), ErrorKind::ChannelsLimitReached)
}

/// Formats the first three queue names, and the number of the others, for an error message.
fn format_queue_names(configs: &[QueueConfig]) -> String {
    const MAX_NAMES: usize = 3;
    let names: Vec<_> = configs.iter().take(MAX_NAMES).map(|config| format!("`{}`", config.name)).collect();
    let names = names.join(", ");
    match configs.len() {
        1 => format!("queue {names}"),
        all if all > MAX_NAMES => format!("queues {names} and {} more", all - MAX_NAMES),
        _ => format!("queues {names}"),
    }
}
