//! Paused queues: the requested pauses, and the reconciler that applies them.

pub(crate) mod state;
pub(crate) mod reconciler;
