//! The settings of queues and of their jobs, such as retries, rates and the prefetch.
//!
//! The attributes of [`Queues`](macro@crate::Queues) and [`Job`](macro@crate::Job) create most of these values. Use the types to
//! read a setting, or to choose one at run time.
//!
//! | topic | items |
//! |---|---|
//! | queues | [`QueueConfig`], [`QueueKind`], [`QueueName`], [`QueueSets`] |
//! | speed | [`Prefetch`], [`Rate`], [`RateOver`], [`Pause`] |
//! | the details of a [`RetryPolicy`](crate::RetryPolicy) | [`Backoff`], [`Jitter`], [`RetryDecision`], [`OnRetry`] |
//! | the rules of a job type | [`Concurrency`], [`Uniqueness`], [`SignalType`] |
//! | the queue of a job | [`OnQueue`], [`SameSet`] |
//! | limits | [`DEFAULT_MAX_PRIORITY`], [`MAX_DELAY`] |

pub use queuey_core::{
    Backoff, Concurrency, DEFAULT_MAX_PRIORITY, Jitter, MAX_DELAY, OnQueue, OnRetry, Pause, Prefetch,
    QueueConfig, QueueKind, QueueName, QueueSets, Rate, RateOver, RetryDecision, SameSet, SignalType,
    Uniqueness,
};
