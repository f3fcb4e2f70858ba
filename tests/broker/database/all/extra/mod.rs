//! Tests that `scripts/test` leaves to `scripts/test extra`.

pub(crate) mod bad_days;
pub(crate) mod status_migration;
pub(crate) mod operators;
pub(crate) mod migration;
pub(crate) mod schemas;
pub(crate) mod drivers;
pub(crate) mod addresses;
