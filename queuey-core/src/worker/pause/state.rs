//! Pause requests, shared between handles, jobs, the control listener and the reconciler.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{
    Pause, clock,
    error::truncate_for_log,
    queue::pause::{PauseRequests, PauseSource},
    worker::settings::ConsumedQueue,
};

/// Maximum pause that a rate-limited job can cause. If the limit lasts longer, the next job pauses the queue
/// again.
const MAX_RATE_LIMIT_PAUSE: Duration = Duration::from_secs(15 * 60);

/// Author of the pause that a rate-limited job causes.
const RATE_LIMIT_AUTHOR: &str = "a rate limit";

/// Requested pauses of a worker's queues, by queue index. It also passes other requests to the main loop.
pub(crate) struct Pauses {
    requests: Mutex<Vec<PauseRequests>>,
    /// Change counter, which lets the main loop detect changes without a lock.
    revision: AtomicU64,
    /// Wakes the main loop, which is the only waiter.
    changed: Notify,
    /// Wakes the control listener, which is the only waiter.
    rate_limited: Notify,
    /// Rate-limit pauses that the control listener has yet to take, by queue index.
    unshared_rate_limits: Mutex<Vec<Option<Pause>>>,
    /// True while a request to [recall](Self::recall) jobs is pending.
    has_recall: AtomicBool,
    /// True while the worker [stands back](Self::set_standing_back).
    stands_back: AtomicBool,
    /// Random fraction in `0..1` that spreads the resume times of workers.
    resume_jitter: f64,
}

impl Pauses {
    pub(crate) fn new(queues: usize) -> Self {
        Pauses {
            requests: Mutex::new(vec![PauseRequests::default(); queues]),
            revision: AtomicU64::new(0),
            changed: Notify::new(),
            rate_limited: Notify::new(),
            unshared_rate_limits: Mutex::new(vec![None; queues]),
            has_recall: AtomicBool::new(false),
            stands_back: AtomicBool::new(false),
            resume_jitter: fastrand::f64(),
        }
    }

    /// Sets the pause that `source` requests for a queue. `None` withdraws the request.
    pub(crate) fn set(&self, queue: usize, source: PauseSource, pause: Option<Pause>) {
        let pause = pause.map(|pause| self.with_jitter(pause));
        self.requests.lock()[queue].set(source, pause);
        self.notify_changed();
    }

    /// Returns `true` if an operator has paused the queue for all workers.
    pub(crate) fn is_paused_by_operator(&self, queue: usize) -> bool {
        let requests = self.requests.lock();
        let active = |source| requests[queue].active_from(source, clock::now_ms());
        active(PauseSource::Marker).is_some()
            || active(PauseSource::Control).is_some_and(|pause| pause.by != RATE_LIMIT_AUTHOR)
    }

    /// Sets whether the worker returns its waiting jobs and leaves all queues to other workers. That is no pause of the queues.
    pub(crate) fn set_standing_back(&self, stands_back: bool) {
        if self.stands_back.swap(stands_back, SeqCst) != stands_back {
            self.notify_changed();
        }
    }

    pub(crate) fn stands_back(&self) -> bool {
        self.stands_back.load(SeqCst)
    }

    /// Makes the main loop check its pauses, recalls and inquiries.
    pub(crate) fn notify_changed(&self) {
        self.revision.fetch_add(1, SeqCst);
        self.changed.notify_one();
    }

    /// Extends a pause by this worker's jitter. Workers that resume together would hit the rate limit again.
    fn with_jitter(&self, pause: Pause) -> Pause {
        let jitter_ms = (pause.spread_ms as f64 * self.resume_jitter) as u64;
        Pause { until_ms: pause.until_ms.map(|until| until.saturating_add(jitter_ms)), ..pause }
    }

    /// Pauses a queue because a job hit a rate limit, and wakes the control listener to share the pause. Does
    /// nothing if an existing rate-limit pause outlasts the new one.
    pub(crate) fn pause_for_rate_limit(&self, queue: usize, delay: Duration, why: &str) {
        let delay = delay.min(MAX_RATE_LIMIT_PAUSE);
        let now = clock::now_ms();
        let until = now + clock::millis(delay);
        let pause = Pause::new(RATE_LIMIT_AUTHOR, truncate_for_log(why)).until_ms(until).spread(delay);
        // Running jobs hit the same limit one after the other; keep the longest pause.
        {
            let mut requests = self.requests.lock();
            if requests[queue]
                .active_from(PauseSource::RateLimit, now)
                .is_some_and(|known| known.outlasts(&pause))
            {
                return;
            }
            self.unshared_rate_limits.lock()[queue] = Some(pause.clone());
            requests[queue].set(PauseSource::RateLimit, Some(self.with_jitter(pause)));
        }
        self.notify_changed();
        self.rate_limited.notify_one();
    }

    /// Takes the rate-limit pauses that were added since the last call, by queue index.
    pub(crate) fn take_rate_limits(&self) -> Vec<Option<Pause>> {
        self.unshared_rate_limits.lock().iter_mut().map(Option::take).collect()
    }

    /// Asks the main loop to return the unstarted jobs of the shards that are being handed over.
    pub(crate) fn recall(&self) {
        self.has_recall.store(true, SeqCst);
        self.notify_changed();
    }

    /// Returns `true` if [`recall`](Self::recall) was called since the last call.
    pub(crate) fn take_recall(&self) -> bool {
        self.has_recall.swap(false, SeqCst)
    }

    /// Returns `true` if any queue has a pause request, even an expired one. Most workers have none.
    fn has_requests(&self) -> bool {
        self.requests.lock().iter().any(|requests| *requests != PauseRequests::default())
    }

    /// Returns the active pause that ends last for each queue, or `None` for a queue that isn't paused.
    pub(crate) fn current(&self) -> Vec<Option<Pause>> {
        let now = clock::now_ms();
        self.requests.lock().iter().map(|requests| requests.longest_active(now).cloned()).collect()
    }

    /// Returns the pause of each paused queue, by the name of the queue.
    pub(crate) fn by_name(&self, queues: &[ConsumedQueue]) -> BTreeMap<&'static str, Pause> {
        if !self.has_requests() {
            return BTreeMap::new();
        }
        queues.iter().zip(self.current()).filter_map(|(queue, pause)| Some((queue.name, pause?))).collect()
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(SeqCst)
    }

    /// Waits for a new revision. Returns at once if there was one since the previous wait.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Waits for a new rate-limit pause. Returns at once if there was one since the previous wait.
    pub(crate) async fn rate_limited(&self) {
        self.rate_limited.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_reason_of_a_rate_limit_is_cut() {
        let pauses = Pauses::new(1);
        pauses.pause_for_rate_limit(0, Duration::from_secs(60), &"x".repeat(100_000));
        let pause = pauses.current().remove(0).expect("the queue is paused");
        assert!(pause.why.len() < 5_000, "{}", pause.why.len());
    }
}
