//! Common imports: `use queuey::prelude::*`.

#[doc(no_inline)]
pub use std::sync::Arc;

#[doc(no_inline)]
pub use serde::{Deserialize, Serialize};

#[cfg(feature = "dashboard")]
#[doc(no_inline)]
pub use crate::ops::DashboardAccess;
#[cfg(feature = "ops")]
#[doc(no_inline)]
pub use crate::ops::QueueAccess;
#[doc(no_inline)]
pub use crate::recurring::{Missed, Schedule};
#[doc(no_inline)]
pub use crate::{
    Backend, EnqueueOptions, Fatal, Job, JobBatch, JobContext, JobError, JobResult, Layer, MemoryBackend,
    Next, Producer, QueueSet, Queues, RetryPolicy, State, Worker, WorkerBuilder, WorkerHandle,
    backend::AckKind,
    handler,
    job_handling::{
        DeadLetter, DeadLetterCause, DeadLetterHook, FnDeadLetterHook, FnHandler, JobErrorKind, JobHandler,
        Malformed,
    },
    queue_settings::{Backoff, DEFAULT_MAX_PRIORITY, Jitter, QueueConfig, QueueKind},
};
#[cfg(feature = "rabbitmq")]
#[doc(no_inline)]
pub use crate::{RabbitMqBackend, RabbitMqOptions};
