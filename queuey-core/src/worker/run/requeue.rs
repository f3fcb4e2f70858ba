//! Deliveries that go back unstarted: those of one queue together, and not cut off at the deadline of a shutdown.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::{StreamExt, future::join_all};
use tokio::{
    task::{Id, JoinError, JoinSet},
    time::timeout,
};

use crate::{
    backend::{Delivery, DeliveryStream},
    worker::{
        backlog::redelivery::Admission,
        receive::Ticket,
        settle::operations::{hand_back_unstarted, return_received, return_unstarted},
        shared::Plan,
    },
};

/// How long a consumer may take to end.
const LONGEST_END: Duration = Duration::from_secs(5);

/// The groups that are on their way back.
#[derive(Default)]
pub(crate) struct GoingBack {
    tasks: JoinSet<bool>,
    /// How many deliveries each task hands back.
    groups: HashMap<Id, u64>,
    /// How many have gone back after the stop.
    returned: u64,
}

impl GoingBack {
    /// Hands back deliveries of one queue, in their order. None of them makes room in the prefetch before all have gone
    /// back, so that nothing from behind them comes in between.
    pub(crate) fn hand_back(
        &mut self,
        plan: &Arc<Plan>,
        queue: usize,
        deliveries: Vec<Box<dyn Delivery>>,
        tickets: Vec<Ticket>,
    ) {
        let (of_plan, count) = (plan.clone(), deliveries.len() as u64);
        self.begin(plan, count, tickets, async move {
            let back = |delivery| hand_back_unstarted(&of_plan, &of_plan.queues[queue], delivery);
            join_all(deliveries.into_iter().map(back)).await;
        });
    }

    /// Returns deliveries of a queue that is paused, in their order.
    pub(crate) fn give_back(
        &mut self,
        plan: &Arc<Plan>,
        queue: usize,
        deliveries: Vec<(Box<dyn Delivery>, Admission)>,
        tickets: Vec<Ticket>,
    ) {
        let (of_plan, count) = (plan.clone(), deliveries.len() as u64);
        self.begin(plan, count, tickets, async move {
            let back = |(delivery, admission)| {
                return_unstarted(&of_plan, &of_plan.queues[queue], delivery, admission)
            };
            join_all(deliveries.into_iter().map(back)).await;
        });
    }

    /// Returns what comes for a queue that is paused until its consumer has ended.
    pub(crate) fn give_back_rest(&mut self, plan: &Arc<Plan>, queue: usize, rest: DeliveryStream) {
        let of_plan = plan.clone();
        self.begin(plan, 0, Vec::new(), async move {
            let back = |received| return_received(&of_plan, &of_plan.queues[queue], received);
            // Where it does not end in time, the broker counts what it hands back.
            let _ = timeout(LONGEST_END, rest.for_each_concurrent(None, back)).await;
        });
    }

    fn begin(
        &mut self,
        plan: &Arc<Plan>,
        count: u64,
        tickets: Vec<Ticket>,
        back: impl Future<Output = ()> + Send + 'static,
    ) {
        let plan = plan.clone();
        let task = self.tasks.spawn(async move {
            let _tickets = tickets;
            back.await;
            plan.shutdown.is_cancelled()
        });
        self.groups.insert(task.id(), count);
    }

    /// Resolves when a group has gone back; never where none is on its way.
    pub(crate) async fn join_next(&mut self) {
        match self.tasks.join_next_with_id().await {
            Some(ended) => self.ended(ended),
            None => std::future::pending().await,
        }
    }

    /// Resolves when all have gone back.
    pub(crate) async fn all_ended(&mut self) {
        while let Some(ended) = self.tasks.join_next_with_id().await {
            self.ended(ended);
        }
    }

    fn ended(&mut self, ended: Result<(Id, bool), JoinError>) {
        let (id, after_stop) = ended.unwrap_or_else(|error| (error.id(), true));
        let count = self.groups.remove(&id).unwrap_or_default();
        if after_stop {
            self.returned += count;
        }
    }

    /// How many have gone back since the stop, with those that do when they are dropped.
    pub(crate) fn returned(&self) -> u64 {
        self.returned + self.groups.values().sum::<u64>()
    }
}
