//! [OpenTelemetry](https://opentelemetry.io) support for queuey.
//!
//! [`Traces`] connects each job to the trace that enqueued it. [`Metrics`] records metrics of producers,
//! workers and backends. Your application provides the SDK, the exporter and the `tracing-opentelemetry`
//! layer.
//!
//! ```
//! use opentelemetry::{global, trace::TracerProvider};
//! use opentelemetry_sdk::trace::SdkTracerProvider;
//! use queuey::prelude::*;
//! use queuey_otel::{Metrics, Traces};
//! use tracing_subscriber::prelude::*;
//!
//! # #[derive(Clone, Copy, Queues)]
//! # enum Shop { Orders }
//! #[derive(Serialize, Deserialize, Job)]
//! #[job(queue = Shop::Orders, name = "orders.charge")]
//! struct Charge;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> queuey::Result<()> {
//! let provider = SdkTracerProvider::builder().build(); // with your exporter
//! let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("shop"));
//! tracing_subscriber::registry().with(layer).init();
//!
//! let (traces, metrics) = (Traces::new(), Metrics::new(&global::meter("shop")));
//! let backend = queuey::connect("memory://traced").await?;
//! let producer = Producer::<Shop>::new(backend.clone())
//!     .await?
//!     .with_propagator(traces.clone())
//!     .with_observer(metrics.clone());
//! producer.enqueue(&Charge).await?;
//!
//! let worker = Worker::<Shop>::builder(backend)
//!     .handler(FnHandler::<Charge, _>::new(async |_, _| {
//!         tracing::info!("this line is in the trace of the enqueue");
//!         Ok(())
//!     }))
//!     .propagator(traces)
//!     .observer(metrics)
//!     .build()
//!     .await?;
//! # let stop = std::future::ready(());
//! worker.run_until(stop).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Versions
//!
//! This crate is versioned separately, because the OpenTelemetry crates often have breaking releases. It
//! requires `opentelemetry` 0.33 and `tracing-opentelemetry` 0.34. With other versions, no spans are
//! exported.
//!
//! Attributes and metrics under `messaging.` follow the semantic conventions for messaging, version 1.42,
//! still in development.

mod attributes;
mod relation;
mod context;
mod spans;
mod outcome;
mod settlements;
mod traces;
mod metrics;

pub use metrics::Metrics;
pub use relation::Relation;
pub use traces::Traces;
