//! States the costs of `retry_in_place`, and finds workers and policies that conflict with the option.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::try_join_all;
use queuey_core::{Result, control::WorkerReport, operate::Operate};

use super::finding::{Finding, Severity, finding, quoted};
use crate::{
    Fleet,
    broker::{
        management::{Management, ManagementError, Policy, QueueSeen},
        policies::harmful_in_place,
        queue_role::QueuesByRole,
    },
};

/// Subject of the findings.
const ABOUT: &str = "retry_in_place";

/// Drawbacks of the option, which apply to every queue.
const COSTS: &str = "due retries run before all other jobs, so failing jobs can starve a queue, and the jobs of a frozen worker return only after three of the broker's heartbeats (180 s by default)";

/// Time limit for the reports of workers, which can't reply during a broker alarm.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Support for the option among the workers of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Workers {
    /// Every consumer replied, and understands the option.
    Upgraded,
    /// At least one worker replied that is too old.
    Outdated,
    /// No worker runs, or a consumer didn't reply.
    Unknown,
}

/// A quorum queue to which the option applies.
#[derive(Debug)]
struct Candidate<'a> {
    name: &'a str,
    uses_option: bool,
    workers: Workers,
    /// Descriptions of the policies that harm jobs which wait in the queue.
    harms: Vec<String>,
}

/// Checks the quorum work queues. Returns no findings if the option applies to none of `queues`.
pub(super) async fn check(backend: &dyn Operate, api: &Management, queues: &[QueueSeen]) -> Vec<Finding> {
    let findings = async {
        if !queues.iter().any(is_eligible) {
            return Ok(Vec::new());
        }
        let consumed = api.consumed_in_place().await?;
        let queues = eligible_work_queues(queues, &consumed, &backend.dead_letter_queue(""));
        let candidates = candidates(backend, &queues, &consumed, &api.policies().await?).await;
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

async fn candidates<'a>(
    backend: &dyn Operate,
    queues: &[&'a QueueSeen],
    consumed: &BTreeSet<String>,
    policies: &[Policy],
) -> Vec<Candidate<'a>> {
    let reports = tokio::time::timeout(REPLY_TIMEOUT, worker_reports(backend, queues)).await;
    let reports = reports.ok().and_then(Result::ok).unwrap_or_default();
    let mut candidates = Vec::new();
    for queue in queues {
        let name = &*queue.name;
        let level = backend.level(name).await;
        candidates.push(Candidate {
            name,
            uses_option: consumed.contains(name) || queue.delayed_in_place().is_some_and(|jobs| jobs > 0),
            workers: level.map_or(Workers::Unknown, |level| judge_workers(&reports, name, level.consumers)),
            harms: harmful_in_place(policies, name),
        });
    }
    candidates
}

/// Asks the workers on the existing control logs of `queues` for their reports.
async fn worker_reports(backend: &dyn Operate, queues: &[&QueueSeen]) -> Result<Vec<WorkerReport>> {
    let mut logs = BTreeSet::new();
    for queue in queues {
        logs.extend(Fleet::log_of(backend, &queue.name).await?);
    }
    let ask =
        |log: String| async move { Fleet::join_borrowed(backend, &log, "doctor").await?.workers().await };
    Ok(try_join_all(logs.into_iter().map(ask)).await?.concat())
}

fn judge_workers(reports: &[WorkerReport], queue: &str, consumers: u64) -> Workers {
    let workers: Vec<_> = reports.iter().filter(|worker| worker.queues.contains_key(queue)).collect();
    if workers.iter().any(|worker| !worker.understands_retry_in_place) {
        Workers::Outdated
    } else if workers.is_empty() || crate::QueueWorkers::of(queue, reports, consumers).silent > 0 {
        Workers::Unknown
    } else {
        Workers::Upgraded
    }
}

/// Reports the problems of queues that use the option. Adds advice for the others if all nodes support it.
fn judge(candidates: &[Candidate<'_>], is_supported: bool) -> Vec<Finding> {
    let (using, others): (Vec<_>, Vec<_>) = candidates.iter().partition(|queue| queue.uses_option);
    let mut problems: Vec<String> = using.iter().flat_map(|queue| queue.harms.clone()).collect();
    problems.extend(names(&using, |queue| queue.workers == Workers::Outdated).map(|names| {
        format!("older workers consume {names}, and run delayed jobs early and repeat attempts: upgrade them")
    }));
    let in_use = names(&using, |_| true)
        .map(|names| finding(Severity::Fine, ABOUT, format!("used on {names}: {COSTS}")));
    let problems = problems.into_iter().map(|detail| finding(Severity::Problem, ABOUT, detail));
    in_use.into_iter().chain(problems).chain(advise(&others).filter(|_| is_supported)).collect()
}

/// Offers the option or names an obstacle. One obstacle is enough, because the option applies to all
/// queues of a program. Returns `None` if `queues` is empty.
fn advise(queues: &[&Candidate<'_>]) -> Option<Finding> {
    let all = names(queues, |_| true)?;
    let (severity, detail) = if let Some(harm) = queues.iter().flat_map(|queue| &queue.harms).next() {
        (Severity::Fine, format!("leave it off while {harm}"))
    } else if let Some(names) = names(queues, |queue| queue.workers == Workers::Outdated) {
        (Severity::Fine, format!("leave it off until all workers of {names} are upgraded"))
    } else if let Some(names) = names(queues, |queue| queue.workers == Workers::Unknown) {
        let advice = "the check needs all of them running with `control(true)`";
        (Severity::Unseen, format!("the workers of {names} may be too old for it: {advice}"))
    } else {
        let advice = "`retry-in-place.md` says how to turn on `RabbitMqOptions::retry_in_place`";
        (Severity::Fine, format!("available for {all}, but {COSTS}; {advice}"))
    };
    Some(finding(severity, ABOUT, detail))
}

/// Lists the names of the matching queues. Returns `None` if no queue matches.
fn names(queues: &[&Candidate<'_>], matches: impl Fn(&Candidate<'_>) -> bool) -> Option<String> {
    quoted(queues.iter().filter(|one| matches(one)).map(|one| one.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_are_upgraded_only_if_every_consumer_says_so() {
        let old = br#"{"id":"1","host":"h","pid":1,"version":"0","slots":1,"running":0,"queues":{"q":{"running":0}}}"#;
        let old = WorkerReport::from_bytes(old).unwrap();
        let mut new = old.clone();
        new.understands_retry_in_place = true;
        let mut stopping = new.clone();
        stopping.drains = true;
        for (reports, consumers, expected) in [
            (vec![new.clone()], 1, Workers::Upgraded),
            (vec![new.clone()], 2, Workers::Unknown),
            (vec![stopping], 1, Workers::Unknown),
            (vec![], 0, Workers::Unknown),
            (vec![new, old], 2, Workers::Outdated),
        ] {
            assert_eq!(judge_workers(&reports, "q", consumers), expected, "{reports:?}");
        }
    }

    #[test]
    fn the_option_is_offered_only_without_obstacles() {
        let queue = |uses_option, workers, harms| Candidate {
            name: "q",
            uses_option,
            workers,
            harms: vec!["policy".to_owned(); harms],
        };
        assert_eq!(judge(&[queue(false, Workers::Upgraded, 0)], false), [], "a node is too old");
        for (queue, severity, start) in [
            (queue(false, Workers::Upgraded, 0), Severity::Fine, "available"),
            (queue(false, Workers::Upgraded, 1), Severity::Fine, "leave it off while"),
            (queue(false, Workers::Outdated, 0), Severity::Fine, "leave it off until"),
            (queue(false, Workers::Unknown, 0), Severity::Unseen, "the workers"),
            (queue(true, Workers::Upgraded, 0), Severity::Fine, "used on"),
            (queue(true, Workers::Upgraded, 1), Severity::Problem, "policy"),
            (queue(true, Workers::Outdated, 0), Severity::Problem, "older workers"),
        ] {
            let last = judge(&[queue], true).pop().unwrap();
            assert!(last.severity == severity && last.detail.starts_with(start), "{start}: {last:?}");
        }
    }
}
