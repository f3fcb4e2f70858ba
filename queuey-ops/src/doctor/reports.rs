//! Turns the workers' own problems and their paused keys into findings. No I/O.

use std::{collections::BTreeMap, mem::discriminant};

use queuey_core::{
    backend::shell_word,
    control::{Problem, ProblemKind, WorkerReport},
};

use super::finding::{Finding, Severity, advised, finding};
use crate::{
    WorkerProblem, paused_keys, problems_of,
    survey::{Schedules, Survey},
    time::describe_time,
};

const ABOUT: &str = "workers";

/// Length from which the pause of a key is reported. Shorter ones are ordinary throttling.
pub(super) const MIN_PAUSE_MS: u64 = 300_000;

/// Number of recent failures from which a failing queue is a problem. One bad job causes fewer.
const MIN_FAILURES: u64 = 20;

/// Parts of the errors of statements that have waited in vain.
const DATABASE_WAITS: [&str; 2] = ["Lock wait timeout", "has not replied"];

/// A problem with all workers that have it.
pub(super) struct Reported {
    /// Id of the first such worker.
    worker: String,
    /// The problem as that worker has it.
    pub(super) first: WorkerProblem,
    pub(super) workers: usize,
    /// The failed runs in the workers in which they decide the state of the check.
    failures: u64,
}

impl Reported {
    pub(super) fn is_about(&self, queue: &str) -> bool {
        self.first.queue.as_deref() == Some(queue)
    }

    pub(super) fn severity(&self) -> Severity {
        if self.failures >= MIN_FAILURES { Severity::Problem } else { Severity::Warning }
    }
}

/// Returns each problem that needs attention once, sorted by its check.
pub(super) fn gather(reports: &[WorkerReport]) -> Vec<Reported> {
    let mut by_check = BTreeMap::<String, Vec<Reported>>::new();
    for worker in reports {
        let mut own = problems_of(worker);
        own.retain(|it| it.needs_attention);
        for (index, found) in own.iter().enumerate() {
            let is_alike = |other: &WorkerProblem| {
                other.check == found.check
                    && discriminant(&other.problem.kind) == discriminant(&found.problem.kind)
            };
            // A worker may have several problems of one kind, such as two sources that refuse it.
            let rank = own[..index].iter().filter(|other| is_alike(other)).count();
            let failures = match found.problem.kind {
                ProblemKind::RunsFail { failures, .. } if found.is_main => failures,
                _ => 0,
            };
            let known = by_check.entry(found.check.clone()).or_default();
            match known.iter_mut().filter(|known| is_alike(&known.first)).nth(rank) {
                Some(known) => {
                    known.workers += 1;
                    known.failures = known.failures.saturating_add(failures);
                }
                None => known.push(Reported {
                    worker: worker.id.clone(),
                    first: found.clone(),
                    workers: 1,
                    failures,
                }),
            }
        }
    }
    by_check.into_values().flatten().collect()
}

/// Returns `true` if another finding has the problem, or if the survey shows that it has ended.
pub(super) fn is_covered(
    reported: &Reported,
    survey: &Survey,
    schedules: &Schedules,
    has_late_rows: bool,
) -> bool {
    let queue = reported.first.queue.as_ref().and_then(|name| survey.queues.get(name));
    match &reported.first.problem.kind {
        ProblemKind::Stall => true,
        ProblemKind::BusyKey => queue.is_some_and(|queue| queue.workers.stall.is_some()),
        ProblemKind::RunsFail { .. } => {
            queue.is_some_and(|queue| queue.activity.failing_types().next().is_some())
        }
        ProblemKind::NoWorker => queue.is_some_and(|queue| queue.lacks_worker()),
        ProblemKind::OutboxRows => has_late_rows,
        ProblemKind::UnservedSchedule { schedule, .. } => {
            schedules.stopped().any(|it| reported.is_about(&it.queue) && it.firing.schedule == *schedule)
        }
        ProblemKind::SilentLock { lock_queue, .. } => {
            survey.listed.as_ref().is_ok_and(|listed| listed.iter().all(|queue| queue.name != *lock_queue))
        }
        _ => false,
    }
}

pub(super) fn judge(reported: &Reported) -> Finding {
    let WorkerProblem { check, problem, .. } = &reported.first;
    let others = match reported.workers {
        1 => String::new(),
        workers => format!(" (degraded in {workers} workers)"),
    };
    let word = |facts: &str, advice: String| {
        let facts = format!("`{check}` in worker {}: {facts}{others}", reported.worker);
        advised(reported.severity(), ABOUT, &facts, advice)
    };
    let plain = word(
        &problem.facts,
        problem.advice.clone().unwrap_or_else(|| default_advice(check, problem).to_owned()),
    );
    let ProblemKind::StaleBinding { intake, exchange, key, .. } = &problem.kind else { return plain };
    // The dashboard reads backticks as markup.
    let [intake, exchange, key] = [intake, exchange, key].map(|text| shell_word(text).replace('`', "'"));
    let facts = format!(
        "events of the exchange `{exchange}` with the routing key `{key}` wait for another release, or have a stale binding"
    );
    let advice = format!(
        "remove such a binding with `queuey queue unbind {intake} {exchange} {key}`, or with its pattern from `queuey topology \
         plan`; for a fanout, `BCC` or an operator's binding, set `any_key` in `on(...)`"
    );
    Finding { without_keys: Some(Box::new(plain)), ..word(&facts, advice) }
}

fn default_advice(check: &str, problem: &Problem) -> &'static str {
    match problem.kind {
        ProblemKind::SlotsFull => "check for hanging jobs with `queuey stats --types`, or add workers",
        ProblemKind::RunsFail { .. } => {
            "this covers up to two minutes; run `queuey stats --types`, and check the dead letters and the delayed jobs"
        }
        // With a full disk, MySQL reports no error. Its commits wait, and keep their locks.
        ProblemKind::Database if DATABASE_WAITS.iter().any(|text| problem.facts.contains(text)) => {
            "check that the database runs, that its disk isn't full, and that no long transaction keeps locks"
        }
        _ if check == "outbox" => "run `queuey outbox`",
        _ => "check its log",
    }
}

pub(super) fn judge_paused_keys(reports: &[WorkerReport], now_ms: u64) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut pauses = paused_keys(reports);
    pauses.retain(|(_, pause)| pause.until_ms.saturating_sub(pause.since_ms) >= MIN_PAUSE_MS);
    // The breaker of a whole type has the finding of a failing type.
    pauses.retain(|(_, pause)| !(pause.is_breaker && pause.key.is_empty()));
    // The dashboard shows findings to users from whom it may hide keys.
    for keys in pauses.chunk_by(|one, other| one.0 == other.0) {
        let Some((queue, last)) = keys.iter().max_by_key(|(_, pause)| pause.until_ms) else { continue };
        let facts = format!(
            "`{queue}` has paused rate keys (keys: {}), and the last resumes {}",
            keys.len(),
            describe_time(last.until_ms, now_ms)
        );
        let problem = Problem::from(facts).advise("run `queuey rate-keys`, or see the page Queues");
        findings.push(finding(Severity::Warning, ABOUT, problem));
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn judged(problems: [&Value; 2]) -> Vec<Finding> {
        let report = |problems: &Value| {
            let check = json!({ "check": "queue q", "detail": "any words", "problems": problems });
            let worker = json!({
                "id": "1", "host": "h", "pid": 1, "version": "0", "slots": 2, "running": 2,
                "queues": { "q": { "running": 2 } }, "problems": [check],
            });
            from_value(worker).unwrap()
        };
        gather(&problems.map(report)).iter().map(judge).collect()
    }

    #[test]
    fn a_problem_counts_once_and_a_further_one_is_at_most_a_warning() {
        let fails = json!({ "kind": "runs_fail", "failures": 10, "facts": "reworded" });
        let refused = json!({ "kind": "no_subscription", "facts": "it is refused" });
        let severities = |problems| Vec::from_iter(judged([&problems; 2]).iter().map(|found| found.severity));
        assert_eq!(severities(json!([fails])), [Severity::Problem]);
        assert_eq!(severities(json!([refused, refused, fails])), [Severity::Warning; 3]);
    }

    #[test]
    fn only_a_database_that_keeps_statements_waiting_may_have_a_full_disk() {
        for (facts, names_disk) in [
            ("1205 (HY000): Lock wait timeout exceeded; try restarting transaction", true),
            ("jobs wait for the database: the database has not replied in time", true),
            ("permission denied for table queuey_outbox", false),
        ] {
            let findings = judged([&json!([{ "kind": "database", "facts": facts }]); 2]);
            assert_eq!(findings[0].detail.contains("its disk"), names_disk, "{findings:?}");
        }
    }

    #[test]
    fn a_stale_binding_has_its_command_unless_keys_are_hidden() {
        let stale = json!([{ "kind": "stale_binding", "intake": "q.intake.a", "exchange": "users", "key": "a b", "facts": "stale" }]);
        let [found] = &judged([&stale; 2])[..] else { panic!("one finding") };
        assert!(found.detail.contains("`queuey queue unbind q.intake.a users 'a b'`"), "{found:?}");
        assert!(!found.without_keys.as_ref().unwrap().detail.contains("a b"));
    }
}
