//! States the costs of `retry_in_place`, and finds workers and policies that conflict with the option.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::try_join_all;
use queuey_core::{
    __private::FormerNames,
    Result,
    control::{Problem, WorkerReport, control_names},
    operate::Operate,
};

use super::finding::{Finding, Severity, finding, quoted};
use crate::{
    Fleet,
    broker::{
        management::{Management, ManagementError, Policy, QueueSeen},
        policies::harmful_in_place,
        queue_role::QueuesByRole,
    },
    fleet::renames::read_record,
};

/// Subject of the findings.
const ABOUT: &str = "retry_in_place";

/// Drawbacks of the option, which apply to every queue.
const COSTS: &str = "due retries run before all other jobs, so failing jobs can starve a queue, and the jobs of a frozen worker return only after three of the broker's heartbeats (180 s by default)";

/// Time limit for the reports of workers, which can't reply during a broker alarm.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// A quorum queue to which the option applies.
#[derive(Debug)]
struct Candidate<'a> {
    name: &'a str,
    uses_option: bool,
    /// True if a worker has replied that doesn't understand the option.
    has_old_workers: bool,
    /// Descriptions of the policies that harm jobs which wait in the queue.
    harms: Vec<Problem>,
}

/// Checks the quorum work queues. Returns no findings if the option applies to none of `queues`.
pub(super) async fn check(backend: &dyn Operate, api: &Management, queues: &[QueueSeen]) -> Vec<Finding> {
    let findings = async {
        if !queues.iter().any(is_eligible) {
            return Ok(Vec::new());
        }
        let consumed = api.consumed_in_place().await?;
        let eligible = eligible_work_queues(queues, &consumed, &backend.dead_letter_queue(""));
        let reports = tokio::time::timeout(REPLY_TIMEOUT, worker_reports(backend, &eligible, queues)).await;
        let reports = reports.ok().and_then(Result::ok).unwrap_or_default();
        let candidates = candidates(&eligible, &reports, &consumed, &api.policies().await?);
        Ok::<_, ManagementError>(judge(&candidates, api.all_nodes_retry_in_place().await?))
    };
    findings.await.unwrap_or_else(|error| vec![finding(Severity::Unseen, ABOUT, error.to_string())])
}

fn is_eligible(queue: &QueueSeen) -> bool {
    queue.is_quorum() && queue.argument("x-message-ttl").is_none()
}

/// Selects the eligible queues that have a dead-letter queue or are `consumed` with the option. The option
/// never applies to shards, whose jobs stay unacknowledged while they wait.
fn eligible_work_queues<'a>(
    queues: &'a [QueueSeen],
    consumed: &BTreeSet<String>,
    dead_suffix: &str,
) -> Vec<&'a QueueSeen> {
    let QueuesByRole { work, shards, .. } = QueuesByRole::of_listed(queues, dead_suffix);
    let is_work = |name| work.contains(name) && !shards.contains(name) || consumed.contains(name);
    queues.iter().filter(|queue| is_eligible(queue) && is_work(&queue.name)).collect()
}

fn candidates<'a>(
    queues: &[&'a QueueSeen],
    reports: &[WorkerReport],
    consumed: &BTreeSet<String>,
    policies: &[Policy],
) -> Vec<Candidate<'a>> {
    let mut candidates = Vec::new();
    for queue in queues {
        let name = &*queue.name;
        candidates.push(Candidate {
            name,
            uses_option: consumed.contains(name) || queue.delayed_in_place().is_some_and(|jobs| jobs > 0),
            has_old_workers: reports.iter().any(|worker| is_old_consumer(worker, name)),
            harms: harmful_in_place(policies, name),
        });
    }
    candidates
}

/// Asks the workers on the `listed` control logs of `queues` for their reports.
async fn worker_reports(
    backend: &dyn Operate,
    queues: &[&QueueSeen],
    listed: &[QueueSeen],
) -> Result<Vec<WorkerReport>> {
    let is_listed = |name: &str| listed.iter().any(|queue| queue.name == name);
    let mut logs = BTreeSet::from_iter(queues.iter().flat_map(|queue| control_names(&queue.name)));
    for queue in queues.iter().filter(|queue| is_listed(&FormerNames::stream(&queue.name))) {
        logs.extend(read_record(backend, &queue.name).await?.log);
    }
    logs.retain(|log| is_listed(log));
    let ask =
        |log: String| async move { Fleet::join_borrowed(backend, &log, "doctor").await?.workers().await };
    Ok(try_join_all(logs.into_iter().map(ask)).await?.concat())
}

fn is_old_consumer(worker: &WorkerReport, queue: &str) -> bool {
    worker.queues.contains_key(queue) && !worker.understands_retry_in_place
}

/// Reports the problems of queues that use the option. Adds advice for the others if all nodes support it.
fn judge(candidates: &[Candidate<'_>], is_supported: bool) -> Vec<Finding> {
    let (using, others): (Vec<_>, Vec<_>) = candidates.iter().partition(|queue| queue.uses_option);
    let mut problems: Vec<Problem> = using.iter().flat_map(|queue| queue.harms.clone()).collect();
    problems.extend(names(&using, |queue| queue.has_old_workers).map(|names| {
        Problem::from(format!(
            "older workers consume {names}, and run delayed jobs early and repeat attempts"
        ))
        .hence("upgrade them")
    }));
    let in_use = names(&using, |_| true)
        .map(|names| finding(Severity::Fine, ABOUT, format!("used on {names}: {COSTS}")));
    let problems = problems.into_iter().map(|detail| finding(Severity::Problem, ABOUT, detail));
    in_use.into_iter().chain(problems).chain(advise(&others).filter(|_| is_supported)).collect()
}

/// Names an obstacle to the option, if there is one. One is enough, because the option applies to all
/// queues of a program.
fn advise(queues: &[&Candidate<'_>]) -> Option<Finding> {
    let detail = if let Some(harm) = queues.iter().flat_map(|queue| &queue.harms).next() {
        harm.clone().map_facts(|harm| format!("leave it off while {harm}"))
    } else {
        let names = names(queues, |queue| queue.has_old_workers)?;
        format!("leave it off until all workers of {names} are upgraded").into()
    };
    Some(finding(Severity::Fine, ABOUT, detail))
}

/// Lists the names of the matching queues. Returns `None` if no queue matches.
fn names(queues: &[&Candidate<'_>], matches: impl Fn(&Candidate<'_>) -> bool) -> Option<String> {
    quoted(queues.iter().filter(|one| matches(one)).map(|one| one.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_is_old_unless_its_report_names_the_option() {
        let old = br#"{"id":"1","host":"h","pid":1,"version":"0","slots":1,"running":0,"queues":{"q":{"running":0}}}"#;
        let old = WorkerReport::from_bytes(old).unwrap();
        let mut new = old.clone();
        new.understands_retry_in_place = true;
        assert!(is_old_consumer(&old, "q"));
        assert!(!is_old_consumer(&old, "other"));
        assert!(!is_old_consumer(&new, "q"));
    }

    #[test]
    fn the_option_is_mentioned_only_in_use_or_with_an_obstacle() {
        let queue = |uses_option, has_old_workers, harms| Candidate {
            name: "q",
            uses_option,
            has_old_workers,
            harms: vec!["policy".into(); harms],
        };
        assert_eq!(judge(&[queue(false, false, 1)], false), [], "a node is too old");
        assert_eq!(judge(&[queue(false, false, 0)], true), []);
        for (queue, severity, start) in [
            (queue(false, false, 1), Severity::Fine, "leave it off while"),
            (queue(false, true, 0), Severity::Fine, "leave it off until"),
            (queue(true, false, 0), Severity::Fine, "used on"),
            (queue(true, false, 1), Severity::Problem, "policy"),
            (queue(true, true, 0), Severity::Problem, "older workers"),
        ] {
            let last = judge(&[queue], true).pop().unwrap();
            assert!(last.severity == severity && last.detail.starts_with(start), "{start}: {last:?}");
        }
    }
}
