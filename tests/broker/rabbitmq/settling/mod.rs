//! Acknowledgements and successors.

mod batched_acks;
pub(crate) mod confirm_before_ack;
mod cut_before_ack;
mod refusals_and_outages;

mod extra {
    mod auto_prefetch;
    mod channel_limit;
    mod turns;
}
