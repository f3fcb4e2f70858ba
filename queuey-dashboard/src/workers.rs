//! The view of all workers.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use queuey_core::control::{ProblemKind, WorkerReport};
use queuey_ops::{WorkerProblem, problems_of, survey::Logs};
use serde::Serialize;

use crate::hidden::Hidden;

/// Time for which a vanished worker is listed, from the survey that has first missed it.
const VANISHED_TTL_MS: u64 = 3_600_000;

/// Maximum number of vanished workers. The latest ones stay.
const MAX_VANISHED: usize = 100;

#[derive(Debug, Serialize)]
pub(crate) struct Workers {
    pub(crate) workers: Vec<Worker>,
    /// The workers that have answered earlier, and have neither answered now nor noted their stop. The latest comes first.
    pub(crate) vanished: Vec<SeenWorker>,
    /// Sentences about the logs that could not be read, and about the workers that don't answer.
    pub(crate) missing: Vec<String>,
    /// The control logs that were read.
    #[serde(skip)]
    pub(crate) logs: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Worker {
    pub(crate) log: String,
    #[serde(flatten)]
    pub(crate) report: WorkerReport,
    #[serde(skip)]
    pub(crate) problems: Vec<WorkerProblem>,
}

/// The last answer of a worker.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct SeenWorker {
    pub(crate) id: String,
    pub(crate) host: String,
    pub(crate) pid: u32,
    pub(crate) log: String,
    pub(crate) queues: Vec<String>,
    pub(crate) running: u64,
    pub(crate) answered_ms: u64,
    #[serde(skip)]
    missed_ms: Option<u64>,
}

/// The workers that the surveys of this process have seen, by their ids.
#[derive(Default)]
pub(crate) struct Roster(Mutex<BTreeMap<String, SeenWorker>>);

impl Roster {
    /// Records the replies of a survey, and returns the vanished workers. An unread log says nothing about its workers.
    pub(crate) fn update(&self, logs: &Logs, now_ms: u64) -> Vec<SeenWorker> {
        let mut seen = self.0.lock();
        for worker in seen.values_mut().filter(|worker| !logs.unread.contains_key(&worker.log)) {
            worker.missed_ms.get_or_insert(now_ms);
        }
        for report in &logs.reports {
            seen.insert(report.id.clone(), SeenWorker::new(report, &logs.of_workers[&report.id], now_ms));
        }
        seen.retain(|id, worker| {
            !logs.stopped.contains(id)
                && worker.missed_ms.is_none_or(|at_ms| now_ms < at_ms + VANISHED_TTL_MS)
        });
        let mut vanished = Vec::from_iter(seen.values().filter(|worker| worker.missed_ms.is_some()).cloned());
        vanished.sort_by_key(|worker| std::cmp::Reverse(worker.answered_ms));
        for worker in vanished.drain(MAX_VANISHED.min(vanished.len())..) {
            seen.remove(&worker.id);
        }
        vanished.retain(|worker| logs.read.contains_key(&worker.log));
        vanished
    }
}

impl SeenWorker {
    fn new(report: &WorkerReport, log: &str, now_ms: u64) -> Self {
        SeenWorker {
            id: report.id.clone(),
            host: report.host.clone(),
            pid: report.pid,
            log: log.to_owned(),
            queues: report.queues.keys().cloned().collect(),
            running: report.running,
            answered_ms: now_ms,
            missed_ms: None,
        }
    }
}

impl Workers {
    pub(crate) fn new(logs: &Logs, vanished: Vec<SeenWorker>, hidden: &Hidden) -> Self {
        let worker = |report: &WorkerReport| {
            let report = without_keys(report.clone(), hidden);
            Worker { log: logs.of_workers[&report.id].clone(), problems: problems_of(&report), report }
        };
        let describe = |(log, why)| format!("The workers and pauses of `{log}` are missing: {why}.");
        Workers {
            workers: logs.reports.iter().map(worker).collect(),
            vanished,
            missing: logs.unread.iter().map(describe).collect(),
            logs: logs.read.keys().cloned().collect(),
        }
    }
}

/// Removes the paused keys, which the view of the queues has, and the order keys and routing keys if they are hidden.
fn without_keys(mut report: WorkerReport, hidden: &Hidden) -> WorkerReport {
    for queue in report.queues.values_mut() {
        queue.paused_keys.clear();
        if let Some(blocked) = &mut queue.blocked
            && !hidden.is_empty()
        {
            blocked.key.clear();
        }
    }
    for problem in report.problems.iter_mut().flat_map(|check| &mut check.problems) {
        if let ProblemKind::StaleBinding { key, .. } = &mut problem.kind
            && !hidden.is_empty()
        {
            key.clear();
        }
    }
    report
}
