//! A shop's queues, jobs and connections, shared by its programs.

pub mod orders;
pub mod imports;
mod telemetry;

use anyhow::Context;
use queuey::{metrics::Metrics, prelude::*};
use queuey_otel::Traces;
use sqlx::Postgres;

pub use telemetry::Telemetry;

/// The queues of the shop.
#[derive(Debug, Clone, Copy, Queues)]
#[queues(prefix = "shop")]
pub enum Shop {
    /// Confirmations and payments.
    #[queue(start_within = "30s")]
    Orders,
    /// Bulk work. Its own queue keeps payments from waiting behind the rows of an import.
    #[queue(start_within = "1h")]
    Imports,
}

/// The shop's jobs in its database.
pub type Store = queuey_sqlx::Store<Shop, Postgres>;

/// Stand-in for your migrations. The lock lets several programs start at once.
const SCHEMA: &str = "select pg_advisory_xact_lock(1);
    create table if not exists orders (id bigint primary key, email text not null, payment text)";

/// Connects to PostgreSQL and RabbitMQ, creates the tables and queues, and starts a relay.
pub async fn connect() -> anyhow::Result<Store> {
    let options = RabbitMqOptions::default().observer(Metrics::new());
    let backend = RabbitMqBackend::with_options(&setting("AMQP_URL")?, options).await?;
    start(&setting("QUEUEY_DATABASE_URL")?, Arc::new(backend)).await
}

/// Starts the store on any backend, so that a test can do without RabbitMQ.
pub async fn start(database_url: &str, backend: Arc<dyn Backend>) -> anyhow::Result<Store> {
    let pool = Store::open_pool(database_url).await?;
    sqlx::raw_sql(SCHEMA).execute(&pool).await?;
    let builder = Store::builder(pool, backend).outbox(|outbox| outbox.with_propagator(Traces::new()));
    Ok(builder.start().await?)
}

/// Reads a required environment variable.
pub fn setting(name: &str) -> anyhow::Result<String> {
    std::env::var(name).ok().with_context(|| format!("set {name}"))
}

/// Stand-in for a mail provider. A job can run twice, so the provider must ignore a repeated `key`.
fn send_mail(key: &str, to: &str, text: &str) {
    tracing::info!(key, to, text, "mail sent");
}
