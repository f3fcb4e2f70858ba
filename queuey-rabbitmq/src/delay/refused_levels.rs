//! The delay levels that the broker has refused, and the routes that avoid them.
//!
//! A job whose route is unavailable waits in the highest level below its delay that the broker accepts. The job
//! carries its due time, so the worker that receives it delays it again.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use queuey_core::Error;
use tracing::warn;

use crate::{
    error::{RefusalDuration, format_error_chain},
    topology::{LevelRoute, Levels},
};

/// Time after which refused levels are tried again. The broker logs each refusal.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// The same for a refusal that closes the connection.
const RETRY_AFTER_CLOSE: Duration = Duration::from_secs(60 * 60);

/// Time for which health still reports a refusal once its levels may be tried again.
const REPORT_TIME: Duration = Duration::from_secs(240);

/// The recent refusals of delay levels, by work queue.
#[derive(Default)]
pub(super) struct RefusedLevels(Mutex<BTreeMap<String, Refusal>>);

struct Refusal {
    /// Bit mask of the levels to avoid.
    levels: u32,
    retry_at: Instant,
    /// The cause and the remedy.
    why: String,
}

impl RefusedLevels {
    /// Returns the route that a job takes instead of `wanted`, which is `wanted` unless a level was recently refused.
    pub(super) fn route(&self, queue: &str, wanted: LevelRoute, known: Levels) -> LevelRoute {
        match self.0.lock().get(queue) {
            Some(refusal) if Instant::now() < refusal.retry_at && !known.covers(wanted) => {
                wanted.highest_level_except(refusal.levels)
            }
            _ => wanted,
        }
    }

    /// Records that the broker has refused a level of `route`, and warns unless health already reports the queue.
    pub(super) fn record(&self, queue: &str, route: LevelRoute, error: &Error, lasts: RefusalDuration) {
        let now = Instant::now();
        let (levels, pause) = match lasts {
            RefusalDuration::ForEver => (u32::MAX, RETRY_AFTER_CLOSE),
            // The levels of a longer route are then tried one by one.
            _ if !route.seconds().is_power_of_two() => (0, RETRY_AFTER),
            _ => (route.seconds(), RETRY_AFTER),
        };
        let mut queues = self.0.lock();
        if let Some(refusal) = queues.get_mut(queue).filter(|refusal| now < refusal.retry_at) {
            refusal.levels |= levels;
            refusal.retry_at = refusal.retry_at.max(now + pause);
            return;
        }
        let why = describe(queue, error);
        let refusal = Refusal { levels, retry_at: now + pause, why: why.clone() };
        let former = queues.insert(queue.to_owned(), refusal);
        drop(queues);
        if !former.is_some_and(|former| former.is_reported()) {
            warn!(queue, "{why}");
        }
    }

    /// Returns each queue that has recently had a refusal, with the cause and the remedy.
    pub(super) fn all(&self) -> Vec<(String, String)> {
        let queues = self.0.lock();
        let reported = queues.iter().filter(|(_, refusal)| refusal.is_reported());
        reported.map(|(queue, refusal)| (queue.clone(), refusal.why.clone())).collect()
    }
}

impl Refusal {
    fn is_reported(&self) -> bool {
        Instant::now() < self.retry_at + REPORT_TIME
    }
}

fn describe(queue: &str, error: &Error) -> String {
    format!(
        "the broker refuses a delay level of queue `{queue}`, so delayed jobs wait repeatedly in a lower level, and pass through the workers each time; let the broker create the level: {}",
        format_error_chain(error)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(seconds: u64) -> LevelRoute {
        LevelRoute::of(Duration::from_secs(seconds)).unwrap()
    }

    /// Returns the seconds of the routes that a job tries if the broker refuses all but the shortest.
    fn tried(seconds: u64, lasts: RefusalDuration) -> Vec<u32> {
        let refused = RefusedLevels::default();
        let mut tried = Vec::new();
        loop {
            let next = refused.route("q", route(seconds), Levels::default());
            tried.push(next.seconds());
            if next == LevelRoute::SHORTEST {
                assert_eq!(refused.route("other", route(seconds), Levels::default()), route(seconds));
                return tried;
            }
            refused.record("q", next, &Error::NotConnected, lasts);
        }
    }

    #[test]
    fn a_job_tries_each_lower_level_once_unless_a_refusal_closes_the_connection() {
        assert_eq!(tried(11, RefusalDuration::ForNow), [11, 8, 4, 2, 1]);
        assert_eq!(tried(4, RefusalDuration::WhileConnected), [4, 2, 1]);
        assert_eq!(tried(11, RefusalDuration::ForEver), [11, 1]);
    }

    #[test]
    fn a_refused_level_is_tried_again_and_finally_no_longer_reported() {
        let refused = RefusedLevels::default();
        refused.record("q", route(4), &Error::NotConnected, RefusalDuration::ForNow);
        let state = || (refused.route("q", route(4), Levels::default()).seconds(), refused.all().len());
        let pass = |time| refused.0.lock().get_mut("q").unwrap().retry_at -= time;
        assert_eq!(state(), (2, 1));
        pass(RETRY_AFTER);
        assert_eq!(state(), (4, 1));
        pass(REPORT_TIME);
        assert_eq!(state(), (4, 0));
    }
}
