//! Declaring, comparing and changing queues.

mod earlier_versions;
mod modes;
mod restarted_levels;

mod each_version {
    mod argument_mismatches;
    mod deleted_queues;
    mod plans_and_changes;
    mod policies;
    mod renewal;
}
