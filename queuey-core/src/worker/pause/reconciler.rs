//! Applies requested pauses to the consumers and the executor.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::info;

use crate::{
    backend::{Backend, DeliveryStream},
    clock,
    error::Result,
    observe::Observation,
    pause::Pause,
    worker::{
        pause::state::Pauses,
        receive::{Consumers, ReceiveResult},
        settings::{ConsumedQueue, Settings},
    },
};

/// Operations of the executor that a pause needs. It is a trait because the executor depends on this module:
/// a job that hits a rate limit pauses its queue.
pub(crate) trait Pausable {
    /// Stops starting jobs of a queue. Its pending deliveries stay in the backlog.
    fn pause(&mut self, queue: usize);

    /// Lets jobs of a queue start again.
    fn resume(&mut self, queue: usize);

    /// Accepts the messages that a consumer had buffered when it was cancelled.
    fn accept_buffered(&mut self, batch: &mut Vec<ReceiveResult>) -> Result<()>;

    /// Republishes all deliveries of a queue that wait in the backlog.
    fn republish_pending(&mut self, queue: usize);

    /// Republishes the deliveries that a cancelled consumer still receives.
    fn republish_remaining(&mut self, queue: usize, rest: DeliveryStream);

    /// Returns the run time of the oldest running job. Returns `None` if no job runs, or if runs are untimed.
    fn longest_run_time(&self) -> Option<Duration>;
}

/// Tracker of the applied pauses, which brings them in line with the requested ones. On drop, it reports all
/// paused queues as resumed to the observers.
pub(crate) struct PauseReconciler {
    settings: Arc<Settings>,
    requested: Arc<Pauses>,
    /// Revision of `requested` that was applied last.
    applied_revision: u64,
    /// Applied pause by queue index. `None` for an active queue.
    applied: Vec<Option<Pause>>,
    /// Time at which the first timed pause ends.
    next_expiry: Option<Instant>,
}

impl PauseReconciler {
    /// Creates the reconciler, and applies the pauses that were requested before the worker started.
    pub(crate) fn begin(
        settings: Arc<Settings>,
        requested: Arc<Pauses>,
        executor: &mut impl Pausable,
    ) -> Self {
        let applied = vec![None; settings.queues.len()];
        let mut reconciler =
            PauseReconciler { settings, requested, applied_revision: u64::MAX, applied, next_expiry: None };
        for queue in reconciler.refresh() {
            reconciler.pause(queue, executor);
        }
        reconciler
    }

    pub(crate) fn is_paused(&self, queue: usize) -> bool {
        self.applied[queue].is_some()
    }

    /// Waits until a pause is requested, withdrawn or expired, or the oldest job's run time is requested.
    pub(crate) async fn wait_for_change(&self) {
        let next_expiry = async {
            match self.next_expiry {
                Some(next_expiry) => tokio::time::sleep_until(next_expiry).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = self.requested.changed() => {}
            () = next_expiry => {}
        }
    }

    /// Pauses and resumes queues as requested, and replies to requests for the oldest job's run time. The
    /// main loop calls this in every iteration, so that a busy worker pauses as quickly as an idle one.
    pub(crate) fn reconcile(
        &mut self,
        backend: &Arc<dyn Backend>,
        consumers: &mut Consumers,
        executor: &mut impl Pausable,
    ) -> Result<()> {
        let has_expired = self.next_expiry.is_some_and(|next_expiry| next_expiry <= Instant::now());
        if self.applied_revision == self.requested.revision() && !has_expired {
            return Ok(());
        }
        for reply in self.requested.take_run_time_queries() {
            let _ = reply.send(executor.longest_run_time());
        }
        for queue in self.refresh() {
            if self.is_paused(queue) {
                let (mut received, rest) = consumers.close(queue);
                // Pause first, so that the buffered deliveries can't start.
                executor.pause(queue);
                executor.accept_buffered(&mut received)?;
                rest.into_iter().for_each(|rest| executor.republish_remaining(queue, rest));
                self.pause(queue, executor);
            } else {
                let consumed = &self.settings.queues[queue];
                info!(queue = consumed.name, "queue resumed");
                consumed.notify(&Observation::Paused { queue: consumed.name, is_paused: false });
                executor.resume(queue);
                consumers.reopen(backend, &self.settings, queue);
            }
        }
        Ok(())
    }

    /// Loads the requested pauses. Returns the queues whose pause has begun, changed or ended.
    fn refresh(&mut self) -> Vec<usize> {
        self.applied_revision = self.requested.revision();
        let before = std::mem::replace(&mut self.applied, self.requested.current());
        let now = clock::now_ms();
        let ends = self.applied.iter().flatten().filter_map(|pause| pause.until_ms).min();
        self.next_expiry =
            ends.map(|end| clock::deadline_after(Duration::from_millis(end.saturating_sub(now))));
        (0..before.len()).filter(|queue| before[*queue] != self.applied[*queue]).collect()
    }

    /// Reports a pause and applies it to the executor. Republishes the queue's backlog unless the pause is
    /// short.
    fn pause(&self, queue: usize, executor: &mut impl Pausable) {
        let Some(pause) = &self.applied[queue] else { return };
        let (consumed, now) = (&self.settings.queues[queue], clock::now_ms());
        info!(queue = consumed.name, "queue {}", pause.told(now));
        consumed.notify(&Observation::Paused { queue: consumed.name, is_paused: true });
        executor.pause(queue);
        if !can_wait_in_backlog(pause, consumed, now) {
            executor.republish_pending(queue);
        }
    }
}

impl Drop for PauseReconciler {
    fn drop(&mut self) {
        for (queue, _) in self.settings.queues.iter().zip(&self.applied).filter(|(_, pause)| pause.is_some())
        {
            queue.notify(&Observation::Paused { queue: queue.name, is_paused: false });
        }
    }
}

/// Returns `true` if the pause ends within a quarter of the ack timeout, so that deliveries can stay in the
/// backlog.
fn can_wait_in_backlog(pause: &Pause, queue: &ConsumedQueue, now: u64) -> bool {
    let left = |until: u64| Duration::from_millis(until.saturating_sub(now));
    pause.until_ms.is_some_and(|until| left(until) < queue.max_pending_time() / 2)
}
