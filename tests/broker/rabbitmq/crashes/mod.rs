//! Crashes of workers and of the broker.

mod broker_restarts;
mod documented_losses;
mod killed_processes;
mod production_defaults;
mod starts;

mod each_version {
    mod isolation;
}
