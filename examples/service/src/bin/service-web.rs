//! The web service. Its requests need only the database, so they also succeed while the broker is down.

use axum::{
    Json, Router,
    extract::{Path, State},
    http::StatusCode,
    response::{Html, IntoResponse, Response},
    routing::{get, post},
};
use queuey::ops::{self, Probed};
use queuey_service::{Store, Telemetry, connect, imports::Import, orders::Order, setting};
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
};
use tracing::instrument;
use uuid::Uuid;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let telemetry = Telemetry::begin("web")?;
    let store = connect().await?;
    // Probes and metrics use a separate port, so that they can stay private.
    let probes = Probed::from(store.producer.backend()).metrics(telemetry.metrics());
    let probes = ops::serve(setting("PROBES")?, probes).await?;
    // These routes have no login. Add yours as a layer.
    let app = Router::new()
        .route("/", get(Html(include_str!("../import.html"))))
        .route("/orders", post(place_order))
        .route("/imports", post(start_import))
        .route("/imports/{id}", get(read_import).delete(cancel_import))
        .with_state(store.clone());
    let listener = TcpListener::bind(setting("LISTEN")?).await?;
    let mut sigterm = signal(SignalKind::terminate())?;
    tracing::info!(probes = %probes.address(), requests = %listener.local_addr()?, "listening");

    axum::serve(listener, app).with_graceful_shutdown(async move { _ = sigterm.recv().await }).await?;
    store.close().await?;
    telemetry.end();
    Ok(())
}

#[instrument(skip_all, fields(order = order.id))]
async fn place_order(State(store): State<Store>, Json(order): Json<Order>) -> Result<StatusCode, Failure> {
    if !order.is_valid() {
        return Ok(StatusCode::UNPROCESSABLE_ENTITY);
    }
    Ok(if order.place(&store).await? { StatusCode::CREATED } else { StatusCode::CONFLICT })
}

#[instrument(skip_all)]
async fn start_import(State(store): State<Store>, Json(import): Json<Import>) -> Result<Response, Failure> {
    Ok((StatusCode::ACCEPTED, Json(import.start(&store).await?)).into_response())
}

async fn read_import(State(store): State<Store>, Path(id): Path<Uuid>) -> Result<Response, Failure> {
    Ok(store.tracker.group(id).await?.map(Json).ok_or(StatusCode::NOT_FOUND).into_response())
}

async fn cancel_import(State(store): State<Store>, Path(id): Path<Uuid>) -> Result<StatusCode, Failure> {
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
        tracing::error!(error = format!("{:#}", self.0), "the request failed");
        StatusCode::INTERNAL_SERVER_ERROR.into_response()
    }
}
