//! A store whose database fails over, becomes read-only or stops replying. `--nocapture` shows the recovery times.

mod read_only;
mod silence;
mod listener;
mod members;
mod pooler;
