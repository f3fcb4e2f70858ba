//! A type-safe job framework: queues are an enum, jobs are structs, handlers are async functions.
//!
//! ```no_run
//! use queuey::prelude::*;
//!
//! #[derive(Clone, Copy, Queues)]
//! #[queues(prefix = "shop")] // replicated queues, retries and time limits
//! enum Shop { Mails }
//!
//! #[derive(Serialize, Deserialize, Job)]
//! #[job(queue = Shop::Mails, name = "mails.send")]
//! struct SendMail { to: String }
//!
//! #[derive(Clone)]
//! struct Sender(&'static str);
//!
//! #[handler]
//! async fn send_mail(job: SendMail, State(sender): State<Sender>) -> JobResult {
//!     println!("mail from {} to {}", sender.0, job.to);
//!     Ok(())
//! }
//!
//! #[tokio::main]
//! async fn main() -> queuey::Result<()> {
//!     let backend = queuey::connect("amqp://guest:guest@localhost:5672").await?;
//!     let producer = Producer::<Shop>::new(backend.clone()).await?;
//!     producer.enqueue(&SendMail { to: "ada@example.org".into() }).await?;
//!
//!     let builder = Worker::<Shop>::builder(backend).state(Sender("shop@example.org"));
//!     let worker = builder.discover_handlers().close_backend_on_shutdown(true).build().await?;
//!     worker.run_until_signal().await?;
//!     Ok(())
//! }
//! ```
//!
//! - **A job can run twice**, for example if its worker crashes before the acknowledgement. Make handlers safe to repeat.
//! - **An `Err`, a panic or a timeout fails the attempt.** The job is retried with growing delays. After
//!   its last attempt, it is kept as a *dead letter*, which you can replay. [`JobError`] can also give up at once, or defer the job.
//! - **A handler gets its state by type.** Pass a value such as a database pool to [`WorkerBuilder::state`], and take it as a
//!   [`State`] parameter. `build()` fails if a state is missing.
//!
//! The address `memory://shop` runs the same program without a broker. The manual is the repository's folder
//! `docs`, and begins with `guide/getting-started.md`. The crate `queuey-sqlx` adds the outbox, unique jobs, job status
//! and groups.
//!
//! # Items by topic
//!
//! The [`prelude`] imports the common items.
//!
//! | topic | main items | modules |
//! |---|---|---|
//! | Queues and jobs | [`Queues`](macro@Queues), [`Job`](macro@Job), [`QueueSet`], [`RetryPolicy`] | [`queue_settings`] |
//! | Enqueueing | [`Producer`], [`EnqueueOptions`], [`NewJob`], [`BulkEnqueue`], [`BulkResults`], [`BoxFuture`] | |
//! | Handlers and dead letters | [`handler`](macro@handler), [`JobResult`], [`JobError`], [`JobContext`], [`State`], [`Fatal`] | [`job_handling`] |
//! | Batch handlers | [`JobBatch`], [`BatchResult`] | [`job_handling`] |
//! | Layers | [`Layer`], [`Next`], [`Envelope`] | |
//! | Schedules | [`Schedule`](recurring::Schedule) | [`recurring`] |
//! | Chains, answers and signals | [`Chain`], [`Question`], [`Signalled`] | |
//! | Events | [`Event`](macro@Event) | [`events`] |
//! | Workers | [`Worker`], [`WorkerBuilder`], [`WorkerHandle`], [`RunReport`] | |
//! | Pausing and cancelling | [`WorkerHandle::pause`], [`Producer::cancel`] | |
//! | Monitoring | [`WorkerHandle::stats`], [`WorkerHandle::health`] | [`worker_monitoring`], [`observe`], [`propagator`] |
//! | Connecting | [`connect()`], [`Backend`], [`MemoryBackend`] | [`backend`], [`operate`] |
#![cfg_attr(
    feature = "rabbitmq",
    doc = "| RabbitMQ | [`RabbitMqBackend`], [`RabbitMqOptions`] | [`rabbitmq_settings`] |"
)]
//! | Errors | [`Error`], [`Result`], [`BoxError`] | [`error_details`] |
//! | Outbox rows and job states | | [`outbox`], [`status`] |
//!
//! # Features
//!
//! | feature | provides |
//! |---|---|
//! | `rabbitmq` (default) | `RabbitMqBackend`, and `amqp://…` for [`connect`] |
//! | `rustls` (default), `native-tls` | `amqps://…`, with the TLS of rustls or of the system |
//! | `rustls-no-provider` | `rustls` without ring, for a program whose own rustls has a provider |
//! | `testing` | `testing`: helpers and assertions for testing handlers and jobs |
//! | `metrics` | `metrics::Metrics`, which writes to the `metrics` facade |
//! | `http` | `ops::router`: `/live`, `/ready` and `/metrics` for probes |
//! | `ops` | `ops::DeadLetters` and other operator tools, as a library |
//! | `dashboard` | `dashboard`: the web dashboard, for your axum application |
//! | `cli` | `ops::main`: the `queuey` command line in your program, with your queue definitions |
//! | `cli-postgres`, `cli-mysql`, `cli-sqlite` | `cli` with the option `--database` |

pub mod backend;
mod connect;
pub mod events;
pub mod operate;
pub mod outbox;
pub mod recurring;
pub mod status;
#[cfg(feature = "metrics")]
pub mod metrics;
#[cfg(any(feature = "http", feature = "ops", feature = "cli"))]
pub mod ops;
pub mod prelude;
#[cfg(feature = "testing")]
pub mod testing;

// These names have two words, because after `use queuey::*` a name such as `retry` or `jobs` would clash with a program's
// own modules and dependencies.
pub mod error_details;
pub mod job_handling;
pub mod queue_settings;
#[cfg(feature = "rabbitmq")]
pub mod rabbitmq_settings;
pub mod worker_monitoring;

#[doc(hidden)]
pub use queuey_core::__private;
pub use queuey_core::{
    Backend, BatchResult, BoxError, BoxFuture, BulkEnqueue, BulkResults, Chain, EnqueueOptions, Envelope,
    Error, Fatal, Job, JobBatch, JobContext, JobError, JobResult, Layer, MemoryBackend, NewJob, Next,
    Producer, Question, QueueSet, Result, RetryPolicy, RunReport, Signalled, State, Worker, WorkerBuilder,
    WorkerHandle, observe, propagator,
};
#[cfg(feature = "dashboard")]
pub use queuey_dashboard::dashboard;
pub use queuey_macros::{Event, Job, Queues, handler};
#[cfg(feature = "rabbitmq")]
pub use queuey_rabbitmq::{RabbitMqBackend, RabbitMqOptions};

// The short paths that the manual shows, or an example to which it points. The modules above document these items.
#[cfg(feature = "rabbitmq")]
#[doc(no_inline)]
pub use crate::rabbitmq_settings::DeadLetterMode;
#[doc(no_inline)]
pub use crate::{
    events::{Event, Source},
    job_handling::{
        Cancelled, DeadLetter, FnBatchHandler, FnDeadLetterHook, JobErrorKind, NextJob, Settling,
        classify_error,
    },
    queue_settings::{Pause, QueueConfig},
    worker_monitoring::Stats,
};

pub use connect::connect;
