//! The worker. It runs until SIGTERM or Ctrl-C, and then gives its jobs 25 s to finish.

use queuey::{
    metrics::Metrics,
    ops::{self, Probed},
};
use queuey_otel::Traces;
use queuey_service::{Telemetry, connect, setting};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let telemetry = Telemetry::begin("worker")?;
    let store = connect().await?;
    let worker = store
        .worker()
        .discover_handlers()
        // Leaves some of the pool's ten connections to the leases and the relay.
        .concurrency(6)
        // Lets operators pause queues, cancel jobs and list this worker.
        .control(true)
        .observer(Metrics::new())
        .propagator(Traces::new())
        .build()
        .await?;
    let probes = Probed::from(&worker.handle()).metrics(telemetry.metrics());
    let probes = ops::serve(setting("PROBES")?, probes).await?;
    tracing::info!(probes = %probes.address(), "listening");

    store.run_until_signal(worker).await?;
    store.close().await?;
    telemetry.end();
    Ok(())
}
