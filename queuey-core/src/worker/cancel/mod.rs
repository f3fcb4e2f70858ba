//! A worker's copy of the cancel log, and the task that keeps the copy current.

pub(crate) mod state;
mod unpacked;
mod pace;
mod subscription;
pub(crate) mod follower;
pub(crate) mod groups;
