//! Applies requested pauses to the consumers and the executor, leaves queues to other workers, and suspends
//! quorum queues for an isolation.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use tokio::time::Instant;
use tracing::info;
use uuid::Uuid;

use crate::{
    Backend, Pause, QueueKind, Result, clock,
    observe::{Observation, StallReason},
    worker::{
        delivery::Pending, order::shard_of, receive::Consumers, run::executor::Executor,
        settings::ConsumedQueue, shared::WorkerShared,
    },
};

/// Tracker of the applied pauses, which brings them in line with the requested ones. On drop, it reports all
/// paused queues as resumed to the observers.
pub(crate) struct PauseReconciler {
    shared: Arc<WorkerShared>,
    /// Revision of the requested pauses that was applied last.
    applied_revision: u64,
    /// Applied pause by queue index. `None` for an active queue.
    applied: Vec<Option<Pause>>,
    /// True for each queue that is left to other workers.
    left_alone: Vec<bool>,
    /// Time at which the first timed pause ends.
    next_expiry: Option<Instant>,
    /// Job for whose isolation queues are suspended. `None` if no job is isolated.
    isolated: Option<Uuid>,
}

impl PauseReconciler {
    /// Creates the reconciler, and applies the pauses that were requested before the worker started.
    pub(crate) fn begin(shared: Arc<WorkerShared>, executor: &mut Executor) -> Self {
        let applied = vec![None; shared.settings.queues.len()];
        let left_alone = Vec::from_iter(shared.settings.queues.iter().map(|queue| queue.is_handlerless));
        for (queue, is_left_alone) in left_alone.iter().enumerate() {
            executor.starter.scheduler.backlog.set_paused(queue, *is_left_alone);
        }
        let mut reconciler = PauseReconciler {
            left_alone,
            shared,
            applied_revision: u64::MAX,
            applied,
            next_expiry: None,
            isolated: None,
        };
        for queue in reconciler.refresh() {
            reconciler.pause(queue, executor);
        }
        reconciler
    }

    /// Returns `true` if a queue is paused or left alone.
    pub(crate) fn is_stopped(&self, queue: usize) -> bool {
        self.is_paused(queue) || self.left_alone[queue]
    }

    fn is_paused(&self, queue: usize) -> bool {
        self.applied[queue].is_some()
    }

    /// Waits until a pause is requested, withdrawn or expired, or an inquiry arrives.
    pub(crate) async fn wait_for_change(&self) {
        let next_expiry = async {
            match self.next_expiry {
                Some(next_expiry) => tokio::time::sleep_until(next_expiry).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = self.shared.pauses.changed() => {}
            () = next_expiry => {}
        }
    }

    /// Pauses and resumes queues as requested, and answers an inquiry. The main loop
    /// calls this in every iteration, so that a busy worker pauses as quickly as an idle one.
    pub(crate) fn reconcile(
        &mut self,
        backend: &Arc<dyn Backend>,
        consumers: &mut Consumers,
        executor: &mut Executor,
    ) -> Result<()> {
        let has_expired = self.next_expiry.is_some_and(|next_expiry| next_expiry <= Instant::now());
        if self.applied_revision == self.shared.pauses.revision() && !has_expired {
            return Ok(());
        }
        let changed = self.refresh();
        executor.answer_pending_inquiry();
        if self.shared.pauses.take_recall() {
            let is_recalled =
                |pending: &Pending| shard_of(&*pending.job.delivery).is_some_and(|shard| shard.is_recalled());
            for group in executor.starter.scheduler.backlog.take_selected(is_recalled) {
                executor.requeue_tasks.requeue_all(group);
            }
        }
        for queue in changed {
            if self.is_paused(queue) {
                cancel_consumers(queue, consumers, executor)?;
                self.pause(queue, executor);
            } else {
                let consumed = &self.shared.settings.queues[queue];
                info!(queue = consumed.name, "queue resumed");
                consumed.notify(&Observation::Paused { queue: consumed.name, is_paused: false });
                self.resume(queue, backend, consumers, executor);
            }
        }
        self.reconcile_left_alone(backend, consumers, executor)
    }

    /// Leaves or consumes the queues without a handler or a database connection, or all queues of a worker that stands back.
    fn reconcile_left_alone(
        &mut self,
        backend: &Arc<dyn Backend>,
        consumers: &mut Consumers,
        executor: &mut Executor,
    ) -> Result<()> {
        let stands_back = self.shared.pauses.stands_back();
        for queue in 0..self.left_alone.len() {
            let state = &self.shared.states[queue];
            let is_left_alone =
                stands_back || state.is_left_alone.load(Relaxed) || state.waits.has(StallReason::Pool);
            let was_left_alone = std::mem::replace(&mut self.left_alone[queue], is_left_alone);
            let is_ordered = self.shared.settings.queues[queue].config.shards.is_some();
            if is_left_alone && !was_left_alone {
                leave(queue, is_ordered, consumers, executor)?;
            } else if was_left_alone && !is_left_alone {
                self.resume(queue, backend, consumers, executor);
            }
        }
        Ok(())
    }

    /// Consumes a queue again, unless there is another reason not to.
    fn resume(
        &self,
        queue: usize,
        backend: &Arc<dyn Backend>,
        consumers: &mut Consumers,
        executor: &mut Executor,
    ) {
        if self.is_stopped(queue) {
            return;
        }
        executor.starter.scheduler.backlog.set_paused(queue, false);
        if !self.shared.states[queue].is_suspended.load(Relaxed) {
            consumers.reopen(backend, &self.shared, queue);
        }
    }

    /// Keeps the other suspects of quorum queues on the broker during an isolation, and then lets the
    /// isolated job run.
    ///
    /// After a crash, a quorum queue raises the count of every unacknowledged job. Suspects that waited in
    /// this worker would therefore reach their limit together with the poison job.
    pub(crate) fn protect_suspects(
        &mut self,
        backend: &Arc<dyn Backend>,
        consumers: &mut Consumers,
        executor: &mut Executor,
    ) -> Result<()> {
        if self.isolated != executor.starter.scheduler.isolated_job() {
            self.isolated = executor.starter.scheduler.isolated_job();
            for (queue, state) in self.shared.states.iter().enumerate() {
                if state.is_suspended.swap(false, Relaxed) && !self.is_stopped(queue) {
                    consumers.reopen(backend, &self.shared, queue);
                }
            }
        }
        if self.isolated.is_none() {
            return Ok(());
        }
        for (queue, consumed) in self.shared.settings.queues.iter().enumerate() {
            // The isolated job's own queue may have suspects in transit.
            let is_own = executor.starter.isolation_barrier.as_ref().is_some_and(|(own, _)| *own == queue);
            let is_at_risk = is_own || executor.starter.scheduler.backlog.suspect_count(queue) > 0;
            if is_at_risk
                && consumed.config.kind == QueueKind::Quorum
                && consumed.config.shards.is_none()
                && !self.shared.states[queue].is_suspended.swap(true, Relaxed)
            {
                cancel_consumers(queue, consumers, executor)?;
                let suspects =
                    executor.starter.scheduler.backlog.take_suspects(|pending| pending.job.queue == queue);
                executor.requeue_tasks.republish_all(suspects);
            }
        }
        if executor.requeue_tasks.is_empty() {
            executor.starter.isolation_barrier = None;
        }
        Ok(())
    }

    /// Loads the requested pauses. Returns the queues whose pause has begun, changed or ended.
    fn refresh(&mut self) -> Vec<usize> {
        self.applied_revision = self.shared.pauses.revision();
        let before = std::mem::replace(&mut self.applied, self.shared.pauses.current());
        let now = clock::now_ms();
        let ends = self.applied.iter().flatten().filter_map(|pause| pause.until_ms).min();
        self.next_expiry =
            ends.map(|end| clock::deadline_after(Duration::from_millis(end.saturating_sub(now))));
        (0..before.len()).filter(|queue| before[*queue] != self.applied[*queue]).collect()
    }

    /// Reports a pause and applies it to the executor. Republishes the queue's backlog unless the pause is
    /// short.
    fn pause(&self, queue: usize, executor: &mut Executor) {
        let Some(pause) = &self.applied[queue] else { return };
        let consumed = &self.shared.settings.queues[queue];
        let now = clock::now_ms();
        info!(queue = consumed.name, "queue {}", pause.told(now));
        consumed.notify(&Observation::Paused { queue: consumed.name, is_paused: true });
        executor.starter.scheduler.backlog.set_paused(queue, true);
        if !can_wait_in_backlog(pause, consumed, now) {
            executor.requeue_tasks.republish_all(executor.starter.scheduler.backlog.take(queue));
        }
    }
}

impl Drop for PauseReconciler {
    fn drop(&mut self) {
        for (queue, pause) in self.shared.settings.queues.iter().zip(&self.applied) {
            if pause.is_some() {
                queue.notify(&Observation::Paused { queue: queue.name, is_paused: false });
            }
        }
    }
}

/// Stops consuming a queue, and returns its jobs. Without an order, they go behind the other jobs of their priority.
fn leave(queue: usize, is_ordered: bool, consumers: &mut Consumers, executor: &mut Executor) -> Result<()> {
    executor.starter.scheduler.backlog.set_paused(queue, true);
    let (mut received, rest) = consumers.close(queue);
    executor.accept_all(&mut received)?;
    let jobs = executor.starter.scheduler.backlog.take(queue);
    let tasks = &mut executor.requeue_tasks;
    let (ordered, others) =
        jobs.into_iter().partition(|pending| is_ordered || pending.job.shard_lease.is_some());
    tasks.requeue_all(ordered);
    tasks.return_surplus(others, |_| false);
    for rest in rest {
        if is_ordered { tasks.requeue_remaining(queue, rest) } else { tasks.republish_remaining(queue, rest) }
    }
    Ok(())
}

/// Cancels the consumers of a queue. Accepts their buffered messages, and republishes those in transit.
pub(super) fn cancel_consumers(
    queue: usize,
    consumers: &mut Consumers,
    executor: &mut Executor,
) -> Result<()> {
    let (mut received, rest) = consumers.close(queue);
    for stream in rest {
        executor.requeue_tasks.republish_remaining(queue, stream);
    }
    executor.accept_all(&mut received)
}

/// Returns `true` if the pause ends within a quarter of the ack timeout, so that deliveries can stay in the
/// backlog. Jobs of an ordered queue never stay, because they would keep their shards from the other workers.
fn can_wait_in_backlog(pause: &Pause, queue: &ConsumedQueue, now: u64) -> bool {
    let left = |until: u64| Duration::from_millis(until.saturating_sub(now));
    queue.config.shards.is_none()
        && pause.until_ms.is_some_and(|until| left(until) < queue.max_pending_time() / 2)
}
