//! Dead letters and their queues.

mod existing_queues;
mod malformed_messages;
mod refused;
mod scans_and_replays;
