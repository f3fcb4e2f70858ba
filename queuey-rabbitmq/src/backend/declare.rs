//! Declares that a producer or a worker requests when it starts.

use queuey_core::{QueueConfig, QueueKind, Result};

use super::Shared;
use crate::{
    amqp::connection::ConnectionHandle,
    topology::{StartupDeclare, has_levels},
};

impl Shared {
    /// Validates and declares the queues, and registers them for redeclaring after a reconnect.
    pub(super) async fn declare(&self, configs: &[QueueConfig]) -> Result<()> {
        self.ensure_open()?;
        self.context.topology.check(configs)?;
        self.wait_for_first_connection().await?;
        // Once the queue exists with the argument `quorum`, the broker would refuse another kind.
        self.ensure_quorum_queues(configs, |config| config.kind == QueueKind::Quorum)?;
        self.on_unblocked(|connection| async move {
            let declared = self.startup_declare(connection, configs).declare().await;
            match connection.state().live {
                Some(live) => self.check_kinds(&live, configs, declared).await,
                None => declared,
            }
        })
        .await?;
        for config in configs {
            self.context.topology.remember(config);
        }
        Ok(())
    }

    /// Checks that the broker can delay the jobs of these queues.
    pub(super) async fn prepare_holds(&self, configs: &[QueueConfig]) -> Result<()> {
        self.ensure_open()?;
        for config in configs {
            self.declared_config(&config.name)?;
        }
        self.ensure_quorum_queues(configs, |config| has_levels(config, &self.context.options))?;
        self.on_unblocked(|connection| self.startup_declare(connection, configs).check_delay_permissions())
            .await
    }

    /// Declares the schedule queue of each queue.
    pub(super) async fn prepare_schedules(&self, configs: &[QueueConfig]) -> Result<()> {
        self.ensure_open()?;
        self.on_unblocked(|connection| self.startup_declare(connection, configs).declare_schedules()).await
    }

    /// Declares the permit queue of each queue.
    pub(super) async fn prepare_permits(&self, configs: &[QueueConfig]) -> Result<()> {
        self.ensure_open()?;
        self.on_unblocked(|connection| self.startup_declare(connection, configs).declare_permits()).await
    }

    /// Runs an idempotent request on a connection that no alarm blocks, so that workers can start during an alarm.
    ///
    /// That is the consume connection. A program that only enqueues opens it only if the broker blocks the other one.
    pub(super) async fn on_unblocked<'a, F: Future<Output = Result<()>>>(
        &'a self,
        request: impl Fn(&'a ConnectionHandle) -> F,
    ) -> Result<()> {
        if self.consuming.get().is_none() {
            let publishing = &self.services.connection;
            tokio::select! {
                biased;
                () = publishing.blocked() => {}
                result = request(publishing) => return result,
            }
        }
        request(self.consume_connection().await?).await
    }

    /// With `retry_first_connect`, waits until the backend has been connected once.
    pub(super) async fn wait_for_first_connection(&self) -> Result<()> {
        if self.context.options.retry_first_connect {
            self.was_connected.get_or_try_init(|| self.services.connection.accepted()).await?;
        }
        Ok(())
    }

    /// Creates the helper that declares `configs` on `connection`. Sends nothing to the broker.
    fn startup_declare<'a>(
        &'a self,
        connection: &'a ConnectionHandle,
        configs: &'a [QueueConfig],
    ) -> StartupDeclare<'a> {
        StartupDeclare { connection, topology: &self.context.topology, configs }
    }
}
