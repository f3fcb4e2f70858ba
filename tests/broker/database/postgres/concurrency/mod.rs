//! Jobs with a concurrency for each key.

mod backlogs;
mod copies;
mod leases;
mod unique_keys;
mod exclusion;
