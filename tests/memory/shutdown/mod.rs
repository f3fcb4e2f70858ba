//! Stopping a worker.

mod deadline_races;
mod from_handlers_and_hooks;
mod in_flight_deliveries;
mod random_moments;
mod signals;
