//! Reads workers and pauses from the control logs.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use parking_lot::Mutex;
use queuey_core::{
    Pause,
    backend::now_ms,
    control::{WorkerReport, control_names},
};
use queuey_ops::{Fleet, QueueSeen};
use serde::Serialize;

use crate::{
    broker::{Broker, find, in_time},
    failure::Result,
};

/// Author of the dashboard's control messages.
pub(crate) const AUTHOR: &str = "the dashboard";

/// Subscriptions by the name of their log. They are kept, because each join reads the whole log.
#[derive(Default)]
pub(crate) struct Fleets(Mutex<BTreeMap<String, Fleet>>);

/// The workers of all control logs.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Workers {
    pub(crate) workers: Vec<Worker>,
    /// Sentences about the logs that could not be read.
    pub(crate) missing: Vec<String>,
    /// Active pauses by queue, for each log that was read.
    #[serde(skip)]
    pub(crate) pauses: BTreeMap<String, BTreeMap<String, Pause>>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Worker {
    pub(crate) log: String,
    #[serde(flatten)]
    pub(crate) report: WorkerReport,
}

impl Fleets {
    /// Requests reports on all existing control logs that `queues` may use.
    pub(crate) async fn read(
        &self,
        broker: &Broker,
        queues: &BTreeSet<String>,
        listed: Option<&[QueueSeen]>,
    ) -> Workers {
        let logs = existing_logs(broker, queues, listed).await;
        let mut joined = std::mem::take(&mut *self.0.lock());
        let replies = join_all(logs.iter().map(|log| ask(broker, log, joined.remove(log)))).await;
        let mut all = Workers::default();
        for (log, reply) in logs.into_iter().zip(replies) {
            match reply {
                Ok((fleet, reports)) => {
                    let mut pauses = fleet.paused().clone();
                    pauses.retain(|_, pause| pause.lasts(now_ms()));
                    all.pauses.insert(log.clone(), pauses);
                    all.workers.extend(reports.into_iter().map(|report| Worker { log: log.clone(), report }));
                    self.0.lock().insert(log, fleet);
                }
                Err(failure) => all
                    .missing
                    .push(format!("The workers and pauses of `{log}` are missing: {}.", failure.message)),
            }
        }
        all
    }
}

impl Workers {
    /// Returns the control log of a queue: the log of its workers, otherwise the likeliest log that was read.
    pub(crate) fn log_of(&self, queue: &str) -> Option<String> {
        let worker = self.workers.iter().find(|worker| worker.report.queues.contains_key(queue));
        let by_name = || control_names(queue).into_iter().find(|log| self.pauses.contains_key(log));
        worker.map(|worker| worker.log.clone()).or_else(by_name)
    }
}

async fn existing_logs(
    broker: &Broker,
    queues: &BTreeSet<String>,
    listed: Option<&[QueueSeen]>,
) -> Vec<String> {
    let candidates: BTreeSet<String> = queues.iter().flat_map(|queue| control_names(queue)).collect();
    let mut logs = Vec::new();
    for log in candidates {
        let exists = match listed {
            Some(listed) => find(listed, &log).is_some(),
            None => matches!(broker.level(&log).await, Ok(Some(_))),
        };
        logs.extend(exists.then_some(log));
    }
    logs
}

/// Requests the reports on one log. Joins the log unless `joined` is still subscribed.
async fn ask(broker: &Broker, log: &str, mut joined: Option<Fleet>) -> Result<(Fleet, Vec<WorkerReport>)> {
    broker.ensure_unblocked().await?;
    in_time(async {
        if let Some(fleet) = &mut joined
            && !fleet.catch_up().await
        {
            joined = None;
        }
        let mut fleet = match joined {
            Some(fleet) => fleet,
            None => Fleet::join(&broker.backend, log, AUTHOR).await?,
        };
        let reports = fleet.workers().await?;
        Ok((fleet, reports))
    })
    .await
}
