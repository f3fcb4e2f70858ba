//! Acknowledgements and successors.

mod auto_prefetch;
mod batched_acks;
pub(crate) mod confirm_before_ack;
mod cut_before_ack;
mod refusals_and_outages;
mod turns;
