//! A shop's queues, jobs and connections, shared by its programs.

pub mod orders;
pub mod imports;
mod telemetry;

use anyhow::Context;
use queuey::{metrics::Metrics, prelude::*};
use queuey_otel::Traces;
use sqlx::{Postgres, postgres::PgPoolOptions};

pub use telemetry::Telemetry;

/// The queues of the shop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop", defaults = "production")]
pub enum Shop {
    /// Confirmations and payments.
    #[queue(start_within = "30s")]
    Orders,
    /// Bulk work. Its own queue keeps payments from waiting behind the rows of an import.
    #[queue(start_within = "1h")]
    Imports,
}

/// The pool, the outbox and the tracker.
pub type Store = queuey_sqlx::Store<Shop, Postgres>;

/// Stand-in for your migrations. The lock lets several programs start at once.
const SCHEMA: &str = "select pg_advisory_xact_lock(1);
    create table if not exists orders (id bigint primary key, email text not null, payment text)";

/// Connects to PostgreSQL and RabbitMQ, creates the tables and queues, and starts a relay.
pub async fn connect() -> anyhow::Result<Store> {
    // The pool exceeds the worker's concurrency, because leases and the relay need free connections.
    let pool = PgPoolOptions::new().max_connections(16).connect(&setting("QUEUEY_DATABASE_URL")?).await?;
    sqlx::raw_sql(SCHEMA).execute(&pool).await?;
    let options = RabbitMqOptions::default().observer(Metrics::new());
    let backend = RabbitMqBackend::with_options(&setting("AMQP_URL")?, options).await?;
    let mut store = Store::start(pool, Arc::new(backend)).await?;
    store.outbox = store.outbox.with_propagator(Traces::new());
    Ok(store)
}

/// Stops the relay, and then closes its connection to RabbitMQ.
pub async fn disconnect(store: &Store) -> queuey::Result<()> {
    store.stop().await;
    store.producer.backend().close().await
}

/// Reads a required environment variable.
pub fn setting(name: &str) -> anyhow::Result<String> {
    std::env::var(name).ok().with_context(|| format!("set {name}"))
}

/// Stand-in for a mail provider. A job can run twice, so the provider must ignore a repeated `key`.
fn send_mail(key: &str, to: &str, text: &str) {
    tracing::info!(key, to, text, "mail sent");
}
