//! Connections and channels, and their recovery.

mod channel_limits;
mod first_start;
mod reconnect_backoff;
mod recovery;
mod resets_and_outages;
mod subscriptions;
mod urls;

mod each_version {
    mod last_acks;
    mod starts_during_alarms;
    mod timeouts;
}
