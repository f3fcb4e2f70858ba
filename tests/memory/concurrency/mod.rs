//! Slots, prefetch and fairness between queues.

mod auto_prefetch;
mod fairness;
mod requeue_fairness;
mod waiting_for_slots;
