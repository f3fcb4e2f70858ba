//! Deliveries that go back unstarted: those of one queue together, and not cut off at the deadline of a shutdown.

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

/// How long a consumer may take to end.
const CONSUMER_CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

/// The groups that are on their way back.
#[derive(Default)]
pub(crate) struct RequeueTasks {
    tasks: JoinSet<bool>,
    /// How many deliveries each task hands back.
    group_sizes: HashMap<Id, u64>,
    /// How many have gone back after the stop.
    returned: u64,
}

impl RequeueTasks {
    /// Hands back deliveries of one queue, in their order. None of them makes room in the prefetch before all have gone
    /// back, so that nothing from behind them comes in between.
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

    /// Returns deliveries of a queue that is paused, in their order.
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

    /// Returns what comes for a queue that is paused until its consumer has ended.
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
            // Where it does not end in time, the broker counts what it hands back.
            let _ = timeout(CONSUMER_CANCEL_TIMEOUT, rest.for_each_concurrent(None, settle)).await;
        });
    }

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

    /// Resolves when a group has gone back; never where none is on its way.
    pub(crate) async fn join_next(&mut self) {
        match self.tasks.join_next_with_id().await {
            Some(result) => self.on_task_ended(result),
            None => std::future::pending().await,
        }
    }

    /// Resolves when all have gone back.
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

    /// How many have gone back since the stop, with those that do when they are dropped.
    pub(crate) fn returned(&self) -> u64 {
        self.returned + self.group_sizes.values().sum::<u64>()
    }
}
