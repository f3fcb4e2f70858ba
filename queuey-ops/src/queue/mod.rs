//! Inspects, moves and deletes work queues.

mod peek;
mod relocate;
mod retire;

pub use peek::{is_quorum, peek};
pub use relocate::{Move, MoveReport, relocate};
pub use retire::{Retired, retire};
