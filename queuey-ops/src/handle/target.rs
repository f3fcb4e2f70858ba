//! The queue of a handle, and the sources that know of it besides the broker.

use std::sync::Arc;

use queuey_core::{
    Error, QueueConfig, Result,
    control::{SetNames, find_log},
    operate::Operate,
    outbox::OutboxTables,
};

use crate::Management;

#[derive(Clone)]
pub(super) struct Target {
    pub(super) config: QueueConfig,
    pub(super) log: Log,
    pub(super) tables: Option<Arc<dyn OutboxTables>>,
    /// The scope of `tables`. `None` for all scopes.
    pub(super) scope: Option<String>,
    pub(super) management: Option<Management>,
    /// Author of the pauses.
    pub(super) by: String,
}

/// The workers' control log, which may not exist.
#[derive(Clone)]
pub(super) enum Log {
    Named(String),
    OfSet(SetNames),
}

impl Target {
    pub(super) fn name(&self) -> &str {
        &self.config.name
    }

    pub(super) async fn log_name(&self, backend: &dyn Operate) -> Result<String> {
        match &self.log {
            Log::Named(log) => Ok(log.clone()),
            Log::OfSet(set) => find_log(backend, set).await,
        }
    }

    /// Returns the name of the control log if that exists. Joining would create it.
    pub(super) async fn existing_log(&self, backend: &dyn Operate) -> Result<Option<String>> {
        let log = self.log_name(backend).await?;
        match backend.level(&log).await {
            Err(Error::NoQueue(_)) => Ok(None),
            level => level.map(|_| Some(log)),
        }
    }
}
