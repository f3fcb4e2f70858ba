//! The queue of a handle, and the sources that know of it besides the broker.

use std::sync::Arc;

use queuey_core::{Error, QueueConfig, Result, operate::Operate, outbox::OutboxTables};

use crate::Management;

#[derive(Clone)]
pub(super) struct Target {
    pub(super) config: QueueConfig,
    /// Name of the workers' control log, which may not exist.
    pub(super) log: String,
    pub(super) tables: Option<Arc<dyn OutboxTables>>,
    /// The scope of `tables`. `None` for all scopes.
    pub(super) scope: Option<String>,
    pub(super) management: Option<Management>,
    /// Author of the pauses.
    pub(super) by: String,
}

impl Target {
    pub(super) fn name(&self) -> &str {
        &self.config.name
    }

    /// Returns `true` if the control log exists. Joining would create it.
    pub(super) async fn has_log(&self, backend: &dyn Operate) -> Result<bool> {
        match backend.level(&self.log).await {
            Err(Error::NoQueue(_)) => Ok(false),
            level => level.map(|_| true),
        }
    }
}
