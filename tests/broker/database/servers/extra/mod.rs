//! Tests that `scripts/test` leaves to `scripts/test extra`.

mod bad_days;
pub(crate) mod key_contention;
pub(crate) mod failover;
pub(crate) mod migration;
pub(crate) mod schemas;
pub(crate) mod addresses;
