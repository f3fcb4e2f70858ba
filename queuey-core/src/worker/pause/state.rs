//! Which queues of a worker are to be paused, for all who may say so and for those who carry it out.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use tokio::sync::{Notify, oneshot};

use crate::{
    clock,
    error::truncate_for_log,
    pause::{Pause, PauseRequests, PauseSource},
    worker::settings::ConsumedQueue,
};

/// How long a job can have its queue paused. Whoever is told to wait for longer is told so again.
const MAX_RATE_LIMIT_PAUSE: Duration = Duration::from_secs(15 * 60);

/// What is asked of the queues, in the order of the plan.
pub(crate) struct Pauses {
    requests: Mutex<Vec<PauseRequests>>,
    /// Grows with every change, so that the worker looks without a lock.
    revision: AtomicU64,
    /// Wakes the worker. There is one.
    changed: Notify,
    /// Wakes whoever tells the other workers. There is one.
    rate_limited: Notify,
    /// What jobs have met since whoever tells the other workers has asked.
    unshared_rate_limits: Mutex<Vec<Option<Pause>>>,
    /// Who wants to know how long the oldest run has been under way.
    run_time_queries: Mutex<Vec<oneshot::Sender<Option<Duration>>>>,
    /// When this worker goes on among all that are paused together, from 0 to 1.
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
            run_time_queries: Mutex::default(),
            resume_jitter: fastrand::f64(),
        }
    }

    /// Pauses a queue for one of those who can, or no longer.
    pub(crate) fn set(&self, queue: usize, source: PauseSource, pause: Option<Pause>) {
        let pause = pause.map(|pause| self.with_jitter(pause));
        self.lock()[queue].set(source, pause);
        self.notify_changed();
    }

    fn notify_changed(&self) {
        self.revision.fetch_add(1, SeqCst);
        self.changed.notify_one();
    }

    /// Workers that go on all at once would meet the same limit again.
    fn with_jitter(&self, pause: Pause) -> Pause {
        let jitter_ms = (pause.spread_ms as f64 * self.resume_jitter) as u64;
        Pause { until_ms: pause.until_ms.map(|until| until.saturating_add(jitter_ms)), ..pause }
    }

    /// A job has met a limit that holds for the others of its queue as well.
    pub(crate) fn pause_for_rate_limit(&self, queue: usize, delay: Duration, why: &str) {
        let (delay, now) = (delay.min(MAX_RATE_LIMIT_PAUSE), clock::now_ms());
        let until = now + clock::millis(delay);
        let pause = Pause::new("a rate limit", truncate_for_log(why)).until_ms(until).spread(delay);
        // Jobs that were under way meet it one after the other.
        {
            let mut requests = self.lock();
            if requests[queue]
                .active_from(PauseSource::RateLimit, now)
                .is_some_and(|known| known.outlasts(&pause))
            {
                return;
            }
            lock(&self.unshared_rate_limits)[queue] = Some(pause.clone());
            requests[queue].set(PauseSource::RateLimit, Some(self.with_jitter(pause)));
        }
        self.notify_changed();
        self.rate_limited.notify_one();
    }

    /// The limits that jobs have met since this was asked last, in the order of the plan.
    pub(crate) fn take_rate_limits(&self) -> Vec<Option<Pause>> {
        lock(&self.unshared_rate_limits).iter_mut().map(Option::take).collect()
    }

    /// Asks the worker how long its oldest run has been under way.
    pub(crate) async fn longest_run_time(&self) -> Option<Duration> {
        let (sender, receiver) = oneshot::channel();
        lock(&self.run_time_queries).push(sender);
        self.notify_changed();
        receiver.await.ok().flatten()
    }

    /// Those who want to know that.
    pub(crate) fn take_run_time_queries(&self) -> Vec<oneshot::Sender<Option<Duration>>> {
        std::mem::take(&mut lock(&self.run_time_queries))
    }

    /// Whether anybody has paused something lately: most never do.
    fn has_requests(&self) -> bool {
        self.lock().iter().any(|requests| *requests != PauseRequests::default())
    }

    /// By what each queue is paused.
    pub(crate) fn current(&self) -> Vec<Option<Pause>> {
        let now = clock::now_ms();
        self.lock().iter().map(|requests| requests.longest_active(now).cloned()).collect()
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

    /// Resolves when something has changed since it did so last.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Resolves when a job has met a limit since it did so last.
    pub(crate) async fn rate_limited(&self) {
        self.rate_limited.notified().await;
    }

    fn lock(&self) -> MutexGuard<'_, Vec<PauseRequests>> {
        lock(&self.requests)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
