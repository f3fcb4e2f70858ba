//! Opens the pool of a store from an address. No error repeats the address, because it may have a password.

use std::io::ErrorKind::NotFound;

use sqlx::{Connection, pool::PoolOptions};
use tokio::time::timeout;

use super::{Database, PING_TIMEOUT};
use crate::{
    Error, Result,
    database::{
        dialect::Dialect,
        failure::{TIMEOUT, within},
    },
};

/// Opens a pool that replaces the connections which a failover has left silent.
pub(crate) async fn open_pool<DB: Database>(url: &str) -> Result<sqlx::Pool<DB>> {
    let url = url.trim();
    let is_file = DB::QUEUEY_DIALECT == Dialect::Sqlite;
    let is_own = |(scheme, _): (&str, _)| DB::URL_SCHEMES.iter().any(|own| own.eq_ignore_ascii_case(scheme));
    if !url.split_once("://").map_or(is_file, is_own) {
        return Err(invalid(format!(
            "the address must be a URL that begins with `{}://`",
            DB::URL_SCHEMES[0]
        )));
    }
    match DB::QUEUEY_DIALECT {
        Dialect::Sqlite => open_file(url).await,
        #[cfg(feature = "postgres")]
        Dialect::Postgres => open_server(&with_demanded_tls(url).map_err(advise)?).await,
        _ => open_server(url).await,
    }
}

async fn open_file<DB: Database>(url: &str) -> Result<sqlx::Pool<DB>> {
    // A database in memory ends with its connection.
    let mut options = PoolOptions::new().idle_timeout(None).max_lifetime(None);
    if url.contains(":memory:") || url.contains("mode=memory") {
        options = options.max_connections(1);
    }
    Ok(options.connect(url).await?)
}

async fn open_server<DB: Database>(url: &str) -> Result<sqlx::Pool<DB>> {
    let options = PoolOptions::<DB>::new().after_release(|connection, _| {
        Box::pin(async { Ok(matches!(timeout(PING_TIMEOUT, connection.ping()).await, Ok(Ok(())))) })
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

/// Adds the `sslmode` that PostgreSQL's own client infers from an address. sqlx would check less.
#[cfg(feature = "postgres")]
fn with_demanded_tls(url: &str) -> sqlx::Result<String> {
    use sqlx::{
        ConnectOptions,
        postgres::{PgConnectOptions, PgSslMode},
    };

    let options: PgConnectOptions = url.parse()?;
    match options.get_ssl_mode() {
        PgSslMode::Require => {}
        PgSslMode::Prefer if url.split(['?', '&']).any(|parameter| parameter == "ssl=true") => {}
        _ => return Ok(url.to_owned()),
    }
    // Only their URL shows the certificate of the options. sqlx panics on names that don't fit into one.
    let settings = options.host("host").username("user").to_url_lossy();
    let has_root = settings.query_pairs().any(|(name, _)| name == "sslrootcert");
    let separator = if url.contains('?') { '&' } else { '?' };
    Ok(format!("{url}{separator}sslmode={}", if has_root { "verify-ca" } else { "require" }))
}

fn advise(error: sqlx::Error) -> Error {
    match &error {
        sqlx::Error::Configuration(cause) if !cause.to_string().contains("ssl") => invalid(format!(
            "{cause}: the database's URL needs exactly one host, which is `localhost` for a socket, and a password with `#`, `?` or \
             `/` needs `%23`, `%3F` or `%2F`"
        )),
        sqlx::Error::Io(cause) if cause.kind() == NotFound => {
            invalid("the database's URL names a certificate, a key or a socket whose file doesn't exist".to_owned())
        }
        _ if error.to_string().contains("CaUsedAsEndEntity") => invalid(
            "the database's certificate is that of an authority: issue it with `basicConstraints=CA:FALSE` and a `subjectAltName`"
                .to_owned(),
        ),
        _ => error.into(),
    }
}

fn invalid(why: String) -> Error {
    sqlx::Error::InvalidArgument(why).into()
}

#[cfg(test)]
#[cfg(feature = "postgres")]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_never_checked_less_than_it_demands() {
        for (parameters, added) in [
            ("", ""),
            ("?ssl=true", "&sslmode=require"),
            ("?sslrootcert=ca.crt&sslmode=require", "&sslmode=verify-ca"),
            ("?ssl-mode=REQUIRE&ssl-root-cert=ca.crt", "&sslmode=verify-ca"),
            ("?ssl=true&sslmode=verify-full&sslrootcert=ca.crt", ""),
        ] {
            let url = format!("postgres://host/shop{parameters}");
            assert_eq!(with_demanded_tls(&url).unwrap(), format!("{url}{added}"));
        }
    }
}
