//! Opens the pool of a store from an address. No error repeats the address, because it may have a password.

use std::time::Duration;

use queuey_core::store::watch_early_signals;
use sqlx::{Connection, pool::PoolOptions};
use tokio::time::timeout;

use super::{Database, PING_TIMEOUT, SKIPPED_PING, tls_address::with_demanded_tls};
use crate::{
    Error, Result,
    database::{
        dialect::Dialect,
        failure::{TIMEOUT, within},
    },
};

pub(crate) const DEFAULT_POOL_SIZE: u32 = 10;

/// Time after which a server gets back a connection that the process has not needed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Opens a pool that shrinks when it is idle, and replaces the connections which a failover has left silent. Its hooks ping only
/// the connections of the application.
pub(crate) async fn open_pool<DB: Database>(url: &str, size: u32) -> Result<sqlx::Pool<DB>> {
    if size == 0 {
        return Err(invalid("the size of a pool must be at least 1".to_owned()));
    }
    let url = url.trim();
    let is_file = DB::QUEUEY_DIALECT == Dialect::Sqlite;
    let is_own = |(scheme, _): (&str, _)| DB::URL_SCHEMES.iter().any(|own| own.eq_ignore_ascii_case(scheme));
    if !url.split_once("://").map_or(is_file, is_own) {
        return Err(invalid(format!(
            "the address must be a URL that begins with `{}://`",
            DB::URL_SCHEMES[0]
        )));
    }
    if is_file {
        open_file(url, size).await
    } else {
        open_server(&with_demanded_tls(url).map_err(invalid)?, size).await
    }
}

async fn open_file<DB: Database>(url: &str, size: u32) -> Result<sqlx::Pool<DB>> {
    // A database in memory ends with its connection.
    let mut options = PoolOptions::<DB>::new().max_connections(size).idle_timeout(None).max_lifetime(None);
    if url.contains(":memory:") || url.contains("mode=memory") {
        // sqlx closes a connection if the wait for it is dropped during the ping, as at the stop of a relay.
        options = options.max_connections(1).test_before_acquire(false);
    }
    let pool = options.connect(url).await?;
    // A file keeps its journal mode. The backups of an existing file may rely on its mode.
    let mut connection = pool.acquire().await?;
    let pages = DB::fetch_script(&mut connection, "pragma page_count".to_owned()).await?;
    if pages.integer(0, 0)? == Some(0) {
        // Of several processes that start together, one suffices.
        let _ = DB::erase_connection(&mut connection).script("pragma journal_mode = wal".to_owned()).await;
    }
    Ok(pool)
}

async fn open_server<DB: Database>(url: &str, size: u32) -> Result<sqlx::Pool<DB>> {
    watch_early_signals();
    let options = PoolOptions::<DB>::new().max_connections(size).idle_timeout(IDLE_TIMEOUT);
    let options = options
        .test_before_acquire(false)
        .before_acquire(|connection, _| {
            Box::pin(async { Ok(skips_ping() || connection.ping().await.is_ok()) })
        })
        .after_release(|connection, _| {
            Box::pin(async {
                Ok(skips_ping() || matches!(timeout(PING_TIMEOUT, connection.ping()).await, Ok(Ok(()))))
            })
        });
    match options.connect(url).await {
        // The pool hides the cause.
        Err(sqlx::Error::PoolTimedOut) => {
            within(TIMEOUT, async { Ok(DB::Connection::connect(url).await?) }).await?;
            Err(sqlx::Error::PoolTimedOut.into())
        }
        Err(sqlx::Error::Configuration(cause)) if cause.is::<url::ParseError>() => Err(invalid(format!(
            "{cause}: the database's URL needs exactly one host, which is `localhost` for a socket, and a password with `#`, `?` or \
             `/` needs `%23`, `%3F` or `%2F`"
        ))),
        opened => Ok(opened?),
    }
}

/// Returns `true` if this crate uses the connection, and tells it of the missing ping.
fn skips_ping() -> bool {
    SKIPPED_PING.try_with(|skipped| skipped.set(true)).is_ok()
}

fn invalid(why: String) -> Error {
    sqlx::Error::InvalidArgument(why).into()
}
