//! A type-safe job framework: queues are an enum, jobs are structs, handlers are async functions.
//!
//! ```
//! use queuey::prelude::*;
//!
//! #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
//! #[queues(prefix = "myapp")]
//! enum AppQueues {
//!     #[queue(retry(max_attempts = 5))]
//!     Emails,
//! }
//!
//! #[derive(Serialize, Deserialize, Job)]
//! #[job(queue = AppQueues::Emails, name = "emails.send")]
//! struct SendEmail {
//!     to: String,
//! }
//!
//! #[handler]
//! async fn send_email(job: SendEmail, ctx: JobContext) -> Result<(), JobError> {
//!     println!("mail to {}, attempt {} of {}", job.to, ctx.attempt, ctx.max_attempts);
//!     Ok(())
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> queuey::Result<()> {
//! let backend = queuey::connect("memory://docs").await?;
//! let producer = Producer::<AppQueues>::new(backend.clone()).await?;
//! producer.enqueue(&SendEmail { to: "ada".into() }).await?;
//!
//! let worker = Worker::<AppQueues>::builder(backend).discover_handlers().build().await?;
//! let stop = std::future::ready(()); // a real service calls `run_until_signal()`
//! worker.run_until(stop).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Overview
//!
//! - [`Queues`](macro@Queues) and [`Job`](macro@Job) define queues and jobs.
//! - [`Producer`] enqueues jobs. [`EnqueueOptions`] sets options such as a delay.
//! - A [`handler`](macro@handler) runs a job. Its [`JobError`] decides whether the job can be retried.
//! - [`WorkerBuilder`] configures a worker.
//! - [`MemoryBackend`] replaces the broker in tests.
//! - [`observe`] reports events for monitoring.
//!
//! # Features
//!
//! | feature | provides |
//! |---|---|
//! | `rabbitmq` (default) | `RabbitMqBackend`, and `amqp://…` for [`connect`] |
//! | `rustls` (default), `native-tls` | `amqps://…`, with the TLS of rustls or of the system |
//! | `testing` | `testing`: helpers and assertions for testing handlers and jobs |
//! | `metrics` | `metrics::Metrics`, which writes to the `metrics` facade |
//! | `http` | `ops::router`: `/live`, `/ready` and `/metrics` for probes |
//! | `ops` | `ops::DeadLetters` and other operator tools, as a library |
//! | `dashboard` | `dashboard`: the web dashboard, for your axum application |
//! | `cli` | `ops::main`: the `queuey` command line in your program, with your queue definitions |
//! | `cli-postgres`, `cli-mysql`, `cli-sqlite` | `cli` with the option `--database`; needs Rust 1.94 |

pub mod backend;
mod connect;
#[cfg(feature = "metrics")]
pub mod metrics;
#[cfg(any(feature = "http", feature = "ops", feature = "cli"))]
pub mod ops;
pub mod prelude;
#[cfg(feature = "testing")]
pub mod testing;

#[doc(hidden)]
pub use queuey_core::__private;
pub use queuey_core::backend::ShardTransport;
pub use queuey_core::events::{Event, Source};
pub use queuey_core::{
    AckKind, Backend, BackendProbe, Backoff, Batch, Body, BoxError, BoxFuture, BuildError, Cancelled, Check,
    CheckState, Counts, DEFAULT_MAX_PRIORITY, DeadLetter, DeadLetterCause, DeadLetterHook, Delivery,
    DeliveryStream, EnqueueOptions, Envelope, EnvelopeError, Error, Fatal, FnDeadLetterHook, FnHandler,
    Health, Jitter, Job, JobContext, JobError, JobErrorKind, JobHandler, JobResult, Layer, MAX_DELAY,
    Malformed, MemoryBackend, Next, OnRetry, Origin, Pause, Place, Prefetch, Producer, QueueConfig,
    QueueKind, QueueName, QueueSet, QueueSets, Rate, RateOver, Reconnecting, Result, RetryDecision,
    RetryPolicy, RunReport, SameSet, SettleError, Settlement, State, Stats, TraceContext, Worker,
    WorkerBuilder, WorkerHandle, WorkerHealth,
};
pub use queuey_core::{
    AttemptError, Chain, NewJob, NextJob, OnQueue, Question, Settling, Unanswered,
    backend::{Continuation, Inbox},
};
pub use queuey_core::{BatchHandler, BatchResult, FnBatchHandler, JobBatch};
pub use queuey_core::{
    cancel, control, events, observe, operate, outbox, permits, propagator, recurring, status,
};
#[cfg(feature = "dashboard")]
pub use queuey_dashboard::dashboard;
pub use queuey_macros::{Event, Job, Queues, handler};
#[cfg(feature = "rabbitmq")]
pub use queuey_rabbitmq::{
    Attempt, BackoffPolicy, ConnectionEvent, Credentials, DeadLetters, Holds, RabbitMqBackend,
    RabbitMqOptions, Rebuilding, ReconnectPolicy, TopologyMode, topology,
};

pub use connect::connect;
