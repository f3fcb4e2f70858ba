//! Inspects and deletes work queues.

mod read_limit;
mod clear_pause;
mod peek;
mod retire;

pub use peek::{is_quorum, is_shard, peek, refuse_delay_queue};
pub use retire::{Retired, retire};
pub(crate) use {
    clear_pause::{ClearPause, ClearRecord},
    peek::{count_ready, harm_of_reading, read_limit},
    read_limit::ReadLimit,
};
