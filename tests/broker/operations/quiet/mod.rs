//! Without a fault, health and all logs are quiet.

mod application;
mod fleet;
mod slow_levels;
