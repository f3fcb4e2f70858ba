//! Reads queues for operators. A message stays on its queue unless the operator removes it.

mod json;
pub(crate) mod message;
mod queue_level;
mod confirmation;
mod windows;
mod browser;
mod delay_rules;
mod delay_browser;

pub(crate) use browser::QueueBrowser;
pub(crate) use confirmation::{confirm, confirmed_level, unconfirmed};
pub(crate) use delay_browser::DelayBrowser;
pub(crate) use queue_level::{level, operator_error};
pub(crate) use windows::MAX_WINDOW_BYTES;
