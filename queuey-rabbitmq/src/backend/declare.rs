//! Declares that a producer or a worker requests when it starts.

use queuey_core::{QueueConfig, Result};

use super::Shared;
use crate::{amqp::connection::ConnectionHandle, topology::StartupDeclare};

impl Shared {
    /// Validates and declares the queues, and registers them for redeclaring after a reconnect.
    pub(super) async fn declare(&self, configs: &[QueueConfig]) -> Result<()> {
        self.ensure_open()?;
        self.context.topology.check(configs)?;
        match self.consuming.get() {
            Some(connection) => self.startup_declare(connection, configs).declare(|| connection.live()).await,
            // `ready` waits until the broker unblocks the connection; an earlier declare would hang.
            None => {
                self.startup_declare(&self.services.connection, configs)
                    .declare(|| self.services.connection.ready())
                    .await
            }
        }?;
        configs.iter().for_each(|config| self.context.topology.remember(config));
        Ok(())
    }

    /// Checks that the broker user may create the delay queues of these queues.
    pub(super) async fn prepare_holds(&self, configs: &[QueueConfig]) -> Result<()> {
        self.ensure_open()?;
        for config in configs {
            self.declared_config(&config.name)?;
        }
        self.startup_declare(&self.services.connection, configs).check_delay_permissions().await
    }

    /// Declares the schedule queue of each queue.
    pub(super) async fn prepare_schedules(&self, configs: &[QueueConfig]) -> Result<()> {
        self.ensure_open()?;
        self.startup_declare(&self.services.connection, configs).declare_schedules().await
    }

    /// Creates the helper that declares `configs` on `connection`. Sends nothing to the broker.
    pub(super) fn startup_declare<'a>(
        &'a self,
        connection: &'a ConnectionHandle,
        configs: &'a [QueueConfig],
    ) -> StartupDeclare<'a> {
        StartupDeclare { connection, topology: &self.context.topology, configs }
    }
}
