//! The application that the recipes assume.

use queuey::prelude::*;
use queuey_sqlx::{Error, Postgres, Store};

use crate::test_database;

pub(crate) const CLOSE_OUTBOX: &str = "alter table queuey_outbox add constraint closed check (false)";

pub(crate) type Jobs = Store<Registry, Postgres>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "registry")]
pub(crate) enum Registry {
    Index,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Registry::Index, name = "sync", unique = "until_started")]
pub(crate) struct SyncIndex {
    pub(crate) package: String,
}

pub(crate) fn job(package: &str) -> SyncIndex {
    SyncIndex { package: package.to_owned() }
}

/// Returns an empty database, and a store whose jobs stay in the outbox.
pub(crate) async fn start() -> (test_database::Store<Postgres>, Jobs) {
    let database = test_database::Store::shared().await;
    let store = Jobs::without_relay(database.pool.clone(), Arc::new(MemoryBackend::new())).await.unwrap();
    (database, store)
}

pub(crate) fn state_of(error: &Error) -> Option<&str> {
    let Error::Library(error) = error else { panic!("{error:?}") };
    error.state()
}
