//! Finds workers that don't answer, and queues that stand still in a worker. No I/O.

use std::collections::BTreeMap;

use queuey_core::control::Problem;

use super::finding::{Finding, Severity, finding};
use crate::{
    fleet::queue_workers::silent_workers,
    survey::{Log, SurveyedQueue},
};

const ABOUT: &str = "workers";

/// Checks the queues whose control log was read.
pub(super) fn judge(queues: &BTreeMap<String, SurveyedQueue>, now_ms: u64) -> Vec<Finding> {
    let mut findings = Vec::new();
    let controlled = queues.iter().filter(|(_, queue)| matches!(queue.log, Log::Read(_)));
    for (name, SurveyedQueue { workers, pause, .. }) in controlled.clone() {
        if let Some(stall) = &workers.stall {
            // The dashboard shows findings to users from whom it may hide keys.
            let blocked = workers.describe_blocked(false, now_ms).map(|text| format!(", and {text}"));
            let mut problem = Problem::from(format!(
                "`{name}` stands still in {}: {stall}{}",
                name_workers(&workers.stalled),
                blocked.unwrap_or_default()
            ));
            problem.advice = workers.stall_reason.as_deref().and_then(remedy).map(str::to_owned);
            findings.push(finding(Severity::Problem, ABOUT, problem));
        }
        if pause.is_some() && workers.silent > 0 {
            let facts = format!(
                "`{name}` is paused on only {} of {} workers",
                workers.paused,
                workers.answered + workers.silent
            );
            let problem = Problem::from(facts).hence("check if the others have `control(false)`");
            findings.push(finding(Severity::Problem, ABOUT, problem));
        }
    }
    let silent = controlled
        .filter(|(_, queue)| queue.pause.is_none())
        .map(|(name, queue)| (&**name, queue.workers.silent));
    findings.extend(silent_workers(silent).map(|problem| finding(Severity::Warning, ABOUT, problem)));
    findings
}

/// Warns that silent consumers may belong to a crashed node. Before RabbitMQ 4.3, a quorum queue keeps the jobs of such a
/// consumer if it was cancelled before the crash.
pub(super) fn judge_crashed_nodes(
    queues: &BTreeMap<String, SurveyedQueue>,
    version: Option<(u32, u32)>,
) -> Option<Finding> {
    version.filter(|version| *version < (4, 3))?;
    let silent = queues.iter().filter(|(_, queue)| queue.silent_on_log() > 0);
    let names = Vec::from_iter(silent.map(|(name, _)| format!("`{name}`"))).join(", ");
    let facts =
        format!("before RabbitMQ 4.3, a crashed node of a cluster can keep jobs of {names} unacknowledged");
    let advice = "if a node has crashed and a worker never answers, restart the node that leads the queue";
    (!names.is_empty()).then(|| finding(Severity::Warning, ABOUT, Problem::from(facts).hence(advice)))
}

fn name_workers(ids: &[String]) -> String {
    match ids {
        [] => "a worker".to_owned(),
        [id] => format!("worker {id}"),
        [id, others @ ..] => format!("worker {id} and {} more", others.len()),
    }
}

/// Returns the action for the label of a stall, or `None` if the worker's text has one.
fn remedy(reason: &str) -> Option<&'static str> {
    Some(match reason {
        "no_leader" | "pool" => return None,
        "cancel_log" => "check the nodes that host the stream",
        "layer" => "check the database, and the log of the worker's layers",
        "shard" => "check the first job of the key, and fix or cancel it",
        "isolation" => "check for a long job, and for the cause of the crashes",
        "handover" => "check for a long job or an alarm",
        "shard_lease" => "check the network",
        "other_shards" => "check that the deploy has finished",
        _ => "check the health and the log of that worker",
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::QueueWorkers;

    #[test]
    fn a_stall_names_its_workers_and_ends_with_its_remedy() {
        let lease = Some("shard_lease");
        let stalls = [("a", None), ("b", Some("rate")), ("c", lease), ("d", Some("pool")), ("e", lease)];
        let reports = stalls.map(|(id, stall)| {
            let queue = json!({ "running": 0, "stall": stall, "stall_detail": stall.map(|_| "it waits") });
            let worker = json!({
                "id": id, "host": "h", "pid": 1, "version": "0", "slots": 1, "running": 0, "queues": { "mails": queue },
            });
            from_value(worker).unwrap()
        });
        for (count, named) in [(4, "worker c"), (5, "worker c and 1 more")] {
            let workers = QueueWorkers::of("mails", &reports[..count], 0);
            let queue =
                SurveyedQueue { workers, log: Log::Read("control".to_owned()), ..SurveyedQueue::default() };
            let findings = judge(&[("mails".to_owned(), queue)].into(), 0);
            assert_eq!(
                findings[0].detail,
                format!("`mails` stands still in {named}: it waits; check the network")
            );
        }
    }

    #[test]
    fn a_crashed_node_is_suspected_only_of_a_silent_consumer_on_an_older_broker() {
        let is_suspected = |consumers, version| {
            let workers = QueueWorkers::of("mails", &[], consumers);
            let queue =
                SurveyedQueue { workers, log: Log::Read("control".to_owned()), ..SurveyedQueue::default() };
            judge_crashed_nodes(&[("mails".to_owned(), queue)].into(), version).is_some()
        };
        assert!(is_suspected(1, Some((3, 13))) && is_suspected(1, Some((4, 2))));
        assert!(!is_suspected(0, Some((4, 2))) && !is_suspected(1, Some((4, 3))) && !is_suspected(1, None));
    }
}
