//! Estimates the wait of a queue's due jobs: from its starts, its breakers, and polls that find waiting jobs and no start.

/// Number of polls for which a wait stays in the estimate. The starts of urgent jobs would otherwise hide a backlog.
const KEPT_POLLS: usize = 4;

#[derive(Default)]
pub(crate) struct Lateness {
    /// Longest wait among the starts since the last poll. `None` without a start.
    started_ms: Option<u64>,
    /// The last such wait, for as long as further jobs wait.
    carried_ms: u64,
    standstill: Option<Standstill>,
    /// Longest wait behind the breaker or the pause of a whole type.
    pub(super) behind_breaker_ms: u64,
    /// Time since which each poll has found jobs in the worker's backlog.
    backlog_since_ms: Option<u64>,
    /// The results of the last polls.
    polled_ms: [u64; KEPT_POLLS],
    pub(super) paused_since_ms: Option<u64>,
}

/// The due jobs that a poll has found.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waiting {
    None,
    InWorker,
    OnBroker(u64),
}

/// A time in which each poll has found waiting jobs, and no sign of a start.
#[derive(Clone, Copy)]
struct Standstill {
    since_ms: u64,
    waiting: Waiting,
}

impl Lateness {
    pub(super) fn record_start(&mut self, wait_ms: Option<u64>) {
        self.started_ms = self.started_ms.max(Some(wait_ms.unwrap_or(0)));
    }

    /// Returns `true` if a job has started since the last poll. The next poll then ignores the waiting jobs.
    pub(crate) fn has_started(&self) -> bool {
        self.started_ms.is_some()
    }

    pub(crate) fn record_backlog(&mut self, has_jobs: bool, now_ms: u64) {
        self.backlog_since_ms = has_jobs.then(|| self.backlog_since_ms.unwrap_or(now_ms));
    }

    /// Returns the time since which jobs have waited for a slot although their keys were free. `None` if none waits so.
    pub(crate) fn backlog_since_ms(&self) -> Option<u64> {
        self.backlog_since_ms
    }

    pub(crate) fn record_poll(&mut self, waiting: Waiting, now_ms: u64) {
        self.paused_since_ms = None;
        let earlier = self.standstill.take();
        if let Some(wait_ms) = self.started_ms.take() {
            self.carried_ms = wait_ms;
        } else if waiting == Waiting::None {
            self.carried_ms = 0;
        } else {
            let lasting = earlier.filter(|earlier| !have_others_started(earlier.waiting, waiting));
            self.standstill =
                Some(Standstill { since_ms: lasting.map_or(now_ms, |it| it.since_ms), waiting });
        }
        let stood_ms = self.standstill.map_or(0, |standstill| now_ms.saturating_sub(standstill.since_ms));
        self.polled_ms.rotate_right(1);
        self.polled_ms[0] = self.carried_ms.max(stood_ms).max(self.behind_breaker_ms);
    }

    /// Records a poll that has found the queue paused. Its jobs wait on purpose.
    pub(crate) fn record_pause(&mut self, now_ms: u64) {
        *self = Lateness { paused_since_ms: self.paused_since_ms.or(Some(now_ms)), ..Lateness::default() };
    }

    pub(crate) fn wait_ms(&self) -> u64 {
        self.polled_ms.into_iter().chain(self.started_ms).max().unwrap_or(0)
    }
}

/// Returns `true` if the broker's backlog has shrunk between two polls.
fn have_others_started(before: Waiting, now: Waiting) -> bool {
    matches!((before, now), (Waiting::OnBroker(before), Waiting::OnBroker(now)) if now < before)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the estimate after a start that had waited 3 ms, and one poll in each further millisecond.
    fn estimate(waiting: impl Fn(u64) -> Waiting) -> u64 {
        let mut lateness = Lateness::default();
        lateness.record_start(Some(3));
        for now_ms in 0..=20 {
            lateness.record_poll(waiting(now_ms), now_ms);
        }
        lateness.wait_ms()
    }

    #[test]
    fn the_wait_grows_only_while_jobs_wait_and_no_worker_starts_any() {
        assert_eq!(estimate(|_| Waiting::None), 0);
        assert_eq!(estimate(|_| Waiting::InWorker), 19);
        assert_eq!(estimate(|now_ms| Waiting::OnBroker(100 + now_ms)), 19);
        assert_eq!(estimate(|now_ms| Waiting::OnBroker(100 - now_ms)), 3);
        assert_eq!(estimate(|now_ms| if now_ms < 19 { Waiting::None } else { Waiting::InWorker }), 1);
    }
}
