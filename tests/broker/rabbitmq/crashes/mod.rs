//! Crashes of workers and of the broker.

mod broker_restarts;
mod defaults;
mod documented_losses;
mod killed_processes;
mod new_queues;
mod starts;

mod each_version {
    mod isolation;
}
