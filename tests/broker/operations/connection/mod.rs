//! Connections and channels, and their recovery.

mod channel_limits;
mod first_start;
mod last_acks;
mod reconnect_backoff;
mod recovery;
mod resets_and_outages;
mod starts_during_alarms;
mod subscriptions;
mod timeouts;
mod urls;
