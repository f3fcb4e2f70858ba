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
        receive::Sources,
        run::{executor::Crew, intake::take_in},
        shared::{Plan, QueuePlan},
    },
};

/// What has been made of the pauses so far. Nothing is paused any more once it is dropped, as far as observers are told.
pub(crate) struct Pausing {
    plan: Arc<Plan>,
    /// Up to which change.
    seen: u64,
    /// By what each queue is paused, in the order of the plan.
    pauses: Vec<Option<Pause>>,
    /// When the first of them may be over.
    over: Option<Instant>,
}

impl Pausing {
    /// Begins with what is paused already: of that nothing is to start.
    pub(crate) fn begin(plan: &Arc<Plan>, crew: &mut Crew) -> Self {
        let pauses = vec![None; plan.queues.len()];
        let mut pausing = Pausing { plan: plan.clone(), seen: u64::MAX, pauses, over: None };
        for queue in pausing.look(plan) {
            pausing.pause(plan, queue, crew);
        }
        pausing
    }

    pub(crate) fn is_paused(&self, queue: usize) -> bool {
        self.pauses[queue].is_some()
    }

    /// Resolves when there may be something to do.
    pub(crate) async fn due(&self, plan: &Plan) {
        let over = async {
            match self.over {
                Some(over) => tokio::time::sleep_until(over).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = plan.pauses.changed() => {}
            () = over => {}
        }
    }

    /// Does what there is to do. It is asked in every turn, so that a busy worker pauses as soon as an idle one.
    pub(crate) fn follow(
        &mut self,
        backend: &Arc<dyn Backend>,
        plan: &Arc<Plan>,
        sources: &mut Sources,
        crew: &mut Crew,
    ) -> Result<()> {
        let is_over = self.over.is_some_and(|over| over <= Instant::now());
        if self.seen == plan.pauses.revision() && !is_over {
            return Ok(());
        }
        for question in plan.pauses.questions() {
            let _ = question.send(crew.oldest_run());
        }
        for queue in self.look(plan) {
            if self.is_paused(queue) {
                let (mut received, rest) = sources.close(queue);
                // Nothing that came in is to start any more.
                crew.pause(queue);
                take_in(plan, crew, &mut received)?;
                rest.into_iter().for_each(|rest| crew.return_rest(queue, rest));
                self.pause(plan, queue, crew);
            } else {
                let plan_of_queue = &plan.queues[queue];
                info!(queue = plan_of_queue.name, "queue goes on");
                plan_of_queue.tell(&Observation::Paused { queue: plan_of_queue.name, is_paused: false });
                crew.go_on(queue);
                sources.reopen(backend, plan, queue);
            }
        }
        Ok(())
    }

    /// The queues whose pause has begun, changed or ended.
    fn look(&mut self, plan: &Plan) -> Vec<usize> {
        self.seen = plan.pauses.revision();
        let before = std::mem::replace(&mut self.pauses, plan.pauses.all());
        let now = clock::now_ms();
        let ends = self.pauses.iter().flatten().filter_map(|pause| pause.until_ms).min();
        self.over = ends.map(|end| clock::after(Duration::from_millis(end.saturating_sub(now))));
        (0..before.len()).filter(|queue| before[*queue] != self.pauses[*queue]).collect()
    }

    fn pause(&self, plan: &Plan, queue: usize, crew: &mut Crew) {
        let Some(pause) = &self.pauses[queue] else { return };
        let (queue_plan, now) = (&plan.queues[queue], clock::now_ms());
        info!(queue = queue_plan.name, "queue {}", pause.told(now));
        queue_plan.tell(&Observation::Paused { queue: queue_plan.name, is_paused: true });
        crew.pause(queue);
        if !is_short(pause, queue_plan, now) {
            crew.return_waiting(queue);
        }
    }
}

impl Drop for Pausing {
    fn drop(&mut self) {
        for (queue, _) in self.plan.queues.iter().zip(&self.pauses).filter(|(_, pause)| pause.is_some()) {
            queue.tell(&Observation::Paused { queue: queue.name, is_paused: false });
        }
    }
}

/// Whether what has not started can wait in the worker: for a quarter of the time in which the broker wants to hear of it.
fn is_short(pause: &Pause, queue: &QueuePlan, now: u64) -> bool {
    let left = |until: u64| Duration::from_millis(until.saturating_sub(now));
    pause.until_ms.is_some_and(|until| left(until) < queue.longest_wait() / 2)
}
