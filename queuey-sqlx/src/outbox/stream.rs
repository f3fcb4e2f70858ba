//! Lets the relay of a store poll after the store's enqueues, whose commits it can't see.
//!
//! On PostgreSQL, the commits of a stream of enqueues therefore need not notify it. That server commits the transactions that
//! notify one at a time, each with its own flush of the log.

use std::{pin::pin, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

/// Largest gap between two enqueues of a stream.
const MAX_GAP: Duration = Duration::from_millis(2);

/// Interval of a relay's batches during a stream, unless it has a backlog.
pub(crate) const STREAM_INTERVAL: Duration = Duration::from_millis(10);

/// Pause before each further check, as a multiple of the time since the enqueue.
const CHECK_PAUSE_FACTOR: u32 = 3;

/// Time from an enqueue to the first check. Most transactions have committed by then.
pub(crate) const FIRST_CHECK: Duration = Duration::from_millis(20);

/// The same time during a long transaction.
const FIRST_CHECK_OF_LONG: Duration = Duration::from_millis(250);

/// Number of empty polls in a row after which the enqueues count as those of a long transaction.
const MAX_EMPTY_POLLS: u32 = 8;

/// Largest gap between two enqueues of a long transaction.
const MAX_GAP_OF_LONG: Duration = Duration::from_secs(1);

/// The enqueues of one outbox, as its relay sees them.
#[derive(Debug, Default)]
pub(crate) struct Stream {
    state: Mutex<State>,
    /// Ends a long pause of the relay.
    pub(crate) wake: Notify,
    /// Fires at each enqueue outside a stream.
    announced: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// Number of running relays that poll for a stream. Only a relay that can listen does.
    relays: usize,
    last_enqueue: Option<Instant>,
    /// The last enqueue whose commit sends no notification.
    last_silent: Option<Instant>,
    /// Number of polls and checks since the last that found a row, or since the enqueues began.
    empty_polls: u32,
}

/// Guard of a relay that polls for a stream.
pub(crate) struct Poller<'a>(&'a Stream);

impl Stream {
    /// Records an enqueue, and returns `true` if its commit should leave out the notification.
    pub(crate) fn join(&self, delay: Duration) -> bool {
        let mut state = self.state.lock();
        let now = Instant::now();
        let gap = state.last_enqueue.replace(now).map_or(Duration::MAX, |last| now - last);
        if gap > MAX_GAP_OF_LONG {
            state.empty_polls = 0;
        }
        // A long transaction notifies only once, and the short ones beside it must wake the relay.
        let can_wait = !state.has_long_transaction() || delay >= FIRST_CHECK_OF_LONG;
        let is_silent = gap <= MAX_GAP && state.relays > 0 && can_wait;
        if is_silent && state.last_silent.replace(now).is_none_or(|last| now - last >= STREAM_INTERVAL) {
            self.wake.notify_one();
        }
        if !is_silent {
            self.announced.notify_one();
        }
        is_silent
    }

    /// Records whether a poll or a check has found due rows.
    pub(crate) fn on_poll(&self, has_rows: bool) {
        let mut state = self.state.lock();
        state.empty_polls = if has_rows { 0 } else { state.empty_polls.saturating_add(1) };
    }

    /// Returns `true` if the next poll will probably be empty: the last one was, and the store has not enqueued lately.
    pub(crate) fn is_quiet(&self) -> bool {
        let state = self.state.lock();
        state.empty_polls > 0 && state.last_enqueue.is_none_or(|at| at.elapsed() > MAX_GAP_OF_LONG)
    }

    /// Records the commit of an enqueue, which therefore belongs to no long transaction.
    pub(crate) fn on_commit(&self) {
        self.state.lock().empty_polls = 0;
    }

    /// Returns `true` if a relay runs that learns of the commits from the database, or polls for their stream.
    pub(crate) fn has_poller(&self) -> bool {
        self.state.lock().relays > 0
    }

    /// Waits for up to `interval`. The wait ends `first_check` after an enqueue, or later during a long transaction, so that the
    /// store's jobs depend on no leader and no notification.
    pub(crate) async fn until_next_check(&self, interval: Duration, first_check: Duration) {
        let shortest_pause =
            || if self.state.lock().has_long_transaction() { FIRST_CHECK_OF_LONG } else { first_check };
        let since_enqueue = self.state.lock().last_enqueue.map_or(Duration::MAX, |at| at.elapsed());
        let pause = since_enqueue.saturating_mul(CHECK_PAUSE_FACTOR).max(shortest_pause());
        let mut timer = pin!(sleep(pause.min(interval)));
        loop {
            tokio::select! {
                biased;
                () = &mut timer => return,
                () = self.announced.notified() => {}
            }
            let deadline = timer.deadline().min(Instant::now() + shortest_pause());
            timer.as_mut().reset(deadline);
        }
    }

    pub(crate) fn add_poller(&self) -> Poller<'_> {
        self.state.lock().relays += 1;
        Poller(self)
    }
}

impl State {
    fn has_long_transaction(&self) -> bool {
        self.empty_polls >= MAX_EMPTY_POLLS
    }
}

impl Poller<'_> {
    /// Returns the longest pause before the next poll. It doubles once the stream has ended, so a job waits for no longer
    /// than its transaction has stayed open.
    pub(crate) fn pause(&self) -> Duration {
        let state = self.0.state.lock();
        let shortest = if state.has_long_transaction() { FIRST_CHECK_OF_LONG } else { STREAM_INTERVAL };
        state.last_silent.map_or(Duration::MAX, |at| at.elapsed().max(shortest))
    }

    /// Stops polling. Returns `true` if an enqueue has relied on the relay.
    pub(crate) fn leave(self) -> bool {
        let stream = self.0;
        drop(self);
        stream.state.lock().last_silent.is_some()
    }
}

impl Drop for Poller<'_> {
    fn drop(&mut self) {
        self.0.state.lock().relays -= 1;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the times of the checks up to `end`, in milliseconds. Only the first check after `commit` finds a row.
    async fn checks(enqueues: impl IntoIterator<Item = u64>, commit: u64, end: u64) -> Vec<u64> {
        let stream = Stream::default();
        let began = Instant::now();
        let mut times = Vec::new();
        let enqueuing = async {
            for at in enqueues {
                tokio::time::sleep_until(began + Duration::from_millis(at)).await;
                assert!(!stream.join(Duration::ZERO));
            }
            pending::<()>().await;
        };
        let checking = async {
            loop {
                stream.until_next_check(SECOND, FIRST_CHECK).await;
                let now = u64::try_from(began.elapsed().as_millis()).unwrap();
                stream.on_poll(now >= commit && times.last() < Some(&commit));
                times.push(now);
            }
        };
        tokio::select! {
            biased;
            () = sleep(Duration::from_millis(end)) => {}
            () = enqueuing => {}
            () = checking => {}
        }
        times
    }

    #[tokio::test(start_paused = true)]
    async fn a_relay_checks_soon_after_an_enqueue_and_otherwise_keeps_its_interval() {
        let times = checks([10_100], u64::MAX, 13_000).await;
        assert_eq!(times[..10], Vec::from_iter((1..=10).map(|second| second * 1_000)));
        assert_eq!(times[10..], [10_120, 10_180, 10_420, 11_380, 12_380]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_import_slows_the_checks_until_one_finds_a_row() {
        for gap in [1, 30, 300] {
            let times = checks((0..60_000).step_by(gap), u64::MAX, 60_000).await;
            assert!(times.len() <= 250, "{} checks at a gap of {gap} ms", times.len());
        }
        let times = checks(0..10_000, 5_000, 10_000).await;
        let found = times.iter().position(|at| *at >= 5_000).unwrap();
        assert!(times[found] <= 5_250);
        assert_eq!(times[found + 1] - times[found], 20);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_notifies_again_while_its_polls_find_nothing() {
        let stream = Stream::default();
        let poller = stream.add_poller();
        stream.join(Duration::ZERO);
        for _ in 0..MAX_EMPTY_POLLS {
            assert!(stream.join(Duration::ZERO));
            stream.on_poll(false);
        }
        for _ in 0..1_000 {
            sleep(Duration::from_millis(1)).await;
            assert!(!stream.join(Duration::ZERO));
        }
        assert_eq!(poller.pause(), SECOND);
        // Polls also find nothing during a stream of delayed jobs.
        assert!(stream.join(SECOND));
        assert_eq!(poller.pause(), FIRST_CHECK_OF_LONG);
        stream.on_poll(true);
        assert!(stream.join(Duration::ZERO));
    }
}
