//! The worker on the memory backend, and on one whose deliveries fail on purpose.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod auto_prefetch;
mod batch_handlers;
mod batches;
mod blocking;
mod build;
mod cancel_lease;
mod cancelling;
mod crashes;
mod endurance;
mod ends;
mod enqueueing;
mod fairness;
mod faults;
mod faulty;
mod health;
mod job_search;
mod keys;
mod layers;
mod linked;
mod logging;
mod looks;
mod observing;
mod order;
mod outages;
mod overload;
mod pausing;
mod probes;
mod production;
mod random_shutdowns;
mod rates;
mod recurring;
mod requeues;
mod skips;
mod stale_jobs;
mod stalls;
mod subscribing;
mod suspects;
mod unknown_jobs;
mod unreliable;
mod waiting;

use std::sync::Mutex;

use queuey::prelude::*;

/// A list that handlers write to.
type Log<T> = Arc<Mutex<Vec<T>>>;

fn note<T>(log: &Log<T>, entry: T) {
    log.lock().unwrap().push(entry);
}

fn noted<T: Clone>(log: &Log<T>) -> Vec<T> {
    log.lock().unwrap().clone()
}
