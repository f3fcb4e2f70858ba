//! The runtime of queuey, a type-safe job framework: jobs, queues, retries, producers, workers and an
//! in-memory backend. This crate opens no sockets. It reaches a broker through a [`Backend`].
//!
//! Applications should depend on `queuey`, which re-exports this API with the macros and the RabbitMQ
//! backend.
//!
//! A job passes through these types: [`Job`] → [`Producer`] → [`Envelope`] → [`Backend`] → [`Delivery`] →
//! [`Worker`] → [`JobHandler`] → [`Settlement`].

use std::{future::Future, pin::Pin};

mod config_keys;
mod duration;
mod address;
mod clock;
mod cancellation;
mod rate;
mod unraw;
mod error;
mod retry;
mod queue;
mod pause;
mod job;
mod trace_context;
mod envelope;
mod job_span;
mod dead_letter;
pub mod recurring;
mod control_log;
mod cancel_log;
pub mod permits;
pub mod backend;
pub mod control;
pub mod cancel;
mod health;
pub mod operate;
pub mod observe;
pub mod propagator;
#[doc(hidden)]
pub mod metrics;
mod producer;
mod job_error;
mod context;
mod handler;
mod batch;
mod next_job;
mod extract;
mod answer;
mod layer;
mod required_layers;
mod worker;
mod memory;
#[doc(hidden)]
#[path = "private.rs"]
pub mod __private;

/// A boxed `Send` future, as returned by dyn-compatible traits.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

pub use backend::{Backend, Delivery, DeliveryStream, Health, Reconnecting, SettleError, Settlement};
pub use batch::{BatchHandler, BatchResult, FnBatchHandler, JobBatch};
pub use context::{Cancelled, JobContext};
pub use dead_letter::{DeadLetter, DeadLetterCause, DeadLetterHook, FnDeadLetterHook, Malformed};
pub use envelope::{Envelope, EnvelopeError};
pub use error::{Body, BoxError, BuildError, Error, Origin, Place, Result, Unanswered};
pub use extract::State;
pub use handler::{FnHandler, JobHandler};
pub use health::{BackendProbe, Check, CheckState, WorkerHealth};
pub use job::{Job, Question, SameSet};
pub use job_error::{Fatal, JobError, JobErrorKind, JobResult};
pub use layer::{Layer, Next};
pub use memory::{AckKind, MemoryBackend};
pub use next_job::NextJob;
pub use pause::Pause;
pub use producer::{Batch, Chain, EnqueueOptions, Producer};
pub use queue::{
    DEFAULT_MAX_PRIORITY, MAX_DELAY, OnRetry, QueueConfig, QueueKind, QueueName, QueueSet, QueueSets,
};
pub use rate::{Rate, RateOver};
pub use required_layers::require_layer;
pub use retry::{Backoff, Jitter, RetryDecision, RetryPolicy};
pub use trace_context::TraceContext;
pub use worker::{Counts, RunReport, Stats, Worker, WorkerBuilder, WorkerHandle};
