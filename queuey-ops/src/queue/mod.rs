//! Inspects, moves and deletes work queues.

mod read_limit;
mod peek;
mod relocate;
mod retire;

pub use peek::{is_quorum, is_shard, peek, peek_with_warning, refuse_delay_queue};
pub use relocate::{Move, MoveReport, ensure_selectable, relocate};
pub(crate) use relocate::{remaining_delay, with_delivery_mode};
pub use retire::{Retired, retire};
