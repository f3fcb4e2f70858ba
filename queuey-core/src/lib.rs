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
#[doc(hidden)]
pub mod raw_json;
mod clock;
mod renames;
mod signal;
mod stop_signals;
mod error;
#[cfg(feature = "contract")]
mod payload_probes;
mod retry;
mod queue;
mod job;
mod registration;
mod envelope;
mod dead_letter;
pub mod status;
#[cfg(feature = "contract")]
pub mod contract;
mod fleet;
pub mod backend;
pub mod operate;
pub mod cancel;
pub mod control;
pub mod events;
mod monitoring;
mod producer;
mod handler;
pub mod outbox;
pub mod store;
mod worker;
mod memory;
#[doc(hidden)]
#[path = "private.rs"]
pub mod __private;

/// A boxed `Send` future, as returned by dyn-compatible traits.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

pub use backend::{Backend, Delivery, DeliveryStream, Health, Reconnecting, SettleError, Settlement};
pub use dead_letter::{DeadLetter, DeadLetterCause, DeadLetterHook, FnDeadLetterHook, Malformed};
pub use envelope::attempt_errors::AttemptError;
pub use envelope::trace_context::TraceContext;
pub use envelope::{Envelope, EnvelopeError};
pub use error::{Body, BoxError, BuildError, Error, Origin, Place, Result, Unanswered};
pub use fleet::{permits, recurring};
pub use handler::batch::{BatchHandler, BatchResult, FnBatchHandler, JobBatch};
pub use handler::blocking::StopToken;
pub use handler::context::{Cancelled, JobContext};
pub use handler::extract::State;
pub use handler::job_error::{Fatal, JobError, JobErrorKind, JobResult};
pub use handler::layer::{Layer, Next, Settling};
pub use handler::next_job::NextJob;
pub use handler::{FnHandler, JobHandler, breaker::Breaker};
pub use job::{
    Job, Question, SameSet, concurrency::Concurrency, on_queue::OnQueue, signal_type::SignalType,
    signals::Signalled, uniqueness::Uniqueness,
};
pub use memory::{AckKind, MemoryBackend};
pub use monitoring::health::{BackendProbe, Check, CheckState, WorkerHealth};
#[doc(hidden)]
pub use monitoring::metrics;
pub use monitoring::{observe, propagator};
pub use producer::{BulkEnqueue, BulkResults, Chain, EnqueueOptions, NewJob, Producer};
pub use queue::pause::Pause;
pub use queue::rate::{Rate, RateOver};
pub use queue::{
    DEFAULT_MAX_PRIORITY, MAX_DELAY, OnRetry, Prefetch, QueueConfig, QueueKind, QueueName, QueueSet,
    QueueSets,
};
pub use retry::{Backoff, Jitter, RetryDecision, RetryPolicy};
pub use worker::{Counts, RunReport, Stats, Worker, WorkerBuilder, WorkerHandle};
