//! Reads queues for operators. A message stays on its queue unless the operator removes it.

mod value;
pub(crate) mod message;
mod queue_level;
mod pass;

pub(crate) use pass::{Pass, WINDOW_BYTES};
pub(crate) use queue_level::{level, refused};
