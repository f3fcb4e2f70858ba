//! Shortens a scenario, so that it takes seconds of real time, or few statements of a database.

use crate::scenario::{Behavior, Burst, Fault, Scenario, Shape, Step};

const MAX_ROUND_TRIP_MS: u64 = 100;
const MAX_BURST: usize = 20;

/// Limit for jobs without a handler. On an ordered queue, they wait for it one after the other.
const MAX_NEW_TYPE_BURST: usize = 3;

pub(crate) fn shorten(mut scenario: Scenario) -> Scenario {
    // The real clock can't jump.
    scenario.queue.late_call_ms = None;
    scenario.queue.start_within_ms = None;
    shorten_time(&mut scenario.queue.retry_ms);
    scenario.queue.ttl_ms.iter_mut().chain(&mut scenario.queue.ack_timeout_ms).for_each(shorten_time);
    scenario.workers.iter_mut().for_each(|round_trip| *round_trip = MAX_ROUND_TRIP_MS.min(*round_trip));
    for (gap_ms, step) in &mut scenario.steps {
        *gap_ms /= 2;
        match step {
            Step::Enqueue(burst) => shorten_burst(burst),
            Step::Join { round_trip } => *round_trip = MAX_ROUND_TRIP_MS.min(*round_trip),
            Step::Deploy { ms, .. }
            | Step::Alarm { ms }
            | Step::PauseAll { ms }
            | Step::PauseOne { ms, .. }
            | Step::Fault { fault: Fault::HalfOpen { ms } | Fault::Freeze { ms }, .. } => shorten_time(ms),
            _ => {}
        }
    }
    scenario
}

fn shorten_burst(burst: &mut Burst) {
    burst.jobs = burst.jobs.min(if burst.shape == Shape::NewType { MAX_NEW_TYPE_BURST } else { MAX_BURST });
    if let Behavior::RunLong { ms } | Behavior::Defer { ms } | Behavior::RateLimited { ms } =
        &mut burst.behavior
    {
        shorten_time(ms);
    }
    if let Shape::Delayed { ms } | Shape::Question { limit_ms: ms } = &mut burst.shape {
        shorten_time(ms);
    }
}

/// Reduces a time above a second to a quarter, in whole seconds. The broker rounds delays up to those, which
/// would hide an early start.
fn shorten_time(ms: &mut u64) {
    if *ms > 1_000 {
        *ms = (*ms / 4).next_multiple_of(1_000);
    }
}
