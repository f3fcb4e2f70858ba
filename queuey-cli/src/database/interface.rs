//! The interface to a driver, which keeps sqlx and the features out of the commands.

use std::sync::Arc;

use queuey_core::{BoxError, BoxFuture, outbox::OutboxTables};
use queuey_rabbitmq::RabbitMqBackend;

use crate::Result;

/// Connects to a database.
pub(super) type Connect = fn(Target) -> BoxFuture<'static, Result<Box<dyn Pool>>>;

#[allow(dead_code, reason = "a build may lack the drivers that read the fields")]
pub(super) struct Target {
    pub(super) url: String,
    /// `true` if a missing SQLite file is created.
    pub(super) may_create: bool,
}

/// The connections to a database.
pub(super) trait Pool: Send + Sync {
    /// Returns the tables. `None` selects all scopes.
    fn tables(&self, scope: Option<&str>) -> Arc<dyn OutboxTables>;

    fn migrate(&self, has_state_index: bool) -> BoxFuture<'_, Result<(), BoxError>>;

    /// Runs a relay until `stop` resolves. Returns `false` if the relay has ended earlier.
    fn relay(
        &self,
        backend: RabbitMqBackend,
        scope: &str,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'_, bool>;

    fn close(&self) -> BoxFuture<'_, ()>;
}
