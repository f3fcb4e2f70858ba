//! Order per key.

mod keys;
mod priorities_and_shards;
