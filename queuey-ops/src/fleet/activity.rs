//! Sums up the workers' reports on the runs and waits of a queue. No I/O.

use std::{cmp::Reverse, time::Duration};

use queuey_core::control::{ActivityReport, LatestJobs, TypeReport, WorkerReport};
use serde::Serialize;

/// Wait from which a queue without a `start_within` is behind.
const DEFAULT_TARGET_MS: u64 = 15 * 60_000;

/// The recent runs and waits of one queue, over all workers that report them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct QueueActivity {
    /// Number of workers whose figures are included. If it is zero, the figures are unknown.
    pub workers: u64,
    /// The sums, with the longest wait and the shortest target.
    pub sum: ActivityReport,
}

/// The figures of one job type in the last five minutes. An average of no values is `None`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct TypeFigures {
    /// Name of the job type.
    #[serde(rename = "type")]
    pub job_type: String,
    /// Number of running jobs.
    pub running: u64,
    /// Number of runs that have ended.
    pub runs: u64,
    /// Number of those runs that have failed.
    pub failed: u64,
    /// Their share of the runs.
    pub failed_percent: Option<f64>,
    /// Average duration of a run.
    pub run_ms: Option<u64>,
    /// Longest duration of a run.
    pub max_run_ms: Option<u64>,
    /// Average wait of a due job, without its wait for its own key.
    pub wait_ms: Option<u64>,
    /// Longest such wait.
    pub max_wait_ms: Option<u64>,
    /// The type's share of the time that the queue's jobs have spent in slots.
    pub slot_percent: Option<u64>,
    /// Time since which the type is failing, in milliseconds since the Unix epoch. `None` unless it is failing.
    pub failing_since_ms: Option<u64>,
    /// The error of the last failed run, if that was recent.
    pub last_error: Option<String>,
    /// Time of that run, in milliseconds since the Unix epoch.
    pub last_failed_ms: Option<u64>,
}

impl QueueActivity {
    /// Sums up the reports on `queue`. `now_ms` is the current time in milliseconds since the Unix epoch.
    pub fn of(queue: &str, reports: &[WorkerReport], now_ms: u64) -> Self {
        let mut all = QueueActivity::default();
        let activities = reports.iter().filter_map(|worker| worker.queues.get(queue)?.activity.as_ref());
        for activity in activities.clone() {
            all.add_worker(activity);
        }
        for (name, sum) in &mut all.sum.types {
            sum.latest = combine(
                activities.clone().filter_map(|activity| Some(&activity.types.get(name)?.latest)),
                now_ms,
            );
        }
        all.sum.types.retain(|_, sum| sum.running > 0 || sum.totals.runs > 0 || sum.latest.is_failing());
        all
    }

    /// Includes the wait of the queue's oldest due row in the outbox.
    pub fn add_outbox_lag(&mut self, lag: Duration) {
        self.sum.wait_ms = self.sum.wait_ms.max(lag.as_millis().try_into().unwrap_or(u64::MAX));
    }

    /// Returns `true` if jobs wait longer than the queue's `start_within`, or without that key for over 15 minutes.
    pub fn is_behind(&self) -> bool {
        self.workers > 0 && self.sum.wait_ms > self.sum.start_within_ms.unwrap_or(DEFAULT_TARGET_MS)
    }

    pub(crate) fn failing_types(&self) -> impl Iterator<Item = (&str, &LatestJobs)> {
        let all = self.sum.types.iter().map(|(name, report)| (&**name, &report.latest));
        all.filter(|(_, latest)| latest.is_failing())
    }

    /// Returns the figures of each type, the one with most of the slots' time first.
    pub fn types(&self) -> Vec<TypeFigures> {
        let mut types = Vec::from_iter(&self.sum.types);
        types.sort_by_key(|(_, report)| Reverse(report.totals.slot_ms));
        types.into_iter().map(|(name, report)| self.figures(name, report)).collect()
    }

    /// Says which figures are missing, if any are. `silent` is the number of consumers without a report.
    pub fn describe_gap(&self, queue: &str, silent: u64) -> Option<String> {
        let need = "a worker may be busy or frozen, and only workers that follow a control log report them";
        match (self.workers, silent) {
            (0, 0) => Some(format!("the runs and waits of `{queue}` are unknown: no worker reports them")),
            (0, _) => Some(format!("the runs and waits of `{queue}` are unknown: {need}")),
            (_, 0) => None,
            (some, others) => Some(format!(
                "the runs and waits of `{queue}` cover {some} of {} workers: {need}",
                some + others
            )),
        }
    }

    fn add_worker(&mut self, activity: &ActivityReport) {
        self.workers += 1;
        self.sum.has_full_slots = self.sum.has_full_slots.max(activity.has_full_slots);
        self.sum.start_within_ms = self.sum.start_within_ms.into_iter().chain(activity.start_within_ms).min();
        self.sum.wait_ms = self.sum.wait_ms.max(activity.wait_ms);
        self.sum.paused_ms = self.sum.paused_ms.max(activity.paused_ms);
        for (name, report) in &activity.types {
            let sum = self.sum.types.entry(name.clone()).or_default();
            sum.running = sum.running.saturating_add(report.running);
            sum.totals.merge(&report.totals);
        }
    }

    fn figures(&self, name: &str, report: &TypeReport) -> TypeFigures {
        let TypeReport { running, totals, latest, .. } = report;
        let has_runs = totals.runs > 0;
        TypeFigures {
            job_type: name.to_owned(),
            running: *running,
            runs: totals.runs,
            failed: totals.failed,
            failed_percent: has_runs
                .then(|| (1_000.0 * totals.failed as f64 / totals.runs as f64).round() / 10.0),
            run_ms: (totals.run_us / 1_000).checked_div(totals.runs),
            max_run_ms: has_runs.then_some(totals.longest_run_ms),
            wait_ms: totals.wait_ms.checked_div(totals.waits),
            max_wait_ms: (totals.waits > 0).then_some(totals.longest_wait_ms),
            slot_percent: self.sum.slot_percent(report),
            failing_since_ms: if latest.is_failing() { latest.since_ms } else { None },
            last_error: latest.failed_at_ms.map(|_| latest.last_error.clone()),
            last_failed_ms: latest.failed_at_ms,
        }
    }
}

/// Combines the latest jobs of all workers. If healthy workers outweigh those in which the type fails, only the latter count.
fn combine<'a>(workers: impl Iterator<Item = &'a LatestJobs>, now_ms: u64) -> LatestJobs {
    let mut all = LatestJobs::default();
    let mut failing = LatestJobs::default();
    for latest in workers {
        all.merge(latest);
        if latest.is_failing() {
            failing.merge(latest);
        }
    }
    all.count_many_retries();
    // The jobs after an outage may all have run in other workers.
    failing.succeeded_at_ms = all.succeeded_at_ms;
    failing.clear_if_recovered(now_ms);
    all.clear_if_recovered(now_ms);
    if failing.is_failing() && !all.is_failing() { failing } else { all }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn the_retries_of_new_workers_add_up() {
        let is_failing = |workers: [(u64, std::ops::Range<u128>); 2]| {
            let workers = workers.map(|(succeeded, retried)| {
                let mut latest = LatestJobs::default();
                latest.succeeded = succeeded;
                latest.retried.extend(retried.map(Uuid::from_u128));
                latest
            });
            combine(workers.iter(), 0).is_failing()
        };
        assert!(is_failing([(0, 0..13), (0, 13..25)]));
        assert!(!is_failing([(0, 0..13), (0, 0..13)]));
        assert!(!is_failing([(0, 0..13), (1, 13..25)]));
    }

    #[test]
    fn a_type_fails_in_one_worker_or_across_workers_but_not_through_one_job() {
        let is_failing = |workers: [(u64, &[u128]); 3]| {
            let workers = workers.map(|(succeeded, failed)| {
                let mut latest = LatestJobs::default();
                latest.succeeded = succeeded;
                latest.failed.extend(failed.iter().copied().map(Uuid::from_u128));
                latest
            });
            combine(workers.iter(), 0).is_failing()
        };
        assert!(is_failing([(0, &[1]), (0, &[2]), (0, &[3])]));
        assert!(is_failing([(0, &[1, 2, 3]), (20, &[]), (20, &[])]));
        assert!(!is_failing([(0, &[1]), (0, &[1]), (0, &[1])]));
        assert!(!is_failing([(9, &[1]), (9, &[2]), (9, &[3])]));
    }
}
