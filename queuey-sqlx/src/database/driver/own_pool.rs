//! Opens the pool of a store from an address. No error repeats the address, because it may have a password.

use std::{io::ErrorKind::NotFound, time::Duration};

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
    let pool = options.connect(url).await.map_err(advise_on_file)?;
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
        opened => opened.map_err(advise),
    }
}

/// Returns `true` if this crate uses the connection, and tells it of the missing ping.
fn skips_ping() -> bool {
    SKIPPED_PING.try_with(|skipped| skipped.set(true)).is_ok()
}

fn advise(error: sqlx::Error) -> Error {
    match &error {
        sqlx::Error::Configuration(cause) if !cause.to_string().contains("ssl") => invalid(format!(
            "{cause}: the database's URL needs exactly one host, which is `localhost` for a socket, and a password with `#`, `?` or \
             `/` needs `%23`, `%3F` or `%2F`"
        )),
        _ if error.to_string().contains("built without TLS") => {
            invalid("the database's URL demands TLS: enable the feature `tls` of queuey-sqlx".to_owned())
        }
        _ => match advise_on_certificates(&error) {
            Some(advice) => invalid(format!("{error}: {advice}")),
            None => error.into(),
        },
    }
}

/// Returns the remedy for a connection that has failed because of a certificate, or `None` for another cause.
pub fn advise_on_certificates(error: &sqlx::Error) -> Option<&'static str> {
    let text = error.to_string();
    if matches!(error, sqlx::Error::Io(cause) if cause.kind() == NotFound) {
        Some("the database's URL names a certificate, a key or a socket whose file doesn't exist")
    } else if text.contains("CaUsedAsEndEntity") {
        Some(
            "the database's certificate is that of an authority: issue it with `basicConstraints=CA:FALSE` and a `subjectAltName`",
        )
    } else if text.contains("UnsupportedCertVersion") {
        Some("the database's certificate has X.509 version 1: issue it again with a `subjectAltName`")
    } else if text.contains("UnknownIssuer") {
        Some(
            "the authority of the database's TLS certificate is unknown: install the package `ca-certificates` for a public one, or name \
             your own in the URL, with `sslrootcert` or on MySQL with `ssl-ca`",
        )
    } else {
        None
    }
}

fn advise_on_file(error: sqlx::Error) -> Error {
    if error.to_string().contains("unable to open database file") {
        return invalid(format!("{error}: check its path, or add `?mode=rwc` to the address to create it"));
    }
    error.into()
}

fn invalid(why: String) -> Error {
    sqlx::Error::InvalidArgument(why).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_issuer_has_a_remedy_for_a_public_and_for_an_own_authority() {
        let error = sqlx::Error::Tls("invalid peer certificate: UnknownIssuer".into());
        let advice = advise_on_certificates(&error).unwrap_or_default();
        assert!(advice.contains("`ca-certificates`") && advice.contains("`sslrootcert`"), "{advice}");
    }
}
