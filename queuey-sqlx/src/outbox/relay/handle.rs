//! The task of a running relay, and its handle.

use std::{
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use queuey_core::store::{CheckReporter, HealthCheck};
use tokio::{sync::watch::Sender, task::JoinHandle};
use tokio_util::sync::CancellationToken;

use super::{Engine, Role, State, lanes::Pace};
use crate::outbox::stream::Stream;

/// A running relay. Dropping the handle leaves the relay running.
#[derive(Debug)]
pub struct RelayHandle {
    stop: CancellationToken,
    /// True if the relay publishes the due rows after its stop.
    publishes_last: Arc<AtomicBool>,
    task: JoinHandle<()>,
    /// A panic can't leave a check half written.
    check: AssertUnwindSafe<HealthCheck>,
    stream: AssertUnwindSafe<Arc<Stream>>,
}

impl Engine {
    pub(super) fn spawn(&self, check: CheckReporter) -> RelayHandle {
        let role = if self.pool.locks_rows() { Role::Follower } else { Role::Standby };
        let state = State { candidate: self.new_candidate(), role: Sender::new(role), ..State::default() };
        let relay = Engine { state: Arc::new(state), ..self.clone() };
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let publishes_last = Arc::new(AtomicBool::new(false));
        let is_last_wanted = publishes_last.clone();
        let shown = check.check();
        let task = tokio::spawn(async move {
            let side = |pace| relay.run_side(pace, &stopped);
            let publishing = async {
                let Some(mut locks) = relay.stand_by(&stopped).await else { return };
                let taking_over = relay.take_over(&mut locks, &stopped);
                tokio::join!(relay.run_main(&stopped), side(Pace::Slow), side(Pace::Failing), taking_over);
                if is_last_wanted.load(SeqCst) {
                    relay.run_last_batches().await;
                }
            };
            let upkeep = async {
                stopped.run_until_cancelled(relay.perform_duties(&check)).await;
                relay.resign().await;
            };
            tokio::join!(publishing, upkeep);
        });
        RelayHandle {
            stop,
            publishes_last,
            task,
            check: AssertUnwindSafe(shown),
            stream: AssertUnwindSafe(self.stream.clone()),
        }
    }
}

impl RelayHandle {
    /// Stops the relay, and waits until its current batch is finished.
    pub async fn stop(self) {
        self.stop.cancel();
        let _ = self.task.await;
    }

    /// Returns the check `outbox`, for [`WorkerBuilder::health_check`](queuey_core::WorkerBuilder::health_check).
    pub fn health_check(&self) -> HealthCheck {
        self.check.clone()
    }

    /// Returns `true` if the relay has ended, for example because its pool or its backend is closed.
    pub fn is_finished(&self) -> bool {
        self.task.is_finished()
    }

    /// Stops the relay like [`stop`](Self::stop), after a brief last try to publish the due rows.
    pub(crate) async fn publish_and_stop(self) {
        self.publishes_last.store(true, SeqCst);
        self.stop().await;
    }

    /// Makes an idle relay poll now.
    pub(crate) fn wake(&self) {
        self.stream.wake.notify_one();
    }
}
