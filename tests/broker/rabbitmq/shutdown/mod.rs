//! Stopping a worker.

mod permanent_failures;
mod unresponsive_broker;
