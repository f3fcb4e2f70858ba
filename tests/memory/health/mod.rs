//! Health checks, and the reports of failures.

mod checks;
mod failing_subscriptions;
mod http_probes;
mod stalled_queues;
mod outages;
