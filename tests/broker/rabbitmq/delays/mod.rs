//! Delayed jobs and retries.

mod hold_queues;

mod each_version {
    mod delay_levels;
    mod punctuality;
    mod refused_levels;
}

mod extra {
    mod hold_queue_expiry;
    mod retries_in_place;
    mod simultaneous_retries;
}
