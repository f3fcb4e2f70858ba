//! Tests that `scripts/test` leaves to `scripts/test extra`.

mod bad_days;
mod key_contention;
mod operators;
mod blind_pages;
mod failover;
mod migration;
mod schemas;
mod drivers;
mod addresses;
mod scopes;
mod sleeping_jobs;
