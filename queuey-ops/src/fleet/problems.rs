//! The problems that workers report about themselves. No I/O.

use queuey_core::{
    control::{Problem, ProblemKind, QueueReport, WorkerReport},
    observe::StallReason,
};

/// Duration from which a problem is reported. A start or a reconnect causes shorter ones.
const MIN_PROBLEM_MS: u64 = 5_000;

/// The same duration for taken slots, which are normal in a burst.
const MIN_FULL_MS: u64 = 60_000;

/// One problem of one worker.
#[derive(Debug, Clone)]
pub struct WorkerProblem {
    /// Name of the health check.
    pub check: String,
    /// The queue whose check that is, if it is one.
    pub queue: Option<String>,
    /// The problem, with its duration if that is known.
    pub problem: Problem,
    /// `true` if the problem decides the state of its check.
    pub is_main: bool,
    /// `false` for what healthy workers have too: a brief problem, a shutdown, a wait for a rate, or busy slots. Also
    /// `false` if one worker can't judge the problem.
    pub needs_attention: bool,
}

/// Returns all problems of a worker.
pub fn problems_of(worker: &WorkerReport) -> Vec<WorkerProblem> {
    let mut all = Vec::new();
    for report in &worker.problems {
        let queue = report.check.strip_prefix("queue ").and_then(|name| worker.queues.get_key_value(name));
        for (index, mut problem) in report.problems.iter().cloned().enumerate() {
            problem.lasted_ms = problem.lasted_ms.or(report.lasted_ms.filter(|_| index == 0));
            all.push(WorkerProblem {
                check: report.check.clone(),
                queue: queue.map(|(name, _)| name.clone()),
                is_main: index == 0,
                needs_attention: needs_attention(&problem, worker, queue.map(|(_, queue)| queue)),
                problem,
            });
        }
    }
    all
}

fn needs_attention(problem: &Problem, worker: &WorkerReport, queue: Option<&QueueReport>) -> bool {
    let has_lasted = |min_ms| problem.lasted_ms.is_none_or(|ms| ms >= min_ms);
    match problem.kind {
        _ if worker.drains => false,
        ProblemKind::SlotsFull => has_lasted(MIN_FULL_MS) && !is_busy_with_target(worker),
        ProblemKind::Stall => {
            queue.and_then(|queue| queue.stall.as_deref()) != Some(StallReason::Rate.as_str())
        }
        // The figures of all workers decide these.
        ProblemKind::Behind | ProblemKind::TypeFails => false,
        _ => has_lasted(MIN_PROBLEM_MS),
    }
}

/// Returns `true` if a worker's busiest queue has a `start_within`, which tells whether its taken slots do harm.
fn is_busy_with_target(worker: &WorkerReport) -> bool {
    let busiest = worker.queues.values().max_by_key(|queue| queue.running);
    busiest
        .and_then(|queue| queue.activity.as_ref())
        .is_some_and(|activity| activity.start_within_ms.is_some())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn only_problem(queue: &Value, problem: &Value) -> WorkerProblem {
        let report = json!({
            "id": "1", "host": "h", "pid": 1, "version": "0", "slots": 2, "running": 2,
            "queues": { "q": queue, "idle": { "running": 0 } }, "problems": [problem],
        });
        problems_of(&from_value(report).unwrap()).remove(0)
    }

    #[test]
    fn taken_slots_need_attention_only_without_a_target() {
        for target in [None, Some(3_600_000)] {
            let queue = json!({ "running": 2, "activity": { "start_within_ms": target } });
            let problems = [Problem::new(ProblemKind::SlotsFull, "all 2 are taken")];
            let slots = json!({ "check": "slots", "detail": "", "lasted_ms": 600_000, "problems": problems });
            assert_eq!(only_problem(&queue, &slots).needs_attention, target.is_none());
        }
    }
}
