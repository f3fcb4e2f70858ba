//! Waits until the workers of a paused queue have returned their prefetched jobs.

use std::{collections::BTreeMap, time::Duration};

use futures_util::{StreamExt, stream, stream::SelectAll};
use queuey_core::{Result, control::WorkerReport};
use tokio::time::{Instant, timeout_at};

use crate::{Fleet, Gap, fleet::REPLY_IDLE_TIMEOUT};

/// Longest pause between two questions. The replies to all of them count, because a slow link delays each.
const MAX_QUESTION_PAUSE: Duration = Duration::from_secs(4);

/// The latest report of each worker of one queue, by its id.
#[derive(Default)]
pub(super) struct Returns {
    queue: String,
    reports: BTreeMap<String, WorkerReport>,
}

impl Returns {
    /// Expects the confirmation of the workers that have replied before the pause. A classic queue doesn't count a paused worker.
    pub(super) fn expecting(queue: &str, earlier: Vec<WorkerReport>) -> Self {
        let mut returns = Returns { queue: queue.to_owned(), reports: BTreeMap::new() };
        earlier.into_iter().for_each(|worker| returns.hear(worker));
        returns
    }

    /// Asks the workers until all have confirmed or stopped, or until the deadline.
    pub(super) async fn wait(&mut self, fleet: &mut Fleet, deadline: Instant) -> Result<()> {
        // The endless stream keeps the pauses if the others end.
        let mut replies = SelectAll::from_iter([stream::pending().boxed()]);
        let mut pause = REPLY_IDLE_TIMEOUT;
        // The first question waits for the workers that are still unknown.
        let mut is_first = true;
        loop {
            replies.push(fleet.request_reports().await?);
            while let Ok(Some(reply)) = timeout_at(deadline.min(Instant::now() + pause), replies.next()).await
            {
                WorkerReport::from_bytes(&reply).into_iter().for_each(|worker| self.hear(worker));
                if !is_first && self.is_confirmed() {
                    break;
                }
            }
            fleet.stopped_workers().for_each(|id| _ = self.reports.remove(id));
            if self.is_confirmed() || Instant::now() >= deadline {
                return Ok(());
            }
            if !std::mem::take(&mut is_first) {
                pause = (pause * 2).min(MAX_QUESTION_PAUSE);
            }
        }
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.reports.values().all(|worker| self.has_confirmed(worker))
    }

    pub(super) fn reports(&self) -> Vec<WorkerReport> {
        self.reports.values().cloned().collect()
    }

    /// Names the workers that may still have jobs.
    pub(super) fn gaps(&self) -> impl Iterator<Item = Gap> {
        self.reports.values().filter(|worker| !self.has_confirmed(worker)).map(|worker| {
            Gap::new(format!(
                "worker {} on {} has not confirmed that it has returned its prefetched jobs; repeat the clear",
                worker.id, worker.host
            ))
        })
    }

    fn hear(&mut self, worker: WorkerReport) {
        if worker.queues.contains_key(&self.queue) {
            self.reports.insert(worker.id.clone(), worker);
        } else {
            self.reports.remove(&worker.id);
        }
    }

    fn has_confirmed(&self, worker: &WorkerReport) -> bool {
        let report = &worker.queues[&self.queue];
        report.paused.is_some() && report.has_returned_jobs == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_missing_confirmation_is_a_gap() {
        let pause = queuey_core::Pause::new("", "");
        for (paused, has_returned_jobs, expected) in [
            (Some(&pause), Some(true), None),
            (Some(&pause), Some(false), Some(true)),
            (None, Some(true), Some(true)),
            (Some(&pause), None, Some(true)),
            (None, None, Some(true)),
        ] {
            let queue = json!({ "running": 0, "paused": paused, "has_returned_jobs": has_returned_jobs });
            let report = json!({
                "id": "1", "host": "h", "pid": 1, "version": "0", "slots": 1, "running": 0, "queues": { "q": queue },
            });
            let mut returns = Returns::expecting("q", Vec::new());
            returns.hear(serde_json::from_value(report).unwrap());
            assert_eq!(returns.gaps().next().map(|gap| gap.misses_jobs), expected, "{queue}");
        }
    }
}
