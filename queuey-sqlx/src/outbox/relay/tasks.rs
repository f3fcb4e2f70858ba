//! The tasks that publish the batches of a running relay.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, warn};

use super::{BATCH_TIMEOUT, Engine, LAST_STATEMENT_TIMEOUT, Role};
use crate::{
    Error,
    database::{Mode, TIMEOUT, failure::within, transact},
    feature::counters::count_error,
    outbox::{
        relay::lanes::{Pace, Task},
        stream::{Poller, STREAM_INTERVAL},
    },
    table::outbox,
};

/// Pause after a batch in which rows failed and none was confirmed. It limits the load from such a backlog.
const FAILED_BATCH_PAUSE: Duration = Duration::from_millis(50);

/// Time limit of the last batches of a relay that stops.
const LAST_BATCHES_TIMEOUT: Duration = Duration::from_secs(1);

const NO_BROKER: &str = "the relay has no connection to the broker, and leaves its rows to other relays";

impl Engine {
    pub(super) async fn run_main(&self, stop: &CancellationToken) {
        let [main, sides @ ..] = &self.state.wake;
        let poller = self.can_listen().then(|| self.stream.add_poller());
        let mut search_limit = TIMEOUT;
        while !stop.is_cancelled() {
            let has_more = self.run_batch(&Task::Main, &mut search_limit, stop).await;
            sides.iter().for_each(Notify::notify_one);
            self.state.cues.has_polled.notify_one();
            if !has_more {
                let woken = async {
                    tokio::select! {
                        () = main.notified() => {}
                        () = self.stream.wake.notified() => {}
                    }
                };
                let pause = self.pause().min(poller.as_ref().map_or(Duration::MAX, Poller::pause));
                stop.run_until_cancelled(timeout(pause, woken)).await;
            }
        }
        // The other relays have not heard of the latest commits.
        if poller.is_some_and(Poller::leave) {
            let notifying = transact!(&self.pool, Mode::Scan, |tx| outbox::notify_relays(tx).await);
            let _ = within(LAST_STATEMENT_TIMEOUT, notifying).await;
        }
    }

    /// Returns the longest pause of the main task. The regular polls are a [duty](super::duties), which wakes it.
    fn pause(&self) -> Duration {
        let now = Instant::now();
        let follows = self.role() == Role::Follower;
        let mut pause =
            self.state.lanes.lock().next(Pace::Main).map_or(Duration::MAX, |(_, until)| until - now);
        if !follows {
            pause = pause.min(self.state.position.lock().pause(now));
        }
        // A leader that hears of the released jobs publishes them in place of its followers.
        if !follows || !self.state.leader_hears.load(Relaxed) {
            pause = pause.min(self.state.admission.lock().pause());
        }
        pause
    }

    pub(super) async fn run_side(&self, pace: Pace, stop: &CancellationToken) {
        let mut search_limit = TIMEOUT;
        while !stop.is_cancelled() {
            let next = self.state.lanes.lock().next(pace);
            match next.map(|(lane, until)| (lane, until - Instant::now())) {
                Some((lane, Duration::ZERO)) => {
                    self.run_batch(&Task::Side(lane.clone()), &mut search_limit, stop).await;
                    self.state.wake[self.state.lanes.lock().pace(&lane) as usize].notify_one();
                }
                next => {
                    let pause = next.map_or(Duration::MAX, |(_, pause)| pause);
                    stop.run_until_cancelled(timeout(pause, self.state.wake[pace as usize].notified())).await;
                }
            }
        }
    }

    /// Publishes the due rows for a moment. Call it after all tasks have ended, because SQLite locks no rows.
    pub(super) async fn run_last_batches(&self) {
        let began = Instant::now();
        let moving = async {
            let mut search_limit = TIMEOUT;
            let mut has_more = self.has_broker().await;
            while has_more {
                let batch = self.move_batch(&Task::Last, &mut search_limit).await?;
                // The rows of a batch that runs out of time are published twice.
                has_more = batch.flows.has_more && began.elapsed() < LAST_BATCHES_TIMEOUT / 2;
            }
            Ok(())
        };
        if let Err(error) = within(LAST_BATCHES_TIMEOUT, moving).await {
            debug!(%error, "the relay's last batch has failed; its jobs wait for another relay");
        }
    }

    /// Moves a batch, and pauses after a failure. Returns `true` if the next batch should follow at once.
    async fn run_batch(&self, task: &Task, search_limit: &mut Duration, stop: &CancellationToken) -> bool {
        // The batch would keep its rows from the other relays for the whole publish timeout.
        if !self.has_broker().await && !self.pool.is_closed() {
            if self.state.failure.lock().replace(NO_BROKER.to_owned()).is_none() {
                self.state.cues.survey_soon.notify_one();
            }
            stop.run_until_cancelled(sleep(FAILED_BATCH_PAUSE)).await;
            return true;
        }
        let began = Instant::now();
        let moved = within(BATCH_TIMEOUT, self.move_batch(task, search_limit)).await;
        *self.state.failure.lock() = moved.as_ref().err().map(describe_failure);
        if moved.as_ref().map_or(true, |batch| !batch.failed.is_empty()) {
            self.state.cues.survey_soon.notify_one();
        }
        match moved {
            Ok(batch) => {
                self.stream.on_poll(!batch.confirmed.is_empty() || batch.has_decided_places);
                if batch.confirmed.is_empty() && !batch.failed.is_empty() {
                    sleep(FAILED_BATCH_PAUSE).await;
                } else if batch.confirmed.len() > 1
                    && !batch.flows.has_more
                    && *task == Task::Main
                    && self.state.admission.lock().published_at < Some(began)
                {
                    // Under a stream of commits, fewer batches leave the database more time. The places of a key would stay empty.
                    sleep(STREAM_INTERVAL).await;
                }
                return batch.flows.has_more;
            }
            Err(_) if self.pool.is_closed() => stop.cancel(),
            Err(Error::Queue(error)) => {
                error!(%error, "the relay has stopped; jobs stay in the outbox until another relay runs");
                stop.cancel();
            }
            Err(error) => {
                self.note_failure(&error);
                stop.run_until_cancelled(sleep(self.retry_pause)).await;
            }
        }
        true
    }

    /// Shows an error of the database in the log, the metrics and health.
    pub(super) fn note_failure(&self, error: &Error) {
        count_error("database");
        warn!(%error, "the relay cannot use the outbox table; retrying");
        *self.state.failure.lock() = Some(describe_failure(error));
        self.state.cues.survey_soon.notify_one();
    }
}

fn describe_failure(error: &Error) -> String {
    format!("the relay cannot use the outbox table: {error}")
}
