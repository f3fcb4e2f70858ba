//! Order per key.

mod deferred_priorities;
mod keys;
mod priorities_and_shards;
