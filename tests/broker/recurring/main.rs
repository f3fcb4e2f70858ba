//! Tests that failures neither skip nor duplicate scheduled runs.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod changes;
mod keepers;
mod scene;
