//! Common imports: `use queuey::prelude::*`.

pub use std::sync::Arc;

pub use serde::{Deserialize, Serialize};

pub use crate::recurring::{Missed, Schedule};
pub use crate::{
    AckKind, Backend, Backoff, DEFAULT_MAX_PRIORITY, DeadLetter, DeadLetterCause, DeadLetterHook,
    EnqueueOptions, Fatal, FnDeadLetterHook, FnHandler, Jitter, Job, JobBatch, JobContext, JobError,
    JobErrorKind, JobHandler, JobResult, Layer, Malformed, MemoryBackend, Next, Producer, QueueConfig,
    QueueKind, QueueSet, Queues, RetryPolicy, State, Worker, WorkerBuilder, WorkerHandle, handler,
};
#[cfg(feature = "rabbitmq")]
pub use crate::{RabbitMqBackend, RabbitMqOptions};
