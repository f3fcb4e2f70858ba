//! Deliveries that wait for a slot, and the choice of the next one to start.
//!
//! A broker delivers in its own order and knows nothing of handler limits. With its own backlog, a worker can
//! skip a delivery, share slots fairly between queues, or requeue. The prefetch bounds the backlog.
//!
//! These modules do no I/O and take the time as an argument. [`scheduler`] describes the start order.
//! [`redelivery`] describes *copies* of redelivered jobs and *suspects* (suspected poison jobs).

pub(crate) mod redelivery;
pub(crate) mod batching;
pub(crate) mod blocks;
pub(crate) mod queues;
pub(crate) mod scheduler;
