//! Compares the workers' reports of a queue with the broker's count of its consumers.

use std::cmp::Reverse;

use queuey_core::{
    control::{BlockedKey, PausedKey, Problem, QueueReport, WorkerReport},
    observe::StallReason,
};

use crate::time::describe_time;

/// The workers of one queue.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct QueueWorkers {
    /// Number of workers that have reported on the queue.
    pub answered: u64,
    /// Number of consumers without a report. Their workers are frozen or cut off, or don't follow the control log.
    pub silent: u64,
    /// Number of workers that report a pause.
    pub paused: u64,
    /// Number of running jobs.
    pub running: u64,
    /// Number of ordered jobs that wait in a worker for their next run. The broker counts them as in flight.
    pub delayed: u64,
    /// Time that the most recently started job had waited, in milliseconds.
    pub latency_ms: Option<u64>,
    /// Milliseconds since that job was due. No ready job of its priority is older.
    pub last_started_age_ms: Option<u64>,
    /// Milliseconds since the oldest job that waits in a worker for its key was due.
    pub oldest_waiting_ms: Option<u64>,
    /// `true` if jobs wait for the queue's rate.
    pub is_at_rate: bool,
    /// The reason why the queue or a shard stands still in a worker. `None` if only the rate holds jobs back.
    pub stall: Option<String>,
    /// The metric label of that reason.
    pub stall_reason: Option<String>,
    /// The ids of the workers that have that reason.
    pub(crate) stalled: Vec<String>,
    /// The key with the most jobs behind a delayed job.
    pub blocked: Option<BlockedKey>,
}

impl QueueWorkers {
    /// Sums up the reports on `queue`, which has `consumers` consumers.
    pub fn of(queue: &str, reports: &[WorkerReport], consumers: u64) -> Self {
        let own = || reports.iter().filter_map(|worker| worker.queues.get(queue));
        // A worker that is paused or shutting down has no consumer, so its report accounts for none.
        let consumes = |worker: &&WorkerReport| {
            let mut queues = worker.queues.iter().filter(|(_, report)| report.paused.is_none());
            !worker.drains
                && queues.any(|(name, report)| name == queue || report.drains.as_deref() == Some(queue))
        };
        let stopped: u64 = own().filter_map(|report| report.stopped_consumers).sum();
        let is_at_rate = |report: &QueueReport| report.stall.as_deref() == Some(StallReason::Rate.as_str());
        let stall_reason = own().filter(|report| !is_at_rate(report)).find_map(|report| report.stall.clone());
        let has_that_stall = |worker: &&WorkerReport| {
            stall_reason.is_some()
                && worker.queues.get(queue).is_some_and(|report| report.stall == stall_reason)
        };
        QueueWorkers {
            answered: own().count() as u64,
            silent: consumers.saturating_sub(reports.iter().filter(consumes).count() as u64 + stopped),
            paused: own().filter(|report| report.paused.is_some()).count() as u64,
            running: own().map(|report| report.running).sum(),
            delayed: own().filter_map(|report| report.delayed).sum(),
            latency_ms: own().filter_map(|report| report.latency_ms).max(),
            last_started_age_ms: own().filter_map(|report| report.last_started_age_ms).min(),
            stalled: reports.iter().filter(has_that_stall).map(|worker| worker.id.clone()).collect(),
            stall_reason,
            oldest_waiting_ms: own().filter_map(|report| report.oldest_waiting_ms).max(),
            is_at_rate: own().any(is_at_rate),
            stall: own().filter(|report| !is_at_rate(report)).find_map(|report| report.stall_detail.clone()),
            blocked: own().filter_map(|report| report.blocked.clone()).max_by_key(|key| key.waiting),
        }
    }

    /// Describes the blocked key, or returns `None` if there is none. The sentence names the key if `shows_key`.
    pub fn describe_blocked(&self, shows_key: bool, now_ms: u64) -> Option<String> {
        let BlockedKey { key, job, due_ms, waiting, .. } = self.blocked.as_ref()?;
        let key = if shows_key { format!("key {key:?}") } else { "a key".to_owned() };
        let due = due_ms.map(|due_ms| format!(", which is due {}", describe_time(due_ms, now_ms)));
        Some(format!(
            "{key} is blocked by job {job}{}; {waiting} more of its jobs wait in the worker",
            due.unwrap_or_default()
        ))
    }
}

/// Returns each paused key once, with its queue. A breaker, or a type without a rate, may be paused in several workers.
pub fn paused_keys<'a>(reports: impl IntoIterator<Item = &'a WorkerReport>) -> Vec<(String, PausedKey)> {
    let mut all = Vec::new();
    for (queue, report) in reports.into_iter().flat_map(|worker| &worker.queues) {
        all.extend(report.paused_keys.iter().map(|pause| (queue.clone(), pause.clone())));
    }
    let name = |(queue, pause): &(String, PausedKey)| {
        (queue.clone(), pause.job_type.clone(), pause.key.clone(), pause.hashes.clone())
    };
    all.sort_by_cached_key(|entry| (name(entry), Reverse(entry.1.until_ms)));
    all.dedup_by(|other, kept| {
        let is_same = name(other) == name(kept);
        if is_same {
            kept.1.wait_ms = kept.1.wait_ms.max(other.1.wait_ms);
        }
        is_same
    });
    all
}

/// Describes the workers that don't answer, from the names of queues and their numbers of
/// [`silent`](QueueWorkers::silent) consumers. Returns `None` if all workers answer.
pub fn describe_silent<'a>(queues: impl IntoIterator<Item = (&'a str, u64)>) -> Option<String> {
    silent_workers(queues).map(|problem| problem.to_string())
}

pub(crate) fn silent_workers<'a>(queues: impl IntoIterator<Item = (&'a str, u64)>) -> Option<Problem> {
    let queues = Vec::from_iter(queues.into_iter().filter(|(_, silent)| *silent > 0));
    let names = Vec::from_iter(queues.iter().map(|(name, _)| format!("`{name}`"))).join(", ");
    // The broker counts consumers, and one worker may have several.
    let facts = match (queues.len(), queues.iter().map(|(_, silent)| *silent).max()?) {
        (1, 1) => format!("1 worker of {names} doesn't answer"),
        (_, 1) => format!("at least 1 worker of {names} doesn't answer"),
        (1, most) => format!("up to {most} workers of {names} don't answer"),
        (_, most) => format!("some workers of {names} don't answer, up to {most} for each queue"),
    };
    Some(Problem::from(facts).hence(
        "a busy or frozen worker answers late, so try again; one that never answers may have `control(false)`, and \
         then runs cancelled jobs",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_worker_that_consumes_accounts_for_a_consumer() {
        let report = br#"{"id":"1","host":"h","pid":1,"version":"0","slots":1,"running":0,
            "queues":{"q":{"running":0,"drains":"old"}}}"#;
        let active = WorkerReport::from_bytes(report).unwrap();
        let (mut paused, mut stopping) = (active.clone(), active.clone());
        paused.queues.get_mut("q").unwrap().paused = Some(queuey_core::Pause::new("", ""));
        stopping.drains = true;
        let mut resized = active.clone();
        resized.queues.get_mut("q").unwrap().stopped_consumers = Some(2);
        for (queue, report, consumers, silent) in [
            ("q", &active, 1, 0),
            ("q", &active, 3, 2),
            ("q", &resized, 4, 1),
            ("old", &active, 1, 0),
            ("other", &active, 1, 1),
            ("q", &paused, 0, 0),
            ("q", &paused, 1, 1),
            ("q", &stopping, 1, 1),
        ] {
            let workers = QueueWorkers::of(queue, std::slice::from_ref(report), consumers);
            assert_eq!(workers.silent, silent, "{queue} {report:?} {consumers}");
        }
    }
}
