//! Logs as JSON, metrics for Prometheus, traces for a collector: the same for both programs.

use std::time::Duration;

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::{Resource, trace::SdkTracerProvider};
use queuey::metrics::{ATTEMPTS, SECONDS};
use tracing_subscriber::{EnvFilter, prelude::*};

/// Interval between upkeep runs of the Prometheus recorder.
const UPKEEP: Duration = Duration::from_secs(5);

/// Logging, metrics and tracing of a process. Set it up first: a worker uses the metrics recorder that is
/// installed when the worker is built.
#[derive(Debug)]
pub struct Telemetry {
    metrics: PrometheusHandle,
    traces: SdkTracerProvider,
}

impl Telemetry {
    /// Installs the global recorder and subscriber. Exports traces if `OTEL_EXPORTER_OTLP_ENDPOINT` is set.
    ///
    /// # Errors
    ///
    /// Fails if the endpoint is invalid or a recorder is already installed.
    pub fn begin(service: &'static str) -> anyhow::Result<Self> {
        let metrics = PrometheusBuilder::new()
            .set_buckets_for_metric(Matcher::Suffix("_seconds".into()), &SECONDS)?
            .set_buckets_for_metric(Matcher::Full("queuey_job_attempts".into()), &ATTEMPTS)?
            .install_recorder()?;
        // Without upkeep, histogram samples accumulate until the next scrape.
        let upkeep = metrics.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(UPKEEP).await;
                upkeep.run_upkeep();
            }
        });
        let mut traces = SdkTracerProvider::builder()
            .with_resource(Resource::builder().with_service_name(service).build());
        if std::env::var_os("OTEL_EXPORTER_OTLP_ENDPOINT").is_some() {
            traces = traces.with_batch_exporter(SpanExporter::builder().with_http().build()?);
        }
        let traces = traces.build();
        tracing_subscriber::registry()
            // lapin logs returned messages with their payload.
            .with(EnvFilter::try_from_default_env().unwrap_or_else(|_| "info,lapin=off".into()))
            .with(tracing_subscriber::fmt::layer().json().with_writer(std::io::stderr))
            .with(tracing_opentelemetry::layer().with_tracer(traces.tracer(service)))
            .init();
        Ok(Telemetry { metrics, traces })
    }

    /// Returns a function that renders the body of `/metrics`.
    pub fn metrics(&self) -> impl Fn() -> String + Send + Sync + 'static + use<> {
        let metrics = self.metrics.clone();
        move || metrics.render()
    }

    /// Flushes buffered spans. Call it before exiting, otherwise the last spans are lost.
    pub fn end(self) {
        if let Err(error) = self.traces.shutdown() {
            tracing::warn!(%error, "the last traces may be missing");
        }
    }
}
