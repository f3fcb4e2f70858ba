//! Declaring, comparing and changing queues.

mod argument_mismatches;
mod deleted_queues;
mod earlier_versions;
mod modes;
mod plans_and_changes;
mod policies;
mod restarted_levels;
