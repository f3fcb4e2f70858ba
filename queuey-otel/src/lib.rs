//! [OpenTelemetry](https://opentelemetry.io) for queuey: [`Traces`] has jobs run in the trace they were enqueued in, or linked
//! to it; [`Metrics`] counts and times all that happens.
//!
//! It depends on no exporter and no SDK: those are the application's, and so is the layer of `tracing-opentelemetry`.
//!
//! ```
//! use opentelemetry::{global, trace::TracerProvider};
//! use opentelemetry_sdk::trace::SdkTracerProvider;
//! use queuey::prelude::*;
//! use queuey_otel::{Metrics, Traces};
//! use tracing_subscriber::prelude::*;
//!
//! # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
//! # enum Shop { Orders }
//! #[derive(Serialize, Deserialize, Job)]
//! #[job(queue = Shop::Orders)]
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
//! It has a version line of its own, for the crates of OpenTelemetry change theirs together and often. This one is for
//! `opentelemetry` 0.33 and `tracing-opentelemetry` 0.34: an application that has others gets no spans.
//!
//! Attributes and metrics under `messaging.` follow the semantic conventions for messaging, version 1.42, still in development.

mod attributes;
mod relation;
mod context;
mod spans;
mod outcome;
mod settlements;
mod traces;
mod instruments;
mod metrics;

pub use metrics::Metrics;
pub use relation::Relation;
pub use traces::Traces;
