//! The web service. It responds with 202 once the broker has confirmed the job, and otherwise with an error.

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::post,
};
use queuey::{
    Error, Producer, RabbitMqBackend, RabbitMqOptions,
    metrics::Metrics,
    ops::{self, Probed},
};
use queuey_otel::Traces;
use queuey_service::{Queue, SendReceipt, Telemetry, setting};
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
};
use tracing::instrument;

type Jobs = Producer<Queue, RabbitMqBackend>;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let telemetry = Telemetry::begin("web")?;
    // Keep the timeouts short, because an HTTP client is waiting.
    let options = RabbitMqOptions::default()
        .publish_timeout(Duration::from_secs(5))
        .blocked_timeout(Duration::from_secs(1))
        .observer(Metrics::new());
    let backend = Arc::new(RabbitMqBackend::with_options(&setting("AMQP_URL")?, options).await?);
    let jobs = Jobs::new(backend.clone()).await?.with_observer(Metrics::new()).with_propagator(Traces::new());

    let probes = Probed::from(&backend).metrics(telemetry.metrics()).unready_when_blocked();
    // Probes and metrics use a separate port, so that they can stay private.
    let probes = ops::serve(setting("PROBES")?, probes).await?;
    let app = Router::new().route("/receipts", post(receipt)).with_state(jobs);
    let listener = TcpListener::bind(setting("LISTEN")?).await?;
    println!("http://{}\nhttp://{}", probes.address(), listener.local_addr()?);
    let mut terminated = signal(SignalKind::terminate())?;
    let stop = async move {
        terminated.recv().await;
    };
    axum::serve(listener, app).with_graceful_shutdown(stop).await?;
    queuey::Backend::close(&*backend).await?;
    telemetry.end();
    Ok(())
}

#[instrument(skip_all, fields(order = job.order))]
async fn receipt(State(jobs): State<Jobs>, Json(job): Json<SendReceipt>) -> Response {
    match jobs.enqueue(&job).await {
        Ok(job_id) => (StatusCode::ACCEPTED, format!("{job_id}\n")).into_response(),
        // The job may have been enqueued. Retrying is safe, because the provider deduplicates by order.
        Err(error @ (Error::Unconfirmed { .. } | Error::Refused { .. })) => {
            tracing::warn!(%error, "it is not certain that the job was enqueued");
            try_again()
        }
        Err(error @ (Error::NotConnected | Error::Blocked { .. })) => {
            tracing::warn!(%error, "the job was not enqueued");
            try_again()
        }
        Err(error) => {
            tracing::error!(%error, "jobs can't be enqueued");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}

/// Asks the client to repeat its request in five seconds.
fn try_again() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, [("retry-after", "5")], "try again\n").into_response()
}
