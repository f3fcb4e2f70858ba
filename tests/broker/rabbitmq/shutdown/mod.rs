//! Stopping a worker.

mod permanent_failures;
mod unresponsive_broker;
mod early_signals;

mod each_version {
    mod rolling_deploys;
}
