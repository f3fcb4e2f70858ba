//! Dead letters and their queues.

mod malformed_messages;
mod refused;

mod extra {
    mod each_version {
        mod existing_queues;
        mod scans_and_replays;
    }
}
