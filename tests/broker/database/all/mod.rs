//! Tests that run on all three databases. Each program names its database `DB`.

mod outbox;
pub(crate) mod once;
pub(crate) mod once_batches;
mod late_replays;
mod renames;
mod unique;
pub(crate) mod unique_endings;
mod reused_ids;
mod scopes;
mod clearing;
pub(crate) mod stores;
pub(crate) mod services;
pub(crate) mod relays;
mod debounce;
mod rows_and_keys;
pub(crate) mod contention;
pub(crate) mod until_started;
mod status;
mod groups;
pub(crate) mod concurrency;
pub(crate) mod signals;
mod crashes;
mod tracked_crashes;
pub(crate) mod extra;
