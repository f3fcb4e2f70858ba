//! Tasks that requeue or republish unstarted deliveries, one task per group from the same queue. They keep
//! running when a shutdown aborts the jobs.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::{StreamExt, future::join_all};
use tokio::{
    task::{Id, JoinError, JoinSet},
    time::timeout,
};

use crate::{
    backend::DeliveryStream,
    worker::{
        delivery::{Execution, PrefetchPermit},
        settle::operations::{republish_received, republish_unstarted, requeue_unstarted},
        shared::WorkerShared,
    },
};

/// Maximum time to wait for the remaining deliveries of a cancelled consumer.
const CONSUMER_CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

/// Running tasks that each requeue or republish a group of deliveries.
#[derive(Default)]
pub(crate) struct RequeueTasks {
    /// Each task returns `true` if it ended during the shutdown.
    tasks: JoinSet<bool>,
    /// Number of deliveries of each task.
    group_sizes: HashMap<Id, u64>,
    /// Number of deliveries whose task ended during the shutdown.
    returned: u64,
}

impl RequeueTasks {
    /// Requeues deliveries of one queue, in order. Their prefetch permits are held until all are requeued, so
    /// that later messages can't overtake them.
    pub(crate) fn requeue_all(&mut self, shared: &Arc<WorkerShared>, queue: usize, group: Vec<Execution>) {
        let (deliveries, permits): (Vec<_>, _) =
            group.into_iter().map(|pending| (pending.delivery, pending.permit)).unzip();
        let (task_shared, count) = (shared.clone(), deliveries.len() as u64);
        self.spawn(shared, count, permits, async move {
            let settle =
                |delivery| requeue_unstarted(&task_shared, &task_shared.settings.queues[queue], delivery);
            join_all(deliveries.into_iter().map(settle)).await;
        });
    }

    /// Republishes deliveries of a paused queue in order, so that the broker counts no redelivery.
    pub(crate) fn republish_all(&mut self, shared: &Arc<WorkerShared>, queue: usize, group: Vec<Execution>) {
        let split = |pending: Execution| ((pending.delivery, pending.admission), pending.permit);
        let (deliveries, permits): (Vec<_>, _) = group.into_iter().map(split).unzip();
        let (task_shared, count) = (shared.clone(), deliveries.len() as u64);
        self.spawn(shared, count, permits, async move {
            let settle = |(delivery, admission)| {
                republish_unstarted(&task_shared, &task_shared.settings.queues[queue], delivery, admission)
            };
            join_all(deliveries.into_iter().map(settle)).await;
        });
    }

    /// Republishes the deliveries that the cancelled consumer of a paused queue still receives.
    pub(crate) fn republish_remaining(
        &mut self,
        shared: &Arc<WorkerShared>,
        queue: usize,
        rest: DeliveryStream,
    ) {
        let task_shared = shared.clone();
        self.spawn(shared, 0, Vec::new(), async move {
            let settle =
                |received| republish_received(&task_shared, &task_shared.settings.queues[queue], received);
            // After a timeout, the broker requeues the rest and counts them as redelivered.
            let _ = timeout(CONSUMER_CANCEL_TIMEOUT, rest.for_each_concurrent(None, settle)).await;
        });
    }

    /// Spawns `settle` for a group of `count` deliveries, and holds their permits until it ends.
    fn spawn(
        &mut self,
        shared: &Arc<WorkerShared>,
        count: u64,
        permits: Vec<PrefetchPermit>,
        settle: impl Future<Output = ()> + Send + 'static,
    ) {
        let shared = shared.clone();
        let task = self.tasks.spawn(async move {
            let _permits = permits;
            settle.await;
            shared.shutdown.is_cancelled()
        });
        self.group_sizes.insert(task.id(), count);
    }

    /// Waits for the next task to end. Never resolves if there is no task.
    pub(crate) async fn join_next(&mut self) {
        match self.tasks.join_next_with_id().await {
            Some(result) => self.on_task_ended(result),
            None => std::future::pending().await,
        }
    }

    /// Waits for all tasks to end.
    pub(crate) async fn wait_until_idle(&mut self) {
        while let Some(result) = self.tasks.join_next_with_id().await {
            self.on_task_ended(result);
        }
    }

    fn on_task_ended(&mut self, result: Result<(Id, bool), JoinError>) {
        let (id, during_shutdown) = result.unwrap_or_else(|error| (error.id(), true));
        let count = self.group_sizes.remove(&id).unwrap_or_default();
        if during_shutdown {
            self.returned += count;
        }
    }

    /// Returns the number of deliveries requeued during the shutdown. It includes those of unfinished tasks,
    /// which are requeued on drop.
    pub(crate) fn returned(&self) -> u64 {
        self.returned + self.group_sizes.values().sum::<u64>()
    }
}
