//! The worker. It runs until SIGTERM or Ctrl-C and then shuts down gracefully.

use std::{sync::Arc, time::Duration};

use queuey::{
    RabbitMqBackend, RabbitMqOptions, Worker,
    metrics::Metrics,
    ops::{self, Probed},
};
use queuey_otel::Traces;
use queuey_service::{Mailer, Queue, Telemetry, setting};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let telemetry = Telemetry::begin("worker")?;
    let options = RabbitMqOptions::default().observer(Metrics::new());
    let backend = Arc::new(RabbitMqBackend::with_options(&setting("AMQP_URL")?, options).await?);
    let worker = Worker::<Queue, _>::builder(backend)
        .discover_handlers()
        .state(Mailer::default())
        .concurrency(16)
        // Enables `queuey queue pause` for this worker.
        .control(true)
        // Below the grace period of the platform, which kills the process after that.
        .shutdown_timeout(Duration::from_secs(25))
        .close_backend_on_shutdown(true)
        .observer(Metrics::new())
        .propagator(Traces::new())
        .build()
        .await?;
    let probes = Probed::from(&worker.handle()).metrics(telemetry.metrics());
    let probes = ops::serve(setting("PROBES")?, probes).await?;
    println!("http://{}", probes.address());
    let report = worker.run_until_signal().await?;
    tracing::info!(?report, "worker has ended");
    telemetry.end();
    // A return from `main` would wait for the threads of `spawn_blocking`, which may take long.
    std::process::exit(0)
}
