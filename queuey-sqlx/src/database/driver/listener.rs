//! PostgreSQL's notifications of new outbox rows.

use std::{io, time::Duration};

use sqlx::{Executor, PgPool, postgres::PgListener};
use tokio::time::timeout;

use super::{Commits, Heard};
use crate::{
    Result,
    database::failure::{TIMEOUT, within},
};

/// Time without a notification after which the connection is tested. Only a write reveals that it has fallen silent.
const PROBE_AFTER: Duration = Duration::from_secs(10);

/// Tells `commits` of each commit, until the connection fails or falls silent.
pub(super) async fn listen(pool: &PgPool, commits: Commits<'_>) -> Result<()> {
    let mut listener = within(TIMEOUT, subscribe(pool)).await?;
    commits(Heard::Start);
    loop {
        let Ok(received) = timeout(PROBE_AFTER, listener.try_recv()).await else {
            within(TIMEOUT, async { Ok(listener.execute(r#"LISTEN "queuey_outbox""#).await?) }).await?;
            continue;
        };
        if received?.is_none() {
            return Err(sqlx::Error::Io(io::ErrorKind::ConnectionAborted.into()).into());
        }
        commits(Heard::Commit);
    }
}

async fn subscribe(pool: &PgPool) -> Result<PgListener> {
    // A listener keeps its connection, which would starve a small pool of the application.
    let own = PgPool::connect_lazy_with((*pool.connect_options()).clone());
    let mut listener = PgListener::connect_with(&own).await?;
    listener.listen("queuey_outbox").await?;
    // The listener would reconnect without a pause for a whole outage.
    listener.eager_reconnect(false);
    Ok(listener)
}
