//! Without a fault, health and all logs are quiet.

mod application;
mod slow_levels;

mod alone {
    mod fleet;
}
