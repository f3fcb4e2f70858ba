//! Finds workers that don't answer, and queues that stand still in a worker.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::future::try_join_all;
use queuey_core::{
    Error, QueueConfig, Result,
    backend::now_ms,
    control::{WorkerReport, control_names},
    operate::Operate,
};
use tokio::time::timeout;

use super::{
    finding::{Finding, Severity, finding},
    reports,
};
use crate::{Fleet, QueueWorkers, broker::management::QueueSeen, describe_silent};

const ABOUT: &str = "workers";

/// Time limit for the reports of all workers.
const REPORT_TIMEOUT: Duration = Duration::from_secs(6);

/// A queue with a control log.
struct Controlled {
    workers: QueueWorkers,
    /// `true` if the queue is paused for all workers.
    is_paused: bool,
}

/// Checks the `known` and the `listed` queues that have a control log. Workers can't answer during an alarm.
pub(super) async fn check(
    backend: &dyn Operate,
    known: &[QueueConfig],
    listed: Option<&[QueueSeen]>,
) -> Vec<Finding> {
    let suffix = backend.dead_letter_queue("");
    let owners = listed.into_iter().flatten().filter_map(|queue| queue.name.strip_suffix(&suffix));
    let names = BTreeSet::from_iter(owners.chain(known.iter().map(|queue| &*queue.name)));
    if backend.health().await.blocked.is_some() {
        return Vec::new();
    }
    match timeout(REPORT_TIMEOUT, survey(backend, &names, listed)).await {
        Ok(Ok((queues, reports))) => [judge(&queues, now_ms()), reports::judge(&reports, now_ms())].concat(),
        Ok(Err(error)) => vec![finding(Severity::Unseen, ABOUT, error.to_string())],
        Err(_) => vec![finding(Severity::Unseen, ABOUT, "the workers did not answer in time")],
    }
}

async fn survey(
    backend: &dyn Operate,
    names: &BTreeSet<&str>,
    listed: Option<&[QueueSeen]>,
) -> Result<(BTreeMap<String, Controlled>, Vec<WorkerReport>)> {
    let mut logs = Vec::new();
    for log in BTreeSet::from_iter(names.iter().flat_map(|name| control_names(name))) {
        let exists = match listed {
            Some(listed) => listed.iter().any(|queue| queue.name == log),
            None => consumers(backend, &log).await?.is_some(),
        };
        logs.extend(exists.then_some(log));
    }
    let controlled = names.iter().filter(|name| control_names(name).iter().any(|log| logs.contains(log)));
    let mut before = Vec::new();
    for name in controlled {
        before.extend(consumers(backend, name).await?.map(|count| (*name, count)));
    }
    let ask = async |log: &String| {
        let mut fleet = Fleet::join_borrowed(backend, log, "doctor").await?;
        Ok::<_, Error>((fleet.workers().await?, fleet.paused().clone()))
    };
    let (reports, pauses): (Vec<Vec<WorkerReport>>, Vec<_>) =
        try_join_all(logs.iter().map(ask)).await?.into_iter().unzip();
    let (reports, mut queues) = (reports.concat(), BTreeMap::new());
    for (name, count) in before {
        let mut workers = QueueWorkers::of(name, &reports, count);
        if workers.silent > 0 {
            // A worker that has stopped meanwhile sends no report either.
            workers =
                QueueWorkers::of(name, &reports, count.min(consumers(backend, name).await?.unwrap_or(0)));
        }
        let is_paused =
            pauses.iter().filter_map(|paused| paused.get(name)).any(|pause| pause.lasts(now_ms()));
        queues.insert(name.to_owned(), Controlled { workers, is_paused });
    }
    Ok((queues, reports))
}

/// Counts the consumers of a queue. Returns `None` if the queue is missing.
async fn consumers(backend: &dyn Operate, queue: &str) -> Result<Option<u64>> {
    match backend.level(queue).await {
        Err(Error::NoQueue(_)) => Ok(None),
        level => Ok(Some(level?.consumers)),
    }
}

fn judge(queues: &BTreeMap<String, Controlled>, now_ms: u64) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, Controlled { workers, is_paused }) in queues {
        if let Some(stall) = &workers.stall {
            // The dashboard shows findings to users from whom it may hide keys.
            let blocked = workers.describe_blocked(false, now_ms).map(|text| format!(", and {text}"));
            let advice = workers.stall_reason.as_deref().and_then(remedy).map(|remedy| format!("; {remedy}"));
            let detail = format!(
                "`{name}` stands still in a worker: {stall}{}{}",
                blocked.unwrap_or_default(),
                advice.unwrap_or_default()
            );
            findings.push(finding(Severity::Problem, ABOUT, detail));
        }
        if *is_paused && workers.silent > 0 {
            let (done, all) = (workers.paused, workers.answered + workers.silent);
            let detail = format!(
                "`{name}` is paused on only {done} of {all} workers: check if the others lack `control(true)`"
            );
            findings.push(finding(Severity::Problem, ABOUT, detail));
        }
    }
    let silent = queues
        .iter()
        .filter(|(_, queue)| !queue.is_paused)
        .map(|(name, queue)| (&**name, queue.workers.silent));
    findings.extend(describe_silent(silent).map(|detail| finding(Severity::Warning, ABOUT, detail)));
    findings
}

/// Returns the action for the label of a stall, or `None` if the worker's text has one.
fn remedy(reason: &str) -> Option<&'static str> {
    Some(match reason {
        "no_leader" => return None,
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
    use super::*;

    #[test]
    fn a_stall_ends_with_its_remedy() {
        let (stall, stall_reason) = (Some("it waits".to_owned()), Some("shard_lease".to_owned()));
        let workers = QueueWorkers { stall, stall_reason, ..QueueWorkers::default() };
        let findings = judge(&[("mails".to_owned(), Controlled { workers, is_paused: false })].into(), 0);
        assert_eq!(findings[0].detail, "`mails` stands still in a worker: it waits; check the network");
    }
}
