//! Keeps a store or a relay on `memory://` from the tables of a broker, whose jobs would otherwise end with its process.

use queuey_core::Backend;
use tracing::debug;

use crate::{
    Error, Result,
    database::{LockWait, Mode, Pool, transact},
    table::once::relays,
};

/// Refuses the tables of a broker for an address `memory://`, and records a broker. Any other backend may use all tables.
pub(crate) async fn check(pool: &Pool, backend: &dyn Backend) -> Result<()> {
    if backend.has_memory_address() {
        return refuse_if_recorded(pool).await;
    }
    // A locked or read-only database must not fail the start, and a relay registers too.
    if backend.virtual_host().is_some()
        && let Err(error) = record(pool).await
    {
        debug!(%error, "the store cannot record that its tables belong to a broker");
    }
    Ok(())
}

/// Fails if a store or a relay with a broker has used the tables.
pub(crate) async fn refuse_if_recorded(pool: &Pool) -> Result<()> {
    if transact!(pool, Mode::Read, |tx| relays::has_had_broker(tx).await).await? {
        return Err(Error::TablesOfBroker);
    }
    Ok(())
}

async fn record(pool: &Pool) -> Result<()> {
    if transact!(pool, Mode::Read, |tx| relays::has_recorded_broker(tx).await).await? {
        return Ok(());
    }
    transact!(pool, Mode::Write(LockWait::Second), |tx| relays::record_broker(tx).await).await
}
