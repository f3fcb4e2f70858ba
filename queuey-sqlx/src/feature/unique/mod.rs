//! Unique keys: an enqueue takes one, and a worker or a cancellation releases it.

pub(crate) mod options;
pub(crate) mod cancelled;
pub(crate) mod request;
pub(crate) mod enqueue;
mod patience;
pub(crate) mod release;
pub(crate) mod sharing;
pub(crate) mod free_key;
pub(crate) mod many_keys;
pub(crate) mod retries;
