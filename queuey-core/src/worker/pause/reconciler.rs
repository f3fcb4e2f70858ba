//! Carries pauses out: the consumer of a paused queue ends, what runs goes on, and nothing of it starts.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::info;

use crate::{
    backend::Backend,
    clock,
    error::Result,
    observe::Observation,
    pause::Pause,
    worker::{
        receive::Consumers,
        run::{executor::Executor, intake::take_in},
        shared::{ConsumedQueue, WorkerShared},
    },
};

/// What has been made of the pauses so far. Nothing is paused any more once it is dropped, as far as observers are told.
pub(crate) struct PauseReconciler {
    shared: Arc<WorkerShared>,
    /// Up to which change.
    seen: u64,
    /// By what each queue is paused, in the order of the plan.
    pauses: Vec<Option<Pause>>,
    /// When the first of them may be over.
    over: Option<Instant>,
}

impl PauseReconciler {
    /// Begins with what is paused already: of that nothing is to start.
    pub(crate) fn begin(shared: &Arc<WorkerShared>, executor: &mut Executor) -> Self {
        let pauses = vec![None; shared.queues.len()];
        let mut reconciler = PauseReconciler { shared: shared.clone(), seen: u64::MAX, pauses, over: None };
        for queue in reconciler.look(shared) {
            reconciler.pause(shared, queue, executor);
        }
        reconciler
    }

    pub(crate) fn is_paused(&self, queue: usize) -> bool {
        self.pauses[queue].is_some()
    }

    /// Resolves when there may be something to do.
    pub(crate) async fn due(&self, shared: &WorkerShared) {
        let over = async {
            match self.over {
                Some(over) => tokio::time::sleep_until(over).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = shared.pauses.changed() => {}
            () = over => {}
        }
    }

    /// Does what there is to do. It is asked in every turn, so that a busy worker pauses as soon as an idle one.
    pub(crate) fn reconcile(
        &mut self,
        backend: &Arc<dyn Backend>,
        shared: &Arc<WorkerShared>,
        consumers: &mut Consumers,
        executor: &mut Executor,
    ) -> Result<()> {
        let is_over = self.over.is_some_and(|over| over <= Instant::now());
        if self.seen == shared.pauses.revision() && !is_over {
            return Ok(());
        }
        for question in shared.pauses.questions() {
            let _ = question.send(executor.longest_run_time());
        }
        for queue in self.look(shared) {
            if self.is_paused(queue) {
                let (mut received, rest) = consumers.close(queue);
                // Nothing that came in is to start any more.
                executor.pause(queue);
                take_in(shared, executor, &mut received)?;
                rest.into_iter().for_each(|rest| executor.republish_remaining(queue, rest));
                self.pause(shared, queue, executor);
            } else {
                let consumed = &shared.queues[queue];
                info!(queue = consumed.name, "queue goes on");
                consumed.notify(&Observation::Paused { queue: consumed.name, is_paused: false });
                executor.resume(queue);
                consumers.reopen(backend, shared, queue);
            }
        }
        Ok(())
    }

    /// The queues whose pause has begun, changed or ended.
    fn look(&mut self, shared: &WorkerShared) -> Vec<usize> {
        self.seen = shared.pauses.revision();
        let before = std::mem::replace(&mut self.pauses, shared.pauses.all());
        let now = clock::now_ms();
        let ends = self.pauses.iter().flatten().filter_map(|pause| pause.until_ms).min();
        self.over = ends.map(|end| clock::after(Duration::from_millis(end.saturating_sub(now))));
        (0..before.len()).filter(|queue| before[*queue] != self.pauses[*queue]).collect()
    }

    fn pause(&self, shared: &WorkerShared, queue: usize, executor: &mut Executor) {
        let Some(pause) = &self.pauses[queue] else { return };
        let (consumed, now) = (&shared.queues[queue], clock::now_ms());
        info!(queue = consumed.name, "queue {}", pause.told(now));
        consumed.notify(&Observation::Paused { queue: consumed.name, is_paused: true });
        executor.pause(queue);
        if !is_short(pause, consumed, now) {
            executor.republish_pending(queue);
        }
    }
}

impl Drop for PauseReconciler {
    fn drop(&mut self) {
        for (queue, _) in self.shared.queues.iter().zip(&self.pauses).filter(|(_, pause)| pause.is_some()) {
            queue.notify(&Observation::Paused { queue: queue.name, is_paused: false });
        }
    }
}

/// Whether what has not started can wait in the worker: for a quarter of the time in which the broker wants to hear of it.
fn is_short(pause: &Pause, queue: &ConsumedQueue, now: u64) -> bool {
    let left = |until: u64| Duration::from_millis(until.saturating_sub(now));
    pause.until_ms.is_some_and(|until| left(until) < queue.max_pending_time() / 2)
}
