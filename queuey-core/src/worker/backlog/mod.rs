//! Deliveries that wait for a slot, and the choice of the next one to start. Pure: time is an argument.

pub(crate) mod redelivery;
pub(crate) mod slots;
pub(crate) mod isolation;
pub(crate) mod republish;
pub(crate) mod queues;
pub(crate) mod scheduler;
