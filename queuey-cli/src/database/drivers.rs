//! The drivers, on sqlx.

use std::{fmt::Display, str::FromStr, sync::Arc, time::Duration};

use queuey_core::{BoxError, BoxFuture, outbox::OutboxTables};
use queuey_rabbitmq::RabbitMqBackend;
use queuey_sqlx::{Database, Relay, Tables, with_demanded_tls};
use sqlx::{Connection, pool::PoolOptions};
use tokio::time::timeout;
use tracing_subscriber::{
    filter::{LevelFilter, Targets},
    layer::SubscriberExt,
    util::SubscriberInitExt,
};

use super::interface::{Pool, Target};
use crate::{Exit, Failure, Result, output::sanitize_line};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Time after which a relay or a dashboard closes a connection that it has not needed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Interval of checking that a relay still runs.
const RELAY_POLL_INTERVAL: Duration = Duration::from_secs(1);

#[cfg(feature = "postgres")]
pub(super) fn postgres(target: Target) -> BoxFuture<'static, Result<Box<dyn Pool>>> {
    Box::pin(async move { connect::<sqlx::Postgres>(parse(&target.url)?).await })
}

#[cfg(feature = "mysql")]
pub(super) fn mysql(target: Target) -> BoxFuture<'static, Result<Box<dyn Pool>>> {
    Box::pin(async move { connect::<sqlx::MySql>(parse(&target.url)?).await })
}

#[cfg(feature = "sqlite")]
pub(super) fn sqlite(target: Target) -> BoxFuture<'static, Result<Box<dyn Pool>>> {
    Box::pin(async move {
        let options: sqlx::sqlite::SqliteConnectOptions = parse(&target.url)?;
        // This overrides `mode=rwc` in the URL.
        connect::<sqlx::Sqlite>(options.create_if_missing(target.may_create)).await
    })
}

fn parse<T: FromStr<Err: Display>>(url: &str) -> Result<T> {
    let url = with_demanded_tls(url).map_err(|why| Failure::new(Exit::Usage, sanitize_line(&why)))?;
    url.parse().map_err(|error| {
        let why =
            format!("the database URL is invalid: {error}; percent-encode `/`, `?` and `#` in a password");
        Failure::new(Exit::Usage, sanitize_line(&why))
    })
}

async fn connect<DB: Database>(options: <DB::Connection as Connection>::Options) -> Result<Box<dyn Pool>> {
    // A pool would repeat a refused connection until its timeout, and then hide the cause.
    let probe = async {
        let connection = DB::Connection::connect_with(&options).await?;
        // The login has worked. Oracle MySQL may close its socket before the client has ended the TLS session.
        let _ = connection.close().await;
        Ok::<_, sqlx::Error>(())
    };
    let why = match timeout(CONNECT_TIMEOUT, probe).await {
        Ok(Ok(())) => {
            let pool = PoolOptions::<DB>::new().acquire_timeout(CONNECT_TIMEOUT).idle_timeout(IDLE_TIMEOUT);
            return Ok(Box::new(pool.connect_lazy_with(options)));
        }
        Ok(Err(error)) => sanitize_line(&error.to_string()),
        Err(_) => format!("no reply within {} s", CONNECT_TIMEOUT.as_secs()),
    };
    Err(Failure::new(
        Exit::NoAccess,
        format!("cannot connect to the database: {why}; check the server and the URL"),
    ))
}

impl<DB: Database> Pool for sqlx::Pool<DB> {
    fn tables(&self, scope: Option<&str>) -> Arc<dyn OutboxTables> {
        Arc::new(scope.into_iter().fold(Tables::new(self.clone()), Tables::scope))
    }

    fn migrate(&self, has_state_index: bool) -> BoxFuture<'_, Result<(), BoxError>> {
        log_to_stderr();
        Box::pin(async move {
            queuey_sqlx::migrate(self).await?;
            if has_state_index {
                queuey_sqlx::add_state_index(self).await?;
            }
            Ok(())
        })
    }

    fn relay(
        &self,
        backend: RabbitMqBackend,
        scope: &str,
        mut stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'_, bool> {
        log_to_stderr();
        let relay = Relay::new(self.clone(), Arc::new(backend)).scope(scope).spawn();
        Box::pin(async move {
            while timeout(RELAY_POLL_INTERVAL, &mut stop).await.is_err() {
                if relay.is_finished() {
                    return false;
                }
            }
            relay.stop().await;
            true
        })
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(sqlx::Pool::close(self))
    }
}

/// Prints the log of queuey, unless the embedding program has its own subscriber. The log of sqlx is left out,
/// because it can quote parameters of the URL.
fn log_to_stderr() {
    let subscriber = tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).finish();
    let targets = Targets::new().with_target("queuey", LevelFilter::INFO);
    let _ = subscriber.with(targets.with_target(queuey_ops::AUDIT_TARGET, LevelFilter::OFF)).try_init();
}
