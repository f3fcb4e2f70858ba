//! Tasks that requeue or republish unstarted deliveries, one task per group from the same queue. They keep
//! running when a shutdown aborts the jobs.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, future::join_all};
use tokio::{task::JoinSet, time::timeout};

use crate::{
    Delivery, DeliveryStream, Envelope, Result,
    observe::JobOutcome,
    worker::{
        backlog::redelivery::Admission,
        delivery::{Execution, Pending},
        settle::{
            context::DeliveryContext,
            operations::{
                admit_late, republish_received, republish_unstarted, requeue_unstarted, return_surplus,
            },
            started::{can_lapse, needs_copy},
            stop::return_at_stop,
        },
        shared::WorkerShared,
    },
};

/// Maximum time to wait for the remaining deliveries of a cancelled consumer.
const CONSUMER_CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

/// Size of the jobs of a group that are republished at once. Each is in memory three times until its copy is confirmed.
const MAX_BYTES_IN_FLIGHT: usize = 16 * 1024 * 1024;

/// Returns the number of the first jobs with these sizes that are settled together. The first one always is.
fn count_in_flight(sizes: &[usize]) -> usize {
    let mut bytes = 0;
    let fitting = sizes.iter().take_while(|size| {
        bytes += **size;
        bytes <= MAX_BYTES_IN_FLIGHT
    });
    fitting.count().max(1)
}

/// Requeues an unstarted job, or republishes it if a requeue would end its expiry.
pub(super) async fn hand_back(shared: &WorkerShared, job: Execution) {
    if needs_copy(shared, &job) {
        republish_unstarted(shared, job.queue, job.delivery, job.admission).await;
    } else {
        return_unstarted(shared, job.queue, job.delivery, job.admission).await;
    }
}

/// Requeues an unstarted delivery. In a shutdown, a copy may replace it instead.
async fn return_unstarted(
    shared: &WorkerShared,
    queue: usize,
    delivery: Box<dyn Delivery>,
    admission: Admission,
) {
    if !shared.shutdown.is_cancelled() {
        return requeue_unstarted(shared, queue, delivery).await;
    }
    let job_type = delivery.envelope().job_type.clone();
    let context = DeliveryContext::for_job_type(shared, queue, &job_type, &*delivery);
    return_at_stop(&context, delivery, admission, JobOutcome::Requeued).await;
}

/// Running tasks that each requeue or republish a group of deliveries.
pub(crate) struct RequeueTasks {
    shared: Arc<WorkerShared>,
    /// Each task returns its number of deliveries if it ended before the shutdown, and otherwise zero.
    tasks: JoinSet<u64>,
    /// One token for each queue. A task keeps a clone of its queue's token.
    tokens: Vec<Arc<()>>,
    /// Number of deliveries requeued during the shutdown. It includes those of unfinished tasks, which are
    /// requeued on drop.
    pub(crate) returned: u64,
}

impl RequeueTasks {
    pub(crate) fn new(shared: Arc<WorkerShared>) -> Self {
        let tokens = shared.states.iter().map(|_| Arc::default()).collect();
        RequeueTasks { shared, tasks: JoinSet::new(), tokens, returned: 0 }
    }

    /// Requeues deliveries of one queue, in order.
    pub(crate) fn requeue_all(&mut self, group: Vec<Pending>) {
        self.spawn(group, |shared, job| async move {
            hand_back(&shared, job).await;
        });
    }

    /// Republishes deliveries of one queue in order, so that the broker counts no redelivery.
    pub(crate) fn republish_all(&mut self, group: Vec<Pending>) {
        self.spawn(group, |shared, job| async move {
            republish_unstarted(&shared, job.queue, job.delivery, job.admission).await;
        });
    }

    /// Republishes deliveries behind the urgent jobs. Those that `keeps_place` accepts go ahead of their backlog.
    pub(crate) fn return_surplus(&mut self, group: Vec<Pending>, keeps_place: impl Fn(&Envelope) -> bool) {
        self.spawn(group, |shared, job| {
            let keeps_place = keeps_place(job.delivery.envelope());
            async move { return_surplus(&shared, job, keeps_place).await }
        });
    }

    /// Republishes the deliveries that the cancelled consumer of a paused queue still receives.
    pub(crate) fn republish_remaining(&mut self, queue: usize, rest: DeliveryStream) {
        self.settle_remaining(queue, rest, |_, _| true);
    }

    /// Requeues the deliveries that a consumer still receives after a shutdown has cancelled it.
    pub(crate) fn requeue_remaining(&mut self, queue: usize, rest: DeliveryStream) {
        self.settle_remaining(queue, rest, can_lapse);
    }

    /// Spawns a task that republishes the deliveries that `copies` selects, and requeues the others.
    fn settle_remaining(
        &mut self,
        queue: usize,
        rest: DeliveryStream,
        copies: fn(&WorkerShared, &dyn Delivery) -> bool,
    ) {
        let shared = self.shared.clone();
        let token = self.tokens[queue].clone();
        self.tasks.spawn(async move {
            let _token = token;
            let shared = &*shared;
            let settle = |received: Result<Box<dyn Delivery>>| async move {
                match received {
                    Ok(delivery) if copies(shared, &*delivery) => {
                        republish_received(shared, queue, Ok(delivery)).await;
                    }
                    Ok(delivery) if shared.shutdown.is_cancelled() => {
                        let admission = admit_late(shared, queue, &*delivery);
                        return_unstarted(shared, queue, delivery, admission).await;
                    }
                    // After a failure, the broker requeues the message with its channel.
                    Ok(delivery) => _ = delivery.requeue().await,
                    failure => republish_received(shared, queue, failure).await,
                }
            };
            // After a timeout, the broker requeues the rest and counts them as redelivered.
            let _ = timeout(CONSUMER_CANCEL_TIMEOUT, rest.for_each_concurrent(None, settle)).await;
            0
        });
    }

    /// Spawns a task that settles a group. The task holds all prefetch permits until it ends, so that later
    /// messages can't overtake the group.
    fn spawn<F>(&mut self, group: Vec<Pending>, settle: impl Fn(Arc<WorkerShared>, Execution) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let shared = self.shared.clone();
        let count = group.len() as u64;
        let tokens = Vec::from_iter(group.iter().map(|pending| self.tokens[pending.job.queue].clone()));
        let mut sizes = Vec::from_iter(group.iter().map(|it| it.job.delivery.envelope().estimated_size()));
        let (mut settlements, permits): (Vec<_>, Vec<_>) =
            group.into_iter().map(|Pending { job, permit }| (settle(shared.clone(), job), permit)).unzip();
        self.returned += count;
        self.tasks.spawn(async move {
            while !settlements.is_empty() {
                // A shutdown can't wait for one confirm after another, because an alarm may hold back each.
                let count =
                    if shared.shutdown.is_cancelled() { sizes.len() } else { count_in_flight(&sizes) };
                sizes.drain(..count);
                join_all(settlements.drain(..count)).await;
            }
            drop((permits, tokens));
            if shared.shutdown.is_cancelled() { 0 } else { count }
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Returns `true` while a task returns deliveries of this queue, or waits for those in transit.
    pub(crate) fn has_jobs_of(&self, queue: usize) -> bool {
        Arc::strong_count(&self.tokens[queue]) > 1
    }

    /// Waits for the next task to end. Returns `None` if there is no task.
    pub(crate) async fn join_next(&mut self) -> Option<()> {
        self.returned -= self.tasks.join_next().await?.unwrap_or(0);
        Some(())
    }
}
