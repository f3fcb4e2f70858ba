//! Carries pauses out: the consumer of a paused queue ends, what runs goes on, and nothing of it starts.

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

/// Operations of the executor that a pause needs. It is a trait because the executor depends on this module: a job
/// that hits a rate limit pauses its queue.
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

/// What has been made of the pauses so far. Nothing is paused any more once it is dropped, as far as observers are told.
pub(crate) struct PauseReconciler {
    settings: Arc<Settings>,
    requested: Arc<Pauses>,
    /// Up to which change.
    applied_revision: u64,
    /// By what each queue is paused, in the order of the plan.
    applied: Vec<Option<Pause>>,
    /// When the first of them may be over.
    next_expiry: Option<Instant>,
}

impl PauseReconciler {
    /// Begins with what is paused already: of that nothing is to start.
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

    /// Resolves when there may be something to do.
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

    /// Does what there is to do. It is asked in every turn, so that a busy worker pauses as soon as an idle one.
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
                // Nothing that came in is to start any more.
                executor.pause(queue);
                executor.accept_buffered(&mut received)?;
                rest.into_iter().for_each(|rest| executor.republish_remaining(queue, rest));
                self.pause(queue, executor);
            } else {
                let consumed = &self.settings.queues[queue];
                info!(queue = consumed.name, "queue goes on");
                consumed.notify(&Observation::Paused { queue: consumed.name, is_paused: false });
                executor.resume(queue);
                consumers.reopen(backend, &self.settings, queue);
            }
        }
        Ok(())
    }

    /// The queues whose pause has begun, changed or ended.
    fn refresh(&mut self) -> Vec<usize> {
        self.applied_revision = self.requested.revision();
        let before = std::mem::replace(&mut self.applied, self.requested.current());
        let now = clock::now_ms();
        let ends = self.applied.iter().flatten().filter_map(|pause| pause.until_ms).min();
        self.next_expiry =
            ends.map(|end| clock::deadline_after(Duration::from_millis(end.saturating_sub(now))));
        (0..before.len()).filter(|queue| before[*queue] != self.applied[*queue]).collect()
    }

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

/// Whether what has not started can wait in the worker: for a quarter of the time in which the broker wants to hear of it.
fn can_wait_in_backlog(pause: &Pause, queue: &ConsumedQueue, now: u64) -> bool {
    let left = |until: u64| Duration::from_millis(until.saturating_sub(now));
    pause.until_ms.is_some_and(|until| left(until) < queue.max_pending_time() / 2)
}
