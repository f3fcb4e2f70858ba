//! Imports customers as a group of jobs, and shows the progress on a page. One process runs the web server, the
//! relay and the worker.

mod jobs;

use axum::{
    Json, Router,
    extract::{Path, State},
    http::StatusCode,
    response::{Html, IntoResponse, Response},
    routing::{get, post},
};
use queuey_service::setting;
use queuey_sqlx::Group;
use serde::Deserialize;
use sqlx::{
    SqlitePool,
    sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions},
};
use tokio::net::TcpListener;
use tracing_subscriber::EnvFilter;
use uuid::Uuid;

use jobs::{ImportRow, SendSummary, Store};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| "warn,lapin=off".into());
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    let backend = queuey::connect(&setting("AMQP_URL").unwrap_or_else(|_| "memory://import".into())).await?;
    let store = Store::start(open_database().await?, backend).await?;
    let worker = store.worker().discover_handlers().concurrency(8).build().await?;

    let app = Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/imports", post(start))
        .route("/imports/{id}", get(progress).delete(cancel))
        .with_state(store.clone());
    let listener = TcpListener::bind(setting("LISTEN").unwrap_or_else(|_| "127.0.0.1:8000".into())).await?;
    println!("http://{}", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, app).into_future());

    worker.run_until_signal().await?;
    store.stop().await;
    Ok(())
}

async fn open_database() -> sqlx::Result<SqlitePool> {
    let file = setting("DATABASE").map_or_else(|_| std::env::temp_dir().join("queuey-import.db"), Into::into);
    let options = SqliteConnectOptions::new().filename(file).create_if_missing(true);
    // SQLite has one writer. Further connections would poll for its lock instead of waiting in line.
    let pool = SqlitePoolOptions::new().max_connections(1);
    let pool = pool.connect_with(options.journal_mode(SqliteJournalMode::Wal)).await?;
    sqlx::query("create table if not exists customers (address text primary key, name text not null)")
        .execute(&pool)
        .await?;
    Ok(pool)
}

#[derive(Deserialize)]
struct Upload {
    /// The recipient of the summary.
    to: String,
    /// One customer per line.
    rows: String,
}

/// Enqueues an import, and responds with the id of its group.
async fn start(
    State(store): State<Store>,
    Json(Upload { to, rows }): Json<Upload>,
) -> Result<Response, Failure> {
    let rows = Vec::from_iter(rows.lines().map(|line| ImportRow { line: line.to_owned() }));
    let mut tx = store.pool.begin().await?;
    let id = Group::of(&rows).finally(&SendSummary { to }).enqueue(&store.outbox, &mut tx).await?;
    tx.commit().await?;
    Ok((StatusCode::ACCEPTED, Json(id)).into_response())
}

async fn progress(State(store): State<Store>, Path(id): Path<Uuid>) -> Result<Response, Failure> {
    Ok(store.tracker.group(id).await?.map(Json).ok_or(StatusCode::NOT_FOUND).into_response())
}

async fn cancel(State(store): State<Store>, Path(id): Path<Uuid>) -> Result<StatusCode, Failure> {
    Ok(if store.tracker.cancel_group(id).await? { StatusCode::NO_CONTENT } else { StatusCode::CONFLICT })
}

/// An error of a request. The log gets its text, and the client gets the status 500.
struct Failure(anyhow::Error);

impl<E: Into<anyhow::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        Failure(error.into())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        tracing::error!(error = %self.0, "the request has failed");
        StatusCode::INTERNAL_SERVER_ERROR.into_response()
    }
}
