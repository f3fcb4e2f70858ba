//! Delayed jobs and retries.

mod hold_queues;

mod each_version {
    mod delay_levels;
    mod punctuality;
    mod refused_levels;
}

mod extra {
    mod hold_queue_expiry;
    mod due_times;
    mod simultaneous_retries;
}
