//! What a program declares when it starts: all queues at a time, and it waits for none whose node is gone.

use std::{future::Future, sync::Arc};

use futures_util::{FutureExt, StreamExt, stream};
use lapin::ErrorKind;
use queuey_core::{Error, QueueConfig, Result};
use tokio::time::timeout;
use tracing::{error, warn};

use super::{
    declare::{MAX_CONCURRENT_DECLARES, ensure_none_missing},
    queue_declare::DeclareError,
    registry::Topology,
};
use crate::{
    amqp::connection::{ConnectionHandle, LiveConnection},
    error::{describe, failure, format_error_chain},
};

/// How long the broker's answer for a queue is waited for, as a part of `publish_timeout`: since 4.3 it takes a minute where the
/// queue's node has crashed.
const QUEUE_TIMEOUT_DIVISOR: u32 = 3;

/// The queues of a program that starts, and the connection over which they are declared.
pub(crate) struct StartupDeclare<'a> {
    pub(crate) connection: &'a ConnectionHandle,
    pub(crate) topology: &'a Arc<Topology>,
    pub(crate) configs: &'a [QueueConfig],
}

impl StartupDeclare<'_> {
    /// Makes the queues with what belongs to them, or looks for them, as the mode says.
    ///
    /// # Errors
    ///
    /// The first thing that is wrong; what is missing, where nothing is to be made; a broker that answers nothing in time.
    pub(crate) async fn declare(
        &self,
        live: impl Future<Output = Result<Arc<LiveConnection>>>,
    ) -> Result<()> {
        self.with_timeout(async {
            let live = live.await?;
            let declared = self.declare_each(&live, |topology, live, config| async move {
                topology.declare(&live.channels, &config).await
            });
            Ok(match declared.await.and_then(|missing| ensure_none_missing(&missing.concat())) {
                Err(DeclareError::Refused { error, .. }) => {
                    return Err(self
                        .topology
                        .with_all_differences(&live.channels, self.configs, error)
                        .await);
                }
                declared => declared,
            })
        })
        .await
    }

    /// Makes the shortest wait of each queue, to see whether the user may.
    ///
    /// # Errors
    ///
    /// A missing permission; a broker that answers nothing in time.
    pub(crate) async fn check_delay_permissions(&self) -> Result<()> {
        self.with_timeout(async {
            let live = self.connection.ready().await?;
            let tried = self.declare_each(&live, |topology, live, config| async move {
                topology.check_delay_permissions(&live.channels, &config).await
            });
            Ok(tried.await.map(drop))
        })
        .await
    }

    /// Makes the queue of the schedules of each queue, or looks for it, as the mode says.
    ///
    /// # Errors
    ///
    /// The first thing that is wrong; a broker that answers nothing in time.
    pub(crate) async fn declare_schedules(&self) -> Result<()> {
        self.with_timeout(async {
            let live = self.connection.ready().await?;
            let declared = self.declare_each(&live, |topology, live, config| async move {
                topology.declare_schedules(&live.channels, &config).await
            });
            Ok(declared.await.map(drop))
        })
        .await
    }

    /// Does this for each queue. One for which the broker has no answer is left to be done in the background: its channel can't
    /// be closed before.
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
        // All come to their end: the first error in their order is told, whichever came first.
        let concurrency = live.channels.declare_concurrency(MAX_CONCURRENT_DECLARES);
        let mut declared: Vec<_> = stream::iter(declaring).buffer_unordered(concurrency).collect().await;
        live.channels.close_spare();
        // The end of a connection comes last: it may be the answer to another declare.
        let is_lost = |declared: &Result<T, _>| matches!(declared, Err(DeclareError::Lost(_)));
        declared.sort_unstable_by_key(|(at, declared)| (is_lost(declared), *at));
        declared.into_iter().map(|(_, declared)| declared).collect()
    }

    async fn declare_or_detach<T: Default + Send + 'static>(
        &self,
        live: &LiveConnection,
        config: &QueueConfig,
        declaring: impl Future<Output = Result<T, DeclareError>> + Send + 'static,
    ) -> Result<T, DeclareError> {
        let mut declaring = tokio::spawn(declaring);
        if let Ok(declared) =
            timeout(self.connection.timeouts().0 / QUEUE_TIMEOUT_DIVISOR, &mut declaring).await
        {
            return match declared.unwrap_or_else(|ended| std::panic::resume_unwind(ended.into_panic())) {
                // It is there, and its node will be.
                Err(DeclareError::Refused { error: error @ Error::Unavailable { .. }, .. }) => {
                    warn!(queue = config.name, error = format_error_chain(&error), "gone on without it");
                    Ok(T::default())
                }
                declared => declared,
            };
        }
        // A broker that answers nobody is another matter.
        live.channel().await.map_err(DeclareError::Lost)?;
        let queue = config.name.clone();
        warn!(
            queue,
            "the broker does not answer a declare of this queue: its node may be down; gone on without it"
        );
        tokio::spawn(async move {
            if let Ok(Err(refused)) = declaring.await {
                error!(queue, error = refused.why(), "the queue could not be declared after all");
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

    /// Declares with the patience of a caller, and gives the error that one sees.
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
                Err(DeclareError::Lost(error)) if matches!(error.kind(), ErrorKind::ChannelsLimitReached) => {
                    failed(&self.channel_limit_hint())
                }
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

/// The names of queues, for messages; of many the first.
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
