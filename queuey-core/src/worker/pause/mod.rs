//! Requested pauses of queues. `run::reconciler` applies them.
//!
//! A pause is requested by a `WorkerHandle`, a rate-limited job, or a control message. The longest active
//! request applies. The reconciler cancels the queue's consumer and makes the scheduler skip the queue.
//! Running jobs finish.
//!
//! During a short pause, received deliveries wait in the backlog. Otherwise they are republished, because the
//! broker may count a requeue as a redelivery. For the same reason `Backend::consume_until` yields the
//! deliveries that were in transit when the consumer was cancelled, and the worker republishes them.

pub(crate) mod state;
